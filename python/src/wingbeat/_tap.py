"""Passes the text of an answer from its worker to an HTTP response. Neither waits for the other."""

import asyncio
import queue
from collections.abc import AsyncGenerator, Callable, Generator
from typing import Generic, TypeAlias, TypeVar

from wingbeat._answer import Chunk, ChunkDecoder
from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError
from wingbeat._operations import logger

# A reader that falls further behind is cut off. It can continue from the topic.
MAX_UNREAD_BYTES = 4 * 2**20

# None is the normal end of a body.
_Item: TypeAlias = bytes | Exception | None
_Queue = TypeVar("_Queue", queue.SimpleQueue[_Item], asyncio.Queue[_Item])
OnError: TypeAlias = Callable[[Exception], object]


class Tap(Generic[_Queue]):
    """The text that a response has not sent yet. It needs no lock, because each counter has one writer."""

    def __init__(self, items: _Queue) -> None:
        self._items: _Queue = items
        self._decoder = ChunkDecoder()
        self._written_bytes = 0
        self._read_bytes = 0
        self._is_open = True

    def write(self, chunk: Chunk) -> None:
        if self._written_bytes - self._read_bytes > MAX_UNREAD_BYTES:
            self._end(ConnectionAbortedError(f"the response is more than {MAX_UNREAD_BYTES} bytes behind its answer"))
        if self._is_open:
            self._put(self._decoder.decode(chunk))

    def close(self, *, is_stored: bool) -> None:
        if self._is_open:
            self._put(self._decoder.flush())
        self._end(None if is_stored else ConnectionAbortedError("the answer could not be stored"))

    def _put(self, text: str) -> None:
        if data := text.encode():
            self._written_bytes += len(data)
            self._items.put_nowait(data)

    def _end(self, error: Exception | None) -> None:
        if self._is_open:
            self._is_open = False
            self._items.put_nowait(error)

    def _take(self, item: _Item) -> bytes | None:
        if isinstance(item, Exception):
            raise item
        self._read_bytes += len(item or b"")
        return item


class BlockingTap(Tap[queue.SimpleQueue[_Item]]):
    def __init__(self) -> None:
        super().__init__(queue.SimpleQueue())

    def body(self) -> Generator[bytes, None, None]:
        try:
            while data := self._take(self._items.get()):
                yield data
        finally:
            self._is_open = False


class AsyncTap(Tap[asyncio.Queue[_Item]]):
    def __init__(self) -> None:
        super().__init__(asyncio.Queue())
        self._loop = asyncio.get_running_loop()

    async def body(self) -> AsyncGenerator[bytes, None]:
        # Under WSGI, Django runs an async view on an event loop that ends with the view, and so cancels the answer.
        if asyncio.get_running_loop() is not self._loop:
            raise RuntimeError(
                "expected the response to be read on the event loop that called AsyncApi.respond, found another loop; "
                "under WSGI, use Api in a view that isn't async"
            )
        try:
            while data := self._take(await self._items.get()):
                yield data
        finally:
            self._is_open = False


def error_handler(on_error: OnError | None) -> OnError:
    if on_error is not None and not callable(on_error):
        raise wrong_type("on_error", "a function", on_error)
    return on_error or _log


def _log(error: Exception) -> None:
    # An outage would otherwise fill the log with tracebacks.
    if isinstance(error, WingbeatError):
        logger.warning("an answer did not reach its topic: %s", error)
    else:
        logger.error("an answer has failed", exc_info=error)
