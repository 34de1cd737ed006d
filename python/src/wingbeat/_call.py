"""Repeats the requests of a call until they succeed, or its time is over."""

import itertools
import threading
import time
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Any

from wingbeat._outcome import REMOVALS, Failure, judge, pauses
from wingbeat._pool import Pool, Request

# While the server hangs, calls wait only this part of their timeout. Each tenth call waits the whole timeout, so that a
# server that is merely slow gets a success, too.
_SHARES_IN_A_HANG = [0.1] * 9 + [1.0]


class Call:
    """One call of a method of `Api`. All its requests share the deadline."""

    def __init__(self, timeout: float) -> None:
        self.timeout = timeout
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
        # Not None if the last call got no response in time.
        self._hang: Iterator[float] | None = None

    def attempt(self, request: Request, deadline: float) -> dict[str, Any] | Failure:
        return judge(self._pool.server.url, request, self._pool.exchange(request, deadline))

    def send(self, request: Request, call: Call) -> dict[str, Any]:
        """Returns the body of the response, or raises `WingbeatError`."""
        may_repeat = not self._is_outage
        deadline = self._deadline_of(request, call)
        backoff = pauses()
        while isinstance(outcome := self.attempt(request, deadline), Failure):
            self._hang = (self._hang or itertools.cycle(_SHARES_IN_A_HANG)) if outcome.is_hang else None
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
        self._hang = None
        return outcome

    def _deadline_of(self, request: Request, call: Call) -> float:
        """A removal always gets its whole time, because its failure leaves a user with access."""
        hang = self._hang
        if hang is None or request.route in REMOVALS:
            return call.deadline
        return min(call.deadline, time.monotonic() + call.timeout * next(hang))
