"""enqueue.py COUNT: queues the jobs that send the numbers below COUNT."""

import os
import sys

from celery import Celery

jobs = Celery(broker=os.environ["JOBS_URL"])
for n in range(int(sys.argv[1])):
    jobs.send_task("backend.send", [n])
