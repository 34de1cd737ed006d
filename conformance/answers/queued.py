"""The example's backend, with its answers in a Celery queue. The queue retries a job whose process has died."""

import asyncio
import os

from backend import worker
from backend.app import app
from celery import Celery

__all__ = ["app", "jobs"]

jobs = Celery(broker=os.environ["JOBS_URL"])


@jobs.task(acks_late=True, reject_on_worker_lost=True)
def work(*arguments):
    os.write(1, f"working in process {os.getpid()}\n".encode())
    asyncio.run(worker.work(*arguments))


worker.start = work.delay
