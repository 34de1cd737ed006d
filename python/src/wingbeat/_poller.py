"""Reads the states of all answers of a process from one thread, so that their workers learn when to quit."""

import contextlib
import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future

from wingbeat._clock import now
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import State
from wingbeat._names import MAX_ITEMS
from wingbeat._outcome import background_delay
from wingbeat._stream import Stream, running_future
from wingbeat._threads import alarms

POLL_SECONDS = 0.25
_PAUSE_AFTER_FAILURE_SECONDS = 1
_HEAD_START_SECONDS = 0.01
# Reads gather after a request, for longer the more answers run. A busy process then needs no request for each.
_GAP_SECONDS_PER_ANSWER = 0.0002
_MAX_GAP_SECONDS = 0.02
# JSON takes up to six bytes for a character, and a request may have 512 KiB.
_MAX_REQUEST_CHARACTERS = 80_000


class Poller:
    """Its thread runs only while there are streams. `fetch` returns a state for each topic, and does not retry.

    A state that cannot be read changes nothing: a late Stop costs less than an answer that fails for no reason.
    """

    def __init__(self, fetch: Callable[[list[str]], list[State | None]]) -> None:
        self._fetch = fetch
        self._process_id = os.getpid()
        # Guards all fields below.
        self._changed = threading.Condition()
        self._streams: list[Stream] = []
        # The streams that wait for their first state.
        self._newcomers: list[Stream] = []
        self._reads: list[tuple[str, Future[State | None]]] = []
        self._is_running = False

    def read(self, topic: str) -> Future[State | None]:
        """Reads one state without waiting for the next poll. The result is None if that fails."""
        state: Future[State | None] = running_future()
        with self._changed:
            self._ensure_thread()
            self._reads.append((topic, state))
            self._changed.notify()
        return state

    def watch(self, stream: Stream) -> None:
        """Reads the stream's state without waiting for the next poll, and then with each poll until it is done."""
        with self._changed:
            self._streams.append(stream)
            self._newcomers.append(stream)
            self._changed.notify()
            self._ensure_thread()

    def watch_soon(self, stream: Stream) -> None:
        """Lets the model send its request first, which this thread would hold up by competing for the interpreter."""

        def watch() -> None:
            # If no thread can start now, the next stream tries again.
            with contextlib.suppress(RuntimeError):
                self.watch(stream)

        alarms.get().set(watch, now() + _HEAD_START_SECONDS)

    def _ensure_thread(self) -> None:
        if not self._is_running:
            threading.Thread(target=self._run, name="wingbeat-states", daemon=True).start()
            self._is_running = True

    def _run(self) -> None:
        poll_at = now() + POLL_SECONDS
        while True:
            with self._changed:
                is_urgent = bool(self._changed.wait_for(lambda: self._reads or self._newcomers, poll_at - now()))
                reads = self._reads
                self._reads = []
                streams = self._newcomers
                self._newcomers = []
                is_due = now() >= poll_at
                if is_due:
                    poll_at = now() + POLL_SECONDS
                    self._streams = [stream for stream in self._streams if not stream.is_done]
                    streams = self._streams.copy()
                    if not streams and not reads:
                        self._is_running = False
                        return
            # Under gevent, this thread is a greenlet, which does survive a fork.
            if os.getpid() != self._process_id:
                return
            retry_at = self._poll(reads, streams)
            # New answers keep reading during an outage, which must not put off the poll of the others forever.
            if is_due:
                poll_at = max(poll_at, retry_at)
            if is_urgent:
                time.sleep(min(len(self._streams) * _GAP_SECONDS_PER_ANSWER, _MAX_GAP_SECONDS))

    def _poll(self, reads: list[tuple[str, Future[State | None]]], streams: list[Stream]) -> float:
        """Returns the earliest time for the next poll."""
        states: dict[str, State | None] = {}
        retry_at = -math.inf
        try:
            for topics in _requests([topic for topic, _ in reads] + [stream.topic for stream in streams]):
                states.update(zip(topics, self._fetch(topics), strict=True))
        except Exception as error:  # noqa: BLE001 - Without this thread, no later Stop would work.
            retry_after = error.retry_after if isinstance(error, WingbeatError) else None
            retry_at = now() + _PAUSE_AFTER_FAILURE_SECONDS + background_delay(retry_after)
        for topic, state in reads:
            state.set_result(states.get(topic))
        for stream in streams:
            if stream.topic in states:
                stream.handle_state(states[stream.topic])
        return retry_at


def _requests(topics: list[str]) -> Iterator[list[str]]:
    request: list[str] = []
    characters = 0
    for topic in dict.fromkeys(topics):
        if len(request) == MAX_ITEMS or characters + len(topic) > _MAX_REQUEST_CHARACTERS:
            yield request
            request = []
            characters = 0
        request.append(topic)
        characters += len(topic)
    if request:
        yield request
