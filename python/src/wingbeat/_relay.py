"""Takes a blocking iterator through the life of an answer: the first check, its chunks, `on_end` and the last piece."""

import inspect
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Protocol

from wingbeat._answer import Chunk
from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import Ending, State
from wingbeat._stream import Stream

# A worker goes on without the state after this long, so a slow or unreachable server never holds up the model.
FIRST_CHECK_SECONDS = 0.25
# The check before `on_end` holds up no text, and keeps a worker that was frozen from storing over its retry.
LAST_CHECK_SECONDS = 1


class StreamSender(Protocol):
    """A `Sender`, or the fake's."""

    def open(self, stream: Stream) -> None: ...
    def start(self, stream: Stream) -> None: ...
    def write(self, stream: Stream, chunk: Chunk) -> Future[None] | None: ...
    def finish(self, stream: Stream) -> Future[WingbeatError | None]: ...


class StatePoller(Protocol):
    """A `Poller`, or the fake's."""

    def read(self, topic: str) -> Future[State | None]: ...
    def watch(self, stream: Stream) -> None: ...


class Relay:
    def __init__(self, sender: StreamSender, poller: StatePoller, stream: Stream) -> None:
        self._sender = sender
        self._poller = poller
        self._stream = stream

    def run(self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None) -> Ending:
        stream = self._stream
        self._sender.open(stream)
        try:
            if stream.start(self._read_state(FIRST_CHECK_SECONDS)):
                self._attempt(chunks, on_end)
            else:
                close_iterator(chunks)
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            unsent = self._sender.finish(stream).result()
        if unsent:
            raise unsent
        return stream.result()

    def _attempt(self, chunks: Iterable[Chunk], on_end: Callable[[Ending], object] | None) -> None:
        stream = self._stream
        self._sender.start(stream)
        self._poller.watch(stream)
        try:
            self._read(chunks)
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            if on_end and not stream.is_inherited:
                self._report_ending(on_end)

    def _read(self, chunks: Iterable[Chunk]) -> None:
        stream = self._stream
        iterator = iter(chunks)
        try:
            if stream.ending is None:
                for chunk in iterator:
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
        self._stream.handle_state(self._read_state(LAST_CHECK_SECONDS))
        ending = self._stream.conclude()
        if ending and inspect.iscoroutine(result := on_end(ending)):
            result.close()
            raise wrong_type("on_end", "an ordinary function (an async one needs AsyncApi)", result)

    def _read_state(self, seconds: float) -> State | None:
        try:
            return self._poller.read(self._stream.topic).result(seconds)
        except TimeoutError:
            return None


def close_iterator(iterator: object) -> None:
    """Runs a generator's `finally` blocks, which end its request to the model."""
    if close := getattr(iterator, "close", None):
        close()
