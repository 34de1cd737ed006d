"""One WebSocket: opens it, writes to it, and notices when it is dead."""

import asyncio
import base64
import contextlib
import logging
import re
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import Any, Self, cast
from urllib.parse import urlsplit

from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import broadcast
from websockets.exceptions import (
    ConnectionClosed,
    InvalidProxy,
    InvalidStatus,
    InvalidURI,
)
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from ._wire import SOCKET_TOPIC, Outgoing, new_ref

HEARTBEAT_SECONDS = 30
"""The time between heartbeats, and the time in which the server must show a sign of life after one."""

_CLOSE_SECONDS = 5
_CATCH_UP_SECONDS = 0.05
_MAX_MESSAGE_BYTES = 64 << 20

_HEARTBEAT = Outgoing(SOCKET_TOPIC, "heartbeat", {})

logger = logging.getLogger("wingbeat.client")


class Address:
    """The URL of a socket, and its proxy. Its text has no password and no query, because they may be secret."""

    def __init__(self, url: str, proxy: str | None = None) -> None:
        parts = None
        # The library's error quotes the URL.
        with contextlib.suppress(InvalidURI, ValueError):
            parse_uri(url)
            parts = urlsplit(url)
        # The parsers read `ws://http://HOST` as the host `http` with an empty port.
        if parts is None or parts.netloc.endswith(":"):
            raise ValueError("expected a URL such as ws://HOST:PORT/socket or wss://HOST/socket")
        self.proxy = proxy
        path = parts.path.rstrip("/").removesuffix("/websocket")
        parameters = [pair for pair in parts.query.split("&") if pair and not pair.startswith("vsn=")]
        self.query = "&".join([*parameters, "vsn=2.0.0"])
        self.url = parts._replace(path=f"{path}/websocket", query=f"{self.query}&phx_history=1").geturl()
        self._public = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{path}"

    def __str__(self) -> str:
        return self._public


@dataclass(frozen=True)
class Failure:
    """Why a connection has ended or could not be opened."""

    description: str
    retry_after: float | None = None

    @classmethod
    def of_error(cls, error: Exception) -> Self:
        if isinstance(error, InvalidStatus):
            seconds = ",".join(error.response.headers.get_all("Retry-After"))
            retry_after = float(seconds) if seconds.isdecimal() else None
            return cls(f"the server returned HTTP {error.response.status_code}", retry_after)
        if isinstance(error, InvalidProxy):
            # The library's error quotes the proxy's password.
            return cls(f"the proxy's URL is invalid: {error.msg}")
        return cls(f"{type(error).__name__}: {error}")

    @classmethod
    def of_close(cls, code: int, reason: str) -> Self:
        delay = re.match(r"retry_after_ms=(\d+);", reason)
        return cls(f"it was closed with {code} {reason!r}", int(delay[1]) / 1000 if delay else None)


class Connection(ClientConnection):
    """A WebSocket that writes without waiting, so messages leave in the order of the calls."""

    _received_bytes = 0
    _has_timed_out = False
    _is_behind: Callable[[], bool] | None = None

    @classmethod
    async def open(cls, address: Address, token: str | None, is_behind: Callable[[], bool]) -> Self:
        """`is_behind` tells whether many messages are waiting for the application."""
        connection = await _ConnectWithoutRedirects(
            address.url,
            create_connection=cls,
            proxy=address.proxy,
            subprotocols=None if token is None else _subprotocols(token),
            logger=_LoggerWithoutDebug(logger),
            # Pings would time out behind a large message on a slow link. `send_heartbeats` replaces them.
            ping_interval=None,
            max_size=_MAX_MESSAGE_BYTES,
            # The reader takes each frame at once. A limit would only stall the closing handshake.
            max_queue=None,
            # Without compression, one read from the network cannot expand into a huge backlog.
            compression=None,
        )
        opened = cast(Self, connection)
        opened._is_behind = is_behind
        return opened

    @property
    def unsent_bytes(self) -> int:
        return self.transport.get_write_buffer_size()

    def write(self, message: Outgoing, join_ref: str | None, ref: str) -> None:
        # `broadcast` is the library's only way to send from a plain function. It skips a closed connection.
        broadcast([self], message.encode(join_ref, ref))

    async def frames(self) -> AsyncIterator[str | bytes]:
        """Yields frames until the connection has ended."""
        with contextlib.suppress(ConnectionClosed):
            while True:
                yield await self.recv()

    async def send_heartbeats(self) -> None:
        """Keeps the connection open, and aborts it if the server has neither sent nor read anything in a period."""
        await asyncio.sleep(HEARTBEAT_SECONDS)
        while True:
            received_bytes = self._received_bytes
            unsent_bytes = self.unsent_bytes
            self.write(_HEARTBEAT, None, new_ref())
            await asyncio.sleep(HEARTBEAT_SECONDS)
            if self._received_bytes == received_bytes and self.unsent_bytes >= unsent_bytes:
                self._has_timed_out = True
                self.transport.abort()
                return

    def data_received(self, data: bytes) -> None:
        # A part of a message is a sign of life, too.
        self._received_bytes += len(data)
        super().data_received(data)
        # One read can bring a thousand messages, while a loop that awaits takes only one in the same turn. The pause is
        # short, because replies and renewals must still get through if the application is really too slow.
        if self._is_behind and self._is_behind() and self.transport.is_reading():
            self.transport.pause_reading()
            self.loop.call_later(_CATCH_UP_SECONDS, self._resume_reading)

    def _resume_reading(self) -> None:
        if not self.transport.is_closing():
            self.transport.resume_reading()

    def end(self) -> tuple[int, str]:
        """Returns the close code and the reason of a connection that has ended."""
        if close := self.protocol.close_rcvd or self.protocol.close_sent:
            return int(close.code), close.reason
        return 1006, "heartbeat timeout" if self._has_timed_out else ""

    async def shut_down(self) -> None:
        """Closes the connection. The library's own timeout does not cover output that the server never reads."""
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_CLOSE_SECONDS):
                    await self.close()
        finally:
            self.transport.abort()


def _subprotocols(token: str) -> list[Subprotocol]:
    """Keeps the token out of the URL, which proxies log. The last one asks for the reason of a refusal."""
    encoded = base64.urlsafe_b64encode(token.encode()).decode().rstrip("=")
    return [Subprotocol(name) for name in ("phoenix", f"base64url.bearer.phx.{encoded}", "wingbeat.refusal")]


class _ConnectWithoutRedirects(connect):
    """A redirect would give the token to another server."""

    def process_redirect(self, exc: Exception) -> Exception:
        return exc


class _LoggerWithoutDebug(logging.LoggerAdapter[Any]):
    """The library's debug lines show the handshake and the frames, which contain tokens."""

    def isEnabledFor(self, level: int) -> bool:
        return level > logging.DEBUG and super().isEnabledFor(level)
