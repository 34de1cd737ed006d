"""Tools for the tests of the client."""

import asyncio
import contextlib
from urllib.parse import urlsplit

import pytest

from wingbeat import AsyncApi, WingbeatError, sign_token
from wingbeat.client import Socket


def socket_of(server, user="bot", **options):
    return Socket(server.socket_url, token=lambda: sign_token(server.secret, user, **options))


def api_of(server):
    return AsyncApi(server.url, server.key, timeout=60)


async def read_until(socket, event):
    """Returns the next messages, up to and including one with this event."""
    messages = []
    async for message in socket:
        messages.append(message)
        if message.event == event:
            return messages
    raise AssertionError(f"expected {event}, but the socket has ended after {messages}")


async def next_of(socket, event):
    """Skips to the next message with this event, and returns its payload."""
    return (await read_until(socket, event))[-1].payload


async def join(socket, topic, **options):
    socket.join(topic, **options)
    assert (await next_of(socket, "phx_reply"))["status"] == "ok"


async def failure_of(push):
    """Returns the code of a push that fails, and whether the server may have handled it."""
    with pytest.raises(WingbeatError) as raised:
        await push
    return raised.value.code, raised.value.maybe_done


async def until_logged(caplog, text, count=1):
    while sum(text in message for message in caplog.messages) < count:
        await asyncio.sleep(0.01)


class Link:
    """A proxy in front of a socket. While `is_passing` is clear, it holds back all bytes."""

    def __init__(self, url):
        self._target = urlsplit(url)
        self._writers = []
        self.is_passing = asyncio.Event()
        self.is_passing.set()

    async def __aenter__(self):
        self._server = await asyncio.start_server(self._forward, "127.0.0.1", 0)
        self.url = f"ws://127.0.0.1:{self._server.sockets[0].getsockname()[1]}{self._target.path}"
        return self

    async def __aexit__(self, *_):
        self._server.close()
        self.cut()
        self.is_passing.set()

    def cut(self):
        while self._writers:
            self._writers.pop().transport.abort()

    async def _forward(self, reader, writer):
        with contextlib.suppress(asyncio.CancelledError):
            server_reader, server_writer = await asyncio.open_connection(self._target.hostname, self._target.port)
            self._writers += [writer, server_writer]
            await asyncio.gather(self._copy(reader, server_writer), self._copy(server_reader, writer))

    async def _copy(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while chunk := await reader.read(1 << 16):
                await self.is_passing.wait()
                writer.write(chunk)
                await writer.drain()
