"""Takes a blocking iterator through the life of an answer: the first check, its chunks, `on_end` and the last piece."""

import inspect
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from typing import Protocol

from wingbeat._answer import Chunk
from wingbeat._arguments import wrong_type
from wingbeat._clock import now
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import Ending, State
from wingbeat._stream import Stream, running_future
from wingbeat._tap import BlockingTap, OnError
from wingbeat._threads import alarms

# A new answer needs the state only to pick its IDs, so it goes on without the state after this long.
_FIRST_CHECK_SECONDS = 0.25
# The check before `on_end` holds up no text, and keeps a worker that was frozen from storing over its retry.
LAST_CHECK_SECONDS = 1


class StreamSender(Protocol):
    """A `Sender`, or the fake's."""

    @property
    def streams(self) -> list[Stream]: ...
    def open(self, stream: Stream) -> None: ...
    def start(self, stream: Stream) -> None: ...
    def write(self, stream: Stream, chunk: Chunk) -> Future[None] | None: ...
    def finish(self, stream: Stream) -> Future[WingbeatError | None]: ...


class StatePoller(Protocol):
    """A `Poller`, or the fake's."""

    def read(self, topic: str) -> Future[State | None]: ...
    def watch(self, stream: Stream) -> None: ...
    def watch_soon(self, stream: Stream) -> None: ...


def mirror(sender: StreamSender, poller: StatePoller, stream: Stream) -> None:
    """Makes the first check of a response in the background. Only its pieces wait, because they need their IDs."""
    timer = alarms.get()

    def start(state: State | None) -> None:
        timer.clear(stream.end_first_check)
        stream.start(state)
        if stream.ending is None:
            stream.handle_state(state)
        sender.start(stream)

    stream.begin_first_check(start)
    poller.watch_soon(stream)
    if not stream.answer.has_started:
        timer.set(stream.end_first_check, now() + _FIRST_CHECK_SECONDS)


def check_first(poller: StatePoller, stream: Stream) -> Future[State | None]:
    """Returns the stream's first state. The polls repeat a read that has failed."""
    state: Future[State | None] = running_future()
    stream.begin_first_check(state.set_result)
    poller.watch(stream)
    return state


def first_check_seconds(stream: Stream, timeout: float) -> float:
    """A queue may deliver a job again after it has succeeded, and only the state shows that."""
    return timeout if stream.has_ticket else _FIRST_CHECK_SECONDS


class Relay:
    def __init__(self, sender: StreamSender, poller: StatePoller, stream: Stream, timeout: float) -> None:
        self._sender = sender
        self._poller = poller
        self._stream = stream
        self._timeout = timeout
        self._tap: BlockingTap | None = None
        self._is_stored = False

    def run(self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None) -> Ending:
        self._sender.open(self._stream)
        return self._work(chunks, on_end)

    def respond(
        self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None, on_error: OnError
    ) -> Iterator[bytes]:
        """The work starts even if nobody reads the body."""

        def work() -> None:
            try:
                self._work(chunks, on_end)
            except Exception as error:  # noqa: BLE001 - This thread has no caller.
                on_error(error)

        tap = self._tap = BlockingTap()
        self._sender.open(self._stream)
        try:
            mirror(self._sender, self._poller, self._stream)
            # A server's request thread may be a daemon. This one is not, so an exit waits until the answer is stored.
            threading.Thread(target=work, name="wingbeat-answer", daemon=False).start()
        except BaseException:
            self._stream.handle_cancel()
            self._sender.finish(self._stream)
            raise
        return tap.body()

    def _work(self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None) -> Ending:
        stream = self._stream
        try:
            if stream.is_response or self._start_if_needed():
                self._attempt(chunks, on_end)
            else:
                close_iterator(chunks)
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            done = self._sender.finish(stream)
            # The body doesn't wait for the last piece, which takes the whole timeout while the server is down.
            if self._tap:
                self._tap.close(is_stored=self._is_stored)
            unsent = done.result()
        if unsent:
            raise unsent
        return stream.result()

    def _start_if_needed(self) -> bool:
        stream = self._stream
        state = _wait(check_first(self._poller, stream), first_check_seconds(stream, self._timeout))
        if not stream.is_needed(state):
            return False
        stream.start(state)
        self._sender.start(stream)
        return True

    def _attempt(self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None) -> None:
        stream = self._stream
        try:
            self._read(chunks)
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            if on_end and not stream.is_inherited:
                self._report_ending(on_end)
            self._is_stored = True

    def _read(self, chunks: Iterable[Chunk]) -> None:
        stream = self._stream
        iterator = iter(chunks)
        try:
            if stream.ending is None or stream.is_response:
                for chunk in iterator:
                    if self._tap:
                        self._tap.write(chunk)
                    if room := self._sender.write(stream, chunk):
                        room.result()
                    if stream.ending:
                        break
                else:
                    stream.handle_exhausted()
                    return
        except BaseException:
            # An invalid chunk or a job's time limit leaves the iterator open. A fork's child shares its connections.
            if not stream.is_inherited:
                close_iterator(iterator)
            raise
        close_iterator(iterator)

    def _report_ending(self, on_end: Callable[[Ending], object]) -> None:
        stream = self._stream
        if not stream.is_response:
            stream.handle_state(_wait(self._poller.read(stream.topic), LAST_CHECK_SECONDS))
        ending = stream.conclude()
        if ending and inspect.iscoroutine(result := on_end(ending)):
            result.close()
            raise wrong_type("on_end", "an ordinary function (an async one needs AsyncApi)", result)


def _wait(state: Future[State | None], seconds: float) -> State | None:
    try:
        return state.result(seconds)
    except TimeoutError:
        return None


def close_iterator(iterator: object) -> None:
    """Runs a generator's `finally` blocks, which end its request to the model."""
    if close := getattr(iterator, "close", None):
        close()
