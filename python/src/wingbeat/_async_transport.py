"""Makes attempts with aiohttp, on the caller's event loop."""

import asyncio
import contextlib
import functools
import os
import ssl
import traceback
import weakref
from collections.abc import AsyncGenerator, Callable
from typing import Any

import aiohttp
from aiohttp.abc import AbstractStreamWriter
from aiohttp.connector import Connection
from yarl import URL

from wingbeat._clock import now
from wingbeat._health import MAX_CONNECTION_SECONDS, Attempt, current_attempt
from wingbeat._outcome import MAX_RESPONSE_BYTES, NoResponse, Response
from wingbeat._resolver import Resolver
from wingbeat._settings import Settings


class Client:
    """One generation of the connections of one event loop.

    They close when the loop shuts down, or when nothing refers to this object. So applications need not close them.
    """

    def __init__(self, settings: Settings, tls: ssl.SSLContext | None, generation: int) -> None:
        self.generation = generation
        self._settings = settings
        self._connector = _Connector(tls)
        self._session = aiohttp.ClientSession(
            connector=self._connector,
            headers=settings.headers,
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            # The call keeps the time, and cancels the attempt.
            timeout=aiohttp.ClientTimeout(),
        )
        # An event loop closes the async generators that have started on it before it shuts down.
        lifetime = _close_at_end(self._session, self._connector)
        _step(anext(lifetime))
        weakref.finalize(self, _end, lifetime)

    @property
    def is_closed(self) -> bool:
        return self._session.closed

    def close(self) -> None:
        self._connector.abort()

    async def make(self, attempt: Attempt, on_end: Callable[[], object]) -> None:
        current_attempt.set(attempt)
        request = attempt.request
        result: Response | NoResponse
        try:
            response = await self._session.request(
                request.method,
                _url(f"{self._settings.url}/api/{request.route}{request.query}"),
                data=None if request.body is None else _Body(request.body),
                headers=request.headers,
                allow_redirects=False,
            )
            # A complete response has released its connection already. `async with` would do so twice more.
            try:
                body = bytearray()
                while not response.content.at_eof() and len(body) <= MAX_RESPONSE_BYTES:
                    body += await response.content.readany()
            finally:
                if not response.closed:
                    response.close()
            result = Response(response.status, response.headers.get("Retry-After"), bytes(body))
        except Exception as error:  # noqa: BLE001 - No traceback may leave, because its frames have the API key.
            result = NoResponse.of(error)
        except BaseException as interrupt:
            traceback.clear_frames(interrupt.__traceback__)
            raise
        attempt.finish(result, now())
        on_end()


class _Body(aiohttp.BytesPayload):
    """Keeps the API key out of an interrupt's traceback. aiohttp writes the headers with the body, in another task."""

    async def write_with_length(self, writer: AbstractStreamWriter, content_length: int | None) -> None:
        try:
            await super().write_with_length(writer, content_length)
        except BaseException as interrupt:
            traceback.clear_frames(interrupt.__traceback__)
            raise


class _Connector(aiohttp.TCPConnector):
    """Tells the attempt when its request is about to be written, and can close without a task."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__(limit=0, ssl=tls or True, keepalive_timeout=MAX_CONNECTION_SECONDS, resolver=Resolver())
        self._opened: set[asyncio.Transport] = set()

    async def connect(self, *arguments: Any, **keywords: Any) -> Connection:
        connection = await super().connect(*arguments, **keywords)
        transport = connection.transport
        if transport and transport not in self._opened:
            self._opened = {transport, *(other for other in self._opened if not other.is_closing())}
        if not current_attempt.get().may_send():
            connection.release()
            raise TimeoutError
        return connection

    def abort(self) -> None:
        while self._opened:
            transport = self._opened.pop()
            if not transport.is_closing():
                transport.abort()

    def __del__(self, *_: object) -> None:
        """aiohttp would log that `close` was never awaited."""


async def _close_at_end(session: aiohttp.ClientSession, connector: _Connector) -> AsyncGenerator[None, None]:
    loop = asyncio.get_running_loop()
    process_id = os.getpid()
    try:
        yield
    finally:
        session.detach()
        # The child of a fork shares the loop's selector with its parent, which still needs these connections.
        if os.getpid() == process_id:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(connector.abort)


def _end(lifetime: AsyncGenerator[None, None]) -> None:
    # The loop's thread may be closing it already, or may have been when this process was forked.
    with contextlib.suppress(RuntimeError):
        _step(lifetime.aclose())


def _step(awaitable: Any) -> None:
    """Runs a step of `_close_at_end`, which never waits. A task could be left pending when its loop stops."""
    with contextlib.suppress(StopIteration, StopAsyncIteration):
        awaitable.send(None)


@functools.lru_cache(maxsize=64)
def _url(text: str) -> URL:
    return URL(text, encoded=True)
