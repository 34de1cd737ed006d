"""Makes attempts with urllib3.

Each runs in a worker thread, because urllib3 limits only the time of each read, and not that of a name's lookup. So
the caller can stop waiting at any moment, and an interrupt finds no frame with the API key on the caller's stack.
"""

import contextlib
import contextvars
import encodings.idna  # noqa: F401 - A first connection would import it, which the child of a fork could not finish.
import ssl
import threading
import weakref
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TypeAlias

from urllib3.connection import HTTPConnection, HTTPSConnection

from wingbeat._clock import now
from wingbeat._health import Attempt
from wingbeat._operations import Request
from wingbeat._outcome import MAX_RESPONSE_BYTES, TIMED_OUT, NoResponse, Response
from wingbeat._settings import Settings
from wingbeat._threads import workers

_READ_BYTES = 2**16

# Each connection has the generation in which it was opened.
_Connections: TypeAlias = deque[tuple[int, HTTPConnection]]


class Transport:
    """The connections of one process. Threads may share it."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._tls: ssl.SSLContext | None = None
        self._tls_lock = threading.Lock()
        # urllib3's pool does not tell whether a request was written, and has a lock that a fork can copy while locked.
        self._idle: _Connections = deque()
        weakref.finalize(self, _close_all, self._idle)

    def start(self, attempt: Attempt, on_end: Callable[[], object]) -> None:
        # With the caller's context, tracing libraries attribute the request to the caller's span.
        workers.get().start(partial(contextvars.copy_context().run, self._make, attempt), on_end)

    def tls(self) -> ssl.SSLContext:
        """Loading the system's certificates takes far more CPU time than a handshake, so connections share them."""
        with self._tls_lock:
            self._tls = self._tls or ssl.create_default_context()
            return self._tls

    def close(self) -> None:
        _close_all(self._idle)

    def _make(self, attempt: Attempt) -> None:
        try:
            result = self._exchange(attempt)
        except Exception as error:  # noqa: BLE001 - No traceback may leave, because its frames have the API key.
            result = NoResponse.of(error)
        attempt.finish(result, now())

    def _exchange(self, attempt: Attempt) -> Response | NoResponse:
        seconds = attempt.deadline - now()
        if seconds <= 0:
            return TIMED_OUT
        connection = self._take_idle(attempt.generation) or self._create_connection()
        connection.timeout = seconds
        try:
            if connection.is_closed:
                connection.connect()
            if not attempt.may_send():
                raise TimeoutError
            self._write(connection, attempt.request)
            response = _read(connection, attempt.deadline)
        except BaseException:
            connection.close()
            raise
        self._idle.append((attempt.generation, connection))
        return response

    def _take_idle(self, generation: int) -> HTTPConnection | None:
        with contextlib.suppress(IndexError):
            while True:
                opened_in, connection = self._idle.pop()
                if opened_in >= generation and connection.is_connected:
                    return connection
                connection.close()
        return None

    def _create_connection(self) -> HTTPConnection:
        settings = self._settings
        if settings.is_tls:
            return HTTPSConnection(settings.host, settings.port, ssl_context=self.tls())
        return HTTPConnection(settings.host, settings.port)

    def _write(self, connection: HTTPConnection, request: Request) -> None:
        target = f"{self._settings.path}/api/{request.route}{request.query}"
        headers = self._settings.headers(request)
        # A server that rejects a large body responds and closes before it has read all of it.
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            connection.request(request.method, target, request.body, headers, preload_content=False)


def _read(connection: HTTPConnection, deadline: float) -> Response:
    body = bytearray()
    with connection.getresponse() as response:
        while not response.closed:
            if now() >= deadline:
                raise TimeoutError
            if len(body) > MAX_RESPONSE_BYTES:
                connection.close()
                break
            body += response.read1(_READ_BYTES, decode_content=False)
    return Response(response.status, response.headers.get("Retry-After"), bytes(body))


def _close_all(connections: _Connections) -> None:
    with contextlib.suppress(IndexError):
        while True:
            _, connection = connections.pop()
            connection.close()
