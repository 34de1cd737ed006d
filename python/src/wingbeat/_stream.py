"""One attempt to write an answer: decides whether it starts, when it quits, and how it ends."""

import math
import os
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from wingbeat._answer import Answer
from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import Ending, State, Target, failure_reason, new_id, parse_target, stop_reason


class Stream:
    """The worker, the poller and `close` share it without a lock: of two endings at the same time, either is right."""

    def __init__(self, ticket: object, on_end: object, *, is_response: bool = False) -> None:
        if on_end is not None and not callable(on_end):
            raise wrong_type("on_end", "a function", on_end)
        self._target = parse_target(ticket)
        self.topic = self._target.topic
        self.has_on_end = on_end is not None
        # The iterator of a response starts before the first check, so pages always get its ending.
        self.is_response = is_response
        self.answer = Answer()
        # The iterator has to quit once this is set.
        self.ending: Ending | None = None
        # Any thread may call it, when something other than the iterator sets the ending.
        self.on_interrupt: Callable[[], object] = lambda: None
        # Has `done` from its first use, because a future adds a dozen objects to every full garbage collection.
        # `setdefault` is atomic, so all threads get the same one.
        self._futures: dict[str, Future[WingbeatError | None]] = {}
        self.closed_error: WingbeatError | None = None
        self.ended_at = math.inf
        # Whether any piece may have arrived.
        self.maybe_done = False
        self.was_sent = False
        self._process_id = os.getpid()
        # Has a callback while the check runs. `pop` is atomic, so only one thread can end the check.
        self._first_check: list[Callable[[State | None], object]] = []
        self._answer_id = self._target.answer or ""
        self._attempt_id = ""
        self._is_replaced = False
        self._is_concluded = False
        self._had_state = False

    @property
    def done(self) -> Future[WingbeatError | None]:
        """Has the error that `stream` raises, once nothing more will be sent."""
        return self._futures.setdefault("done", running_future())

    @property
    def is_done(self) -> bool:
        return "done" in self._futures and self._futures["done"].done()

    @property
    def is_inherited(self) -> bool:
        """The child of a fork has no sending thread, and must not touch the locks or the parent's answers."""
        return os.getpid() != self._process_id

    @property
    def has_ticket(self) -> bool:
        return self._target.answer is not None

    def begin_first_check(self, on_state: Callable[[State | None], object]) -> None:
        """`on_state` is called once, in any thread. It gets None after an interruption or `end_first_check`."""
        self._first_check.append(on_state)
        if self.ending:
            self.end_first_check()

    def end_first_check(self, state: State | None = None) -> None:
        try:
            on_state = self._first_check.pop()
        except IndexError:
            return
        on_state(state)

    def is_needed(self, state: State | None) -> bool:
        """Returns False, and sets the ending, if no attempt can change the answer anymore."""
        if state and self.has_ticket and state.answer > self._answer_id:
            self.ending = Ending(end="stopped", reason="superseded")
            return False
        # A queue may deliver a job again after it has succeeded.
        if state and state.answer == self._answer_id and state.end in ("ok", "stopped"):
            self.ending = Ending(end=state.end, reason=state.reason)
            return False
        return self.ending is None or self.ending["end"] != "stopped"

    def start(self, state: State | None) -> None:
        """Picks the IDs. Until then, the text only gathers."""
        state = state or State("")
        self._answer_id = self._answer_id or new_id(above=state.answer)
        self._attempt_id = new_id(above=state.attempt if state.answer == self._answer_id else "")
        self.answer.start(self._answer_id, self._attempt_id, self._target.continues)

    def handle_state(self, state: State | None) -> None:
        """Only proof ends an attempt. A missing or lower state may come from a node that has restarted or lags."""
        if not self.answer.has_started:
            self.end_first_check(state)
            return
        if self._had_state and state is None:
            # A Stop needs the answer's ID, which the next piece restores.
            self.answer.hurry_keep_alive()
        self._had_state = state is not None
        if state is None or state.answer < self._answer_id or self._is_concluded:
            return
        if state.answer > self._answer_id:
            if self.ending is None:
                self._overrule(Ending(end="stopped", reason="superseded"))
        elif state.attempt > self._attempt_id or (state.end == "ok" and state.attempt != self._attempt_id):
            self._is_replaced = True
            # `stopped` would count as a Stop of the whole answer on a node that has not seen the other attempt.
            self._overrule(Ending(end="failed", reason="superseded"))
        elif state.end == "stopped":
            self._overrule(Ending(end="stopped", reason=state.reason))

    def handle_stop(self, target: Target, reason: str) -> bool:
        """Handles a Stop from this process. Returns whether the Stop's answer has ended here for good."""
        if target.topic != self.topic or target.answer not in (None, self._answer_id):
            return False
        if self.ending is None:
            self._overrule(Ending(end="stopped", reason=reason))
        return self.result()["end"] != "failed"

    def handle_cancel(self) -> None:
        """Does nothing if the iterator has already ended."""
        if self.ending is None:
            self._overrule(Ending(end="failed", reason="cancelled"))

    def handle_close(self) -> None:
        if self.ending is None:
            self.closed_error = WingbeatError("the Api was closed before the answer ended")
            self.handle_cancel()

    def handle_exhausted(self) -> None:
        self.ending = self.ending or Ending(end="ok", reason=None)

    def handle_error(self, error: BaseException) -> None:
        """The iterator or `on_end` has raised. An answer that could not be stored is not complete."""
        if self.ending is None or self.ending["end"] == "ok":
            self.ending = Ending(end="failed", reason=failure_reason(error))

    def conclude(self) -> Ending | None:
        """Ignores all later states. Returns the ending for `on_end`, unless another attempt stores the answer."""
        self._is_concluded = True
        return None if self._is_replaced else self.result()

    def result(self) -> Ending:
        return self.ending.copy() if self.ending else Ending(end="failed", reason="cancelled")

    def _overrule(self, ending: Ending) -> None:
        was_reading = self.ending is None
        self.ending = ending
        if was_reading:
            self.end_first_check()
            self.on_interrupt()


def stop_own_workers(streams: list[Stream], ticket: object, reason: object) -> AbstractContextManager[object]:
    """Returns the context in which to publish the Stop. That may fail if the answer has already ended here."""
    target = parse_target(ticket)
    checked_reason = stop_reason(reason)
    results = [stream.handle_stop(target, checked_reason) for stream in streams]
    return suppress(WingbeatError) if any(results) else nullcontext()


def running_future() -> Future[Any]:
    """A caller who stops waiting cannot cancel a running future."""
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future
