"""Repeats the requests of a call until they succeed, or its time is over."""

import threading
import time
from contextvars import ContextVar
from typing import Any

from wingbeat._outcome import Failure, judge, pauses
from wingbeat._pool import Pool, Request


class Call:
    """One call of a method of `Api`. All its requests share the deadline."""

    def __init__(self, timeout: float) -> None:
        self.deadline = time.monotonic() + timeout
        self.cancelled = threading.Event()
        self.maybe_done = False


# `AsyncApi` starts a call before it has a thread, and hands it to `Api` here.
started_call: ContextVar[Call] = ContextVar("started_call")


class Caller:
    """Applies the retry rules for all threads of a process."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        # During an outage, each call makes only one attempt. Otherwise retries would occupy every web worker.
        self._is_outage = False

    def attempt(self, request: Request, deadline: float) -> dict[str, Any] | Failure:
        return judge(self._pool.server.url, request, self._pool.exchange(request, deadline))

    def send(self, request: Request, call: Call) -> dict[str, Any]:
        """Returns the body of the response, or raises `WingbeatError`."""
        may_repeat = not self._is_outage
        backoff = pauses()
        while isinstance(outcome := self.attempt(request, call.deadline), Failure):
            if outcome.maybe_done:
                call.maybe_done = True
            if not outcome.is_temporary or not may_repeat:
                raise outcome.error(maybe_done=call.maybe_done)
            pause = next(backoff) + (outcome.retry_after or 0)
            if time.monotonic() + pause >= call.deadline:
                self._is_outage = True
                raise outcome.error(maybe_done=call.maybe_done)
            if call.cancelled.wait(pause):
                raise outcome.error(maybe_done=call.maybe_done)
        self._is_outage = False
        return outcome
