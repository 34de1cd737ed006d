"""Makes attempts with urllib3.

Each runs in a worker thread, because urllib3 limits only the time of each read, and not that of a name's lookup. So
the caller can stop waiting at any moment, and an interrupt finds no frame with the API key on the caller's stack.
"""

import contextlib
import contextvars
import encodings.idna  # noqa: F401 - A first connection would import it, which the child of a fork could not finish.
import queue
import ssl
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool, Timeout
from urllib3.connection import HTTPConnection, HTTPSConnection

from wingbeat._clock import now
from wingbeat._health import Attempt, current_attempt
from wingbeat._outcome import MAX_RESPONSE_BYTES, TIMED_OUT, NoResponse, Response
from wingbeat._settings import Settings
from wingbeat._threads import workers

_READ_BYTES = 2**16


class Transport:
    """The connections of one process. Threads may share it."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._tls: ssl.SSLContext | None = None
        self._tls_lock = threading.Lock()
        self._pool: HTTPConnectionPool | None = None
        self._generation = 0

    def start(self, attempt: Attempt, on_end: Callable[[], object]) -> None:
        # With the caller's context, tracing libraries attribute the request to the caller's span.
        workers.get().start(partial(contextvars.copy_context().run, self._make, attempt), on_end)

    def tls(self) -> ssl.SSLContext:
        """Loading the system's certificates takes far more CPU time than a handshake, so connections share them."""
        with self._tls_lock:
            self._tls = self._tls or ssl.create_default_context()
            return self._tls

    def close(self) -> None:
        """urllib3 closes a pool's connections as soon as no running attempt uses the pool."""
        self._pool = None

    def _make(self, attempt: Attempt) -> None:
        current_attempt.set(attempt)
        try:
            result = self._exchange(attempt)
        except Exception as error:  # noqa: BLE001 - No traceback may leave, because its frames have the API key.
            result = NoResponse.of(error)
        attempt.finish(result, now())

    def _exchange(self, attempt: Attempt) -> Response | NoResponse:
        request = attempt.request
        pool = self._pool_of(attempt.generation)
        seconds = attempt.deadline - now()
        if seconds <= 0:
            return TIMED_OUT
        response = pool.urlopen(
            request.method,
            f"{self._settings.path}/api/{request.route}{request.query}",
            request.body,
            self._settings.headers | request.headers,
            redirect=False,
            assert_same_host=False,
            timeout=Timeout(connect=min(seconds, attempt.connect_seconds), read=seconds),
            preload_content=False,
            decode_content=False,
        )
        body = bytearray()
        # The connection returns to the pool at the end of the body.
        while not response.closed and len(body) <= MAX_RESPONSE_BYTES and now() < attempt.deadline:
            body += response.read1(_READ_BYTES)
        if not response.closed:
            response.close()
            if len(body) <= MAX_RESPONSE_BYTES:
                return TIMED_OUT
        return Response(response.status, response.headers.get("Retry-After"), bytes(body))

    def _pool_of(self, generation: int) -> HTTPConnectionPool:
        with self._lock:
            pool = self._pool
            if pool is None or self._generation < generation:
                settings = self._settings
                if settings.is_tls:
                    pool = _TlsPool(settings.host, settings.port, retries=False, ssl_context=self.tls())
                else:
                    pool = _Pool(settings.host, settings.port, retries=False)
                self._pool = pool
                self._generation = generation
            return pool


class _Connection(HTTPConnection):
    """Tells the attempt when its request is about to be written."""

    def request(self, *arguments: Any, **keywords: Any) -> None:
        if self.is_closed:
            self.connect()
        if not current_attempt.get().may_send():
            raise TimeoutError
        # A server that rejects a large body responds and closes before it has read all of it.
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            super().request(*arguments, **keywords)


class _TlsConnection(_Connection, HTTPSConnection):
    pass


class _Stack:
    """Replaces urllib3's `LifoQueue`. If a fork copied its lock while locked, the child would hang when it exits."""

    def __init__(self, _size: int) -> None:
        self._connections: deque[HTTPConnection] = deque()

    def get(self, block: bool, timeout: float | None = None) -> HTTPConnection:
        try:
            return self._connections.pop()
        except IndexError:
            raise queue.Empty from None

    def put(self, connection: HTTPConnection | None, block: bool = False) -> None:
        if connection is not None:
            self._connections.append(connection)


class _Pool(HTTPConnectionPool):
    ConnectionCls = _Connection
    QueueCls = _Stack  # type: ignore[assignment]


class _TlsPool(HTTPSConnectionPool):
    ConnectionCls = _TlsConnection
    QueueCls = _Stack  # type: ignore[assignment]
