"""A backend with one `Api` for all its processes: `web` runs in gunicorn, and `jobs` in Celery."""

import os
from collections.abc import Iterable
from wsgiref.types import StartResponse, WSGIEnvironment

from celery import Celery
from wingbeat import Api

# The longest timeout, because a busy machine can stall a call for longer than the default.
api = Api(os.environ["API_URL"], os.environ["WINGBEAT_API_KEY"], timeout=60)
jobs = Celery(broker=os.environ["JOBS_URL"])

# The parent process imports this file, so each worker inherits an open connection.
api.broadcast("work:1", "loaded", {"pid": os.getpid()})


def send(n: int) -> None:
    api.broadcast("work:1", "number", {"n": n, "pid": os.getpid()})


jobs.task(send)


def web(request: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
    send(int(request["QUERY_STRING"]))
    start_response("204 No Content", [])
    return []
