"""The retry rules of `Api` and `AsyncApi`. This file does no IO."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Generic

from wingbeat._error import WingbeatError
from wingbeat._health import Attempt, Health
from wingbeat._operations import Body, Lane, Operation, Request, Result
from wingbeat._outcome import TIMED_OUT, Failure, judge, pauses
from wingbeat._settings import MAX_TIMEOUT_SECONDS

# How many calls of each lane run at a time. The server holds each revocation for up to a second.
PLACES: dict[Lane, int] = {"removals": 128, "tickets": 32, "others": 32}

_SHARE_IN_AN_OUTAGE = 0.1
_SHARE_OF_AN_ADDRESS = 0.15
_NOTICEABLE_DELAY_SECONDS = 0.1


class Call(Generic[Result]):
    """Takes an operation through its requests, which share one deadline.

    Unless the call `is_done` at once, its driver waits for a place and calls `begin`. It then calls `poll`, starts the
    attempt that it may get, sleeps until an attempt finishes or `wake_at` has come, and calls `handle_wake`. It always
    ends with `abandon`.
    """

    result: Result
    request: Request

    def __init__(self, health: Health, operation: Operation[Result], now: float) -> None:
        self._health = health
        self._timeout = health.settings.timeout
        self._operation = operation
        self._created_at = now
        self._began_at = now
        self._deadline = now
        self._is_shortened = False
        self._was_delayed = False
        self._next_attempt_at = now
        # A stalled attempt stays here alongside its retry, because the server may only be slow.
        self._running: list[Attempt] = []
        self._pauses: Iterator[float] | None = None
        self._failure: Failure | None = None
        self._was_sent = False
        self._maybe_done = False
        self.is_done = False
        self._advance(None)
        # How long the call may wait for a place at an unresponsive server.
        self._max_wait = 0 if self.is_done else self._allowed_seconds(now)

    @property
    def wake_at(self) -> float:
        return min(self._next_attempt_at, self._deadline)

    def begin(self, now: float, *, has_waited: bool) -> None:
        """Starts the timeout."""
        allowed = self._allowed_seconds(now)
        self._began_at = now
        self._deadline = now + allowed
        self._is_shortened = allowed < self._timeout
        if has_waited:
            self._health.queued_at = now
        # The wait counts only if another call has timed out meanwhile, so a burst to a healthy server loses nothing.
        if self._health.timed_out_at <= self._created_at:
            return
        expires_at = self._created_at + self._max_wait
        if self._is_shortened or expires_at <= now:
            self._deadline = min(self._deadline, expires_at)

    def poll(self, now: float) -> Attempt | None:
        """Returns the attempt to start now, if there is one. Raises `WingbeatError` if the call has failed."""
        for attempt in self._running[:]:
            if isinstance(attempt.outcome, Failure):
                self._handle_failure(attempt, attempt.outcome, now)
            elif attempt.outcome is not None:
                self._handle_success(attempt, attempt.outcome, now)
                break
        if self.is_done:
            return None
        if self._is_shortened and not self._health.is_outage(now):
            self._is_shortened = False
            self._extend(self._began_at + self._timeout)
        if now >= self._deadline:
            raise self._run_out_of_time(now)
        if now < self._next_attempt_at:
            return None
        return self._start_attempt(now)

    def handle_wake(self, now: float) -> None:
        """Makes up for time in which the process or its event loop was blocked, and no attempt could proceed."""
        seconds = now - self.wake_at
        if seconds <= _NOTICEABLE_DELAY_SECONDS or self._was_delayed:
            return
        self._was_delayed = True
        if self._running and not self._was_sent and not self._running[0].is_sent:
            # The attempt may not even have started, such as while `gather` starts thousands of calls.
            self._extend(now + self._deadline - self._began_at)
            self._next_attempt_at = now + self._timeout / 2
        else:
            self._extend(max(self._deadline + seconds, now + self._timeout * _SHARE_IN_AN_OUTAGE))

    def abandon(self) -> None:
        """Keeps attempts that are still connecting from being sent."""
        for attempt in self._running:
            attempt.is_abandoned = True
            if attempt.is_sent:
                self._was_sent = True
                self._maybe_done |= attempt.request.is_command
        self._running.clear()

    def _allowed_seconds(self, now: float) -> float:
        # A removal keeps its whole time, because its failure leaves a user with access.
        if self._health.is_outage(now) and not self.request.is_removal:
            return self._timeout * _SHARE_IN_AN_OUTAGE
        return self._timeout

    def _advance(self, response: Body | None) -> None:
        try:
            self.request = next(self._operation) if response is None else self._operation.send(response)
        except StopIteration as stop:
            self.result = stop.value
            self.is_done = True

    def _start_attempt(self, now: float) -> Attempt:
        self._retire_stalled()
        is_probe = self._is_shortened and self._health.start_probe(now)
        attempt = Attempt(self._health, self.request, now, self._deadline, is_probe=is_probe)
        if any(not stalled.is_sent for stalled in self._running):
            # The host's first address may be dead. The stalled attempt keeps waiting for it, so this one need not.
            attempt.connect_seconds = self._timeout * _SHARE_OF_AN_ADDRESS
        self._running.append(attempt)
        self._next_attempt_at = now + self._timeout / 2
        return attempt

    def _retire_stalled(self) -> None:
        for attempt in self._running:
            self._health.retire(attempt.generation)

    def _handle_success(self, attempt: Attempt, response: Body, now: float) -> None:
        self._running.remove(attempt)
        self.abandon()
        self._was_sent = True
        self._failure = None
        self._next_attempt_at = now
        self._advance(response)

    def _handle_failure(self, attempt: Attempt, failure: Failure, now: float) -> None:
        is_latest = attempt is self._running[-1]
        self._running.remove(attempt)
        self._failure = failure
        self._was_sent |= attempt.is_sent
        self._maybe_done |= failure.maybe_done
        if not self._may_retry(failure):
            raise self._error(failure)
        if not is_latest:
            return
        if failure.status == 429 and self._is_in_a_moving_burst(now):
            self._extend(now + self._timeout)
        self._pauses = self._pauses or pauses()
        self._next_attempt_at = now + next(self._pauses) + (failure.retry_after or 0)
        if self._next_attempt_at >= self._deadline and not self._running:
            raise self._run_out_of_time(now)

    def _may_retry(self, failure: Failure) -> bool:
        return failure.is_temporary

    def _is_in_a_moving_burst(self, now: float) -> bool:
        """Whether other calls of a burst are using up the rate limit. This call is then still waiting for its turn."""
        recently = now - self._timeout
        return self._health.queued_at >= min(self._began_at, recently) and self._health.succeeded_at >= recently

    def _extend(self, deadline: float) -> None:
        self._deadline = max(self._deadline, min(deadline, self._began_at + MAX_TIMEOUT_SECONDS))

    def _run_out_of_time(self, now: float) -> WingbeatError:
        failure = self._failure
        if failure is None or self._running:
            timed_out = judge(self._health.settings.url, self.request, TIMED_OUT, was_sent=False)
            assert isinstance(timed_out, Failure)
            failure = timed_out
        self._retire_stalled()
        if failure.suggests_outage:
            self._health.handle_timeout(now)
        return self._error(failure)

    def _error(self, failure: Failure) -> WingbeatError:
        self.abandon()
        self._failure = failure
        return failure.error(maybe_done=self._maybe_done, was_sent=self._was_sent)


class BackgroundCall(Call[Result]):
    """A call of the `Sender` or `Poller`, which do their own retries. No outage shortens it, because nobody waits."""

    @property
    def failure(self) -> Failure:
        """Why the call has raised an error."""
        assert self._failure
        return replace(self._failure, maybe_done=self._maybe_done, was_sent=self._was_sent)

    def begin(self, now: float, *, has_waited: bool) -> None:
        self._deadline = now + self._timeout

    def _may_retry(self, failure: Failure) -> bool:
        return failure.is_temporary and bool(self._running)
