"""Runs the calls of an `Api` in one process."""

import contextlib
import queue
import threading
from collections import deque
from functools import partial
from typing import Any, Protocol

from wingbeat import _operations as operations
from wingbeat._call import PLACES, BackgroundCall, Call
from wingbeat._clock import now
from wingbeat._error import WingbeatError
from wingbeat._health import Health
from wingbeat._lifecycle import State
from wingbeat._operations import Operation, Result
from wingbeat._outcome import Failure
from wingbeat._poller import Poller
from wingbeat._relay import StatePoller, StreamSender
from wingbeat._sender import Sender
from wingbeat._settings import Settings
from wingbeat._transport import Transport


class Backend(Protocol):
    """What is below an `Api`: a `Session`, or the fake's server."""

    @property
    def sender(self) -> StreamSender: ...
    @property
    def poller(self) -> StatePoller: ...
    def run(self, operation: Operation[Result]) -> Result: ...
    def close(self) -> None: ...


class Session:
    """Connections and threads start when they are first needed."""

    def __init__(self, settings: Settings) -> None:
        self.health = Health(settings)
        self.transport = Transport(settings)
        self.sender = Sender(partial(_send_pieces, self.health, self.transport), settings.timeout)
        self.poller = Poller(partial(_read_states, self.health, self.transport))
        self._places = {lane: _Places(count) for lane, count in PLACES.items()}

    def run(self, operation: Operation[Result]) -> Result:
        call = Call(self.health, operation, now())
        if call.is_done:
            return call.result
        places = self._places[call.request.lane]
        has_waited = places.take()
        try:
            call.begin(now(), has_waited=has_waited)
            _drive(call, self.transport)
        finally:
            places.give_back()
        return call.result

    def close(self) -> None:
        self.sender.close()
        self.transport.close()


class _Places:
    """Limits the calls that run at a time. Under gevent, a program can make thousands."""

    def __init__(self, count: int) -> None:
        self._lock = threading.Lock()
        self._free = count
        # With a semaphore, a thread that has just given its place back would overtake those that wait.
        self._waiting: deque[threading.Event] = deque()

    def take(self) -> bool:
        """Returns whether the call had to wait."""
        with self._lock:
            if self._free:
                self._free -= 1
                return False
            turn = threading.Event()
            self._waiting.append(turn)
        try:
            return turn.wait()
        except BaseException:
            with self._lock:
                if not turn.is_set():
                    self._waiting.remove(turn)
                    raise
            self.give_back()
            raise

    def give_back(self) -> None:
        with self._lock:
            if self._waiting:
                self._waiting.popleft().set()
            else:
                self._free += 1


def _drive(call: Call[Any], transport: Transport) -> None:
    finished: queue.SimpleQueue[None] = queue.SimpleQueue()
    try:
        while True:
            if attempt := call.poll(now()):
                transport.start(attempt, partial(finished.put, None))
            if call.is_done:
                return
            with contextlib.suppress(queue.Empty):
                finished.get(timeout=max(0, call.wake_at - now()))
            call.handle_wake(now())
    finally:
        call.abandon()


def _send_pieces(health: Health, transport: Transport, body: bytes) -> Failure | None:
    call = BackgroundCall(health, operations.pieces(body), now())
    call.begin(now(), has_waited=False)
    try:
        _drive(call, transport)
    except WingbeatError:
        return call.failure
    return None


def _read_states(health: Health, transport: Transport, topics: list[str]) -> list[State | None]:
    call = BackgroundCall(health, operations.answer_states(topics), now())
    call.begin(now(), has_waited=False)
    _drive(call, transport)
    return call.result
