"""Makes single HTTP requests on connections that stay open, and ends each of them by its deadline.

The timeouts of urllib3's own pools apply to each read, and not to the lookup of a name. Those pools also have a lock,
which can stay locked for ever in the child of a fork.
"""

import contextlib
import http.client
import io
import socket
import ssl
import threading
import time
import weakref
from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, cast

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.util.ssl_match_hostname import CertificateError

from wingbeat._arguments import single_secret, text

MAX_RESPONSE_BYTES = 16 * 2**20
_MAX_IDLE_CONNECTIONS = 64
_NETWORK_ERRORS = (OSError, http.client.HTTPException, urllib3.exceptions.HTTPError, CertificateError)


@dataclass(frozen=True)
class Request:
    """A POST if it has a body, and otherwise a GET."""

    route: str
    query: str = ""
    body: bytes | None = None
    idempotency_key: str | None = None


@dataclass(frozen=True)
class Response:
    status: int
    retry_after: float | None
    # None if it has more than MAX_RESPONSE_BYTES.
    body: bytes | None


@dataclass(frozen=True)
class NoResponse:
    """Keeps only the text of an exception, because the frames of its traceback contain the API key."""

    reason: str
    was_sent: bool
    is_timeout: bool
    is_certificate_error: bool

    @classmethod
    def of(cls, error: BaseException, *, was_sent: bool) -> "NoResponse":
        cause = error.__cause__ or error
        # The text of other errors can quote the response, and a proxy's response can quote the request.
        reason = str(cause) if isinstance(cause, OSError | CertificateError) else type(cause).__name__
        is_certificate_error = isinstance(cause, ssl.SSLCertVerificationError | CertificateError)
        return cls(reason, was_sent, isinstance(cause, TimeoutError), is_certificate_error)


class Server:
    """The address of the API, and its key. No error quotes either, because a caller may have swapped them."""

    def __init__(self, url: str, key: str) -> None:
        parts = urllib3.util.Url()
        with contextlib.suppress(ValueError):
            parts = urllib3.util.parse_url(text("url", url))
        if parts.scheme not in ("http", "https") or not parts.host or url.count("://") > 1:
            raise ValueError("url: expected http://HOST or https://HOST, with an optional port and path")
        if parts.auth or parts.query or parts.fragment:
            raise ValueError("url: expected only a host, a port and a path, found a user, a query or a fragment")
        if not single_secret("key", key) or not all("!" <= character <= "~" for character in key):
            raise ValueError("key: expected visible ASCII characters, found none, a space, a line break or another")
        self.is_tls = parts.scheme == "https"
        self.host = parts.host.strip("[]")
        self.port = parts.port or (443 if self.is_tls else 80)
        self.path = (parts.path or "").rstrip("/")
        self.url = parts.url.rstrip("/")
        self.authorization = f"Bearer {key}"


class Pool:
    """The idle connections of one process. Threads may share it."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self._idle: deque[HTTPConnection] = deque()
        self._tls: ssl.SSLContext | None = None
        self._tls_lock = threading.Lock()
        weakref.finalize(self, _close_all, self._idle)

    def exchange(self, request: Request, deadline: float) -> Response | NoResponse:
        """Sends a request once. `deadline` is a time of `time.monotonic`."""
        try:
            _seconds_until(deadline)
            connection = self._take_idle() or _connect(self._new_connection(), deadline)
        except _NETWORK_ERRORS as error:
            return NoResponse.of(error, was_sent=False)
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(connection.close)
            try:
                response = self._exchange_on(connection, request, deadline)
            except _NETWORK_ERRORS as error:
                # If the host has vanished, each idle connection would cost another call its whole timeout.
                self.close()
                return NoResponse.of(error, was_sent=True)
            if response.body is not None and len(self._idle) < _MAX_IDLE_CONNECTIONS:
                cleanup.pop_all()
                self._idle.append(connection)
            return response

    def close(self) -> None:
        _close_all(self._idle)

    def _new_connection(self) -> HTTPConnection:
        if not self.server.is_tls:
            return HTTPConnection(self.server.host, self.server.port)
        # Loading the system's certificates takes far more CPU time than a handshake, so connections share them.
        with self._tls_lock:
            self._tls = self._tls or ssl.create_default_context()
        return HTTPSConnection(self.server.host, self.server.port, ssl_context=self._tls)

    def _take_idle(self) -> HTTPConnection | None:
        with contextlib.suppress(IndexError):
            while not (connection := self._idle.pop()).is_connected:
                connection.close()
            return connection
        return None

    def _exchange_on(self, connection: HTTPConnection, request: Request, deadline: float) -> Response:
        headers = {"Authorization": self.server.authorization, "User-Agent": "wingbeat-python"}
        if request.body is not None:
            headers["Content-Type"] = "application/json"
        if request.idempotency_key:
            headers["Idempotency-Key"] = request.idempotency_key
        method = "GET" if request.body is None else "POST"
        target = f"{self.server.path}/api/{request.route}{request.query}"

        cast(_DeadlineSocket, connection.sock).deadline = deadline
        # A server that refuses a large body responds and closes before it has read all of it.
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            connection.request(method, target, request.body, headers, preload_content=False, decode_content=False)
        with connection.getresponse() as response:
            body = b""
            while len(body) <= MAX_RESPONSE_BYTES and (block := response.read(2**20)):
                body += block
            is_whole = len(body) <= MAX_RESPONSE_BYTES
            return Response(response.status, _retry_after(response), body if is_whole else None)


def _retry_after(response: urllib3.BaseHTTPResponse) -> float | None:
    """Wingbeat sends seconds, but a proxy may send a date (RFC 9110 §10.2.3)."""
    try:
        return urllib3.Retry().get_retry_after(response)
    except (urllib3.exceptions.InvalidHeader, ValueError, OverflowError):
        return None


def _close_all(connections: deque[HTTPConnection]) -> None:
    with contextlib.suppress(IndexError):
        while True:
            connections.pop().close()


def _seconds_until(deadline: float) -> float:
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError("timed out")
    return seconds


def _connect(connection: HTTPConnection, deadline: float) -> HTTPConnection:
    """Connects in another thread, because nothing can interrupt the lookup of a name."""
    connection.timeout = _seconds_until(deadline)
    connected: Future[None] = Future()

    def connect() -> None:
        try:
            connection.connect()
            connected.set_result(None)
        except Exception as error:  # noqa: BLE001 - The caller raises it.
            connected.set_exception(error)

    try:
        threading.Thread(target=connect, name="wingbeat-connect", daemon=True).start()
    except RuntimeError:  # Python 3.12 starts no threads while it exits.
        connect()
    try:
        connected.result(_seconds_until(deadline))
    except BaseException:
        connected.add_done_callback(lambda _: connection.close())
        raise
    connection.sock = _DeadlineSocket(connection.sock)
    return connection


class _DeadlineSocket:
    """What `http.client` needs of a socket. All reads and writes together end by one deadline."""

    def __init__(self, inner: socket.socket) -> None:
        self.deadline = 0.0
        self._inner = inner

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def shorten_timeout(self) -> None:
        self._inner.settimeout(_seconds_until(self.deadline))

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            self.shorten_timeout()
            rest = rest[self._inner.send(rest) :]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(_DeadlineReader(self, self._inner.makefile("rb", buffering=0)))


class _DeadlineReader(io.RawIOBase):
    def __init__(self, owner: _DeadlineSocket, inner: socket.SocketIO) -> None:
        self._owner = owner
        self._inner = inner

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self._owner.shorten_timeout()
        return self._inner.readinto(buffer)

    def close(self) -> None:
        self._inner.close()
        super().close()
