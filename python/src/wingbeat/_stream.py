"""One attempt to write an answer: decides whether it starts, when it quits, and how it ends."""

import math
import os
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from wingbeat._answer import Answer
from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import Ending, State, failure_reason, new_id, parse_target


class Stream:
    """The worker, the poller and `close` share it without a lock: of two endings at the same time, either is right."""

    def __init__(self, ticket: object, on_end: object) -> None:
        if on_end is not None and not callable(on_end):
            raise wrong_type("on_end", "a function", on_end)
        self._target = parse_target(ticket)
        self.topic = self._target.topic
        self.has_on_end = on_end is not None
        self.answer = Answer()
        # The iterator has to quit once this is set.
        self.ending: Ending | None = None
        # Any thread may call it, when something other than the iterator sets the ending.
        self.on_interrupt: Callable[[], object] = lambda: None
        # Has the error that `stream` raises, once nothing more will be sent.
        self.done: Future[WingbeatError | None] = running_future()
        self.closed_error: WingbeatError | None = None
        self.ended_at = math.inf
        # Whether any piece may have arrived.
        self.maybe_done = False
        self.was_sent = False
        self._process_id = os.getpid()
        self._answer_id = ""
        self._attempt_id = ""
        self._is_replaced = False
        self._is_concluded = False
        self._had_state = False

    @property
    def is_inherited(self) -> bool:
        """The child of a fork has no sending thread, and must not touch the locks or the parent's answers."""
        return os.getpid() != self._process_id

    def start(self, state: State | None) -> bool:
        """Picks the IDs. Returns False, and sets the ending, if the state shows that nobody needs this attempt."""
        state = state or State("")
        answer = self._target.answer or new_id(above=state.answer)
        if state.answer > answer:
            self.ending = Ending(end="stopped", reason="superseded")
            return False
        # A queue may deliver a job again after it has succeeded.
        if state.answer == answer and state.end in ("ok", "stopped"):
            self.ending = Ending(end=state.end, reason=state.reason)
            return False
        self._answer_id = answer
        self._attempt_id = new_id(above=state.attempt if state.answer == answer else "")
        self.answer.start(answer, self._attempt_id, self._target.continues)
        return True

    def handle_state(self, state: State | None) -> None:
        """Only proof ends an attempt. A missing or lower state may come from a node that has restarted or lags."""
        if self._had_state and state is None:
            # A Stop needs the answer's ID, which the next piece restores.
            self.answer.hurry_keep_alive()
        self._had_state = state is not None
        if state is None or state.answer < self._answer_id or self._is_concluded:
            return
        if state.answer > self._answer_id:
            if self.ending is None:
                self._overrule(Ending(end="stopped", reason="superseded"))
        elif state.attempt > self._attempt_id:
            self._is_replaced = True
            # `stopped` would count as a Stop of the whole answer on a node that has not seen the retry.
            self._overrule(Ending(end="failed", reason="superseded"))
        elif state.end == "stopped":
            self._overrule(Ending(end="stopped", reason=state.reason))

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
        """Ignores all later states. Returns the ending for `on_end`, unless a retry stores the answer."""
        self._is_concluded = True
        return None if self._is_replaced else self.result()

    def result(self) -> Ending:
        return self.ending.copy() if self.ending else Ending(end="failed", reason="cancelled")

    def _overrule(self, ending: Ending) -> None:
        was_reading = self.ending is None
        self.ending = ending
        if was_reading:
            self.on_interrupt()


def running_future() -> Future[Any]:
    """A caller who stops waiting cannot cancel a running future."""
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future
