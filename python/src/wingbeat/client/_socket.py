"""The client's public face, and the task that keeps it connected."""

import asyncio
import copy
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from .._arguments import text
from .._secret import hides_arguments
from ._backoff import Backoff
from ._channel import Channel, JoinOptions
from ._connection import Address, Connection, Failure
from ._inbox import Inbox, Kind
from ._pushes import Pushes, refuse
from ._token import Renewal, TokenFunction, fetch_token
from ._wire import SOCKET_TOPIC, Incoming, Outgoing, decode, field

logger = logging.getLogger("wingbeat.client")


@dataclass(frozen=True, slots=True)
class Message:
    """An event of a topic. The payload is parsed JSON, or `bytes` if the frame was binary."""

    topic: str
    event: str
    payload: Any


class Socket:
    """A connection to a Wingbeat server, which reconnects, rejoins and renews its token automatically.

        async with Socket("ws://127.0.0.1:4000/socket", token=new_token) as socket:
            socket.join("chat:1")
            async for message in socket:
                print(message.topic, message.event, message.payload)

    `token` is a function, sync or async, that returns a token. The socket calls it for each connection and renewal.

    Like `Api`, the socket ignores proxy variables such as `HTTPS_PROXY`. To use a proxy, pass its URL as `proxy`.

    The socket reads in the background and queues up to 16 MiB, so the loop's body may await slow work. Besides the
    application's events, the loop gets the replies to joins (`phx_reply`), `phx_error` and `phx_close`.
    A lost connection is `phx_close` on the topic `phoenix`.

    Use a socket in one `async with` block, and only from the thread of its event loop.
    """

    @hides_arguments
    def __init__(self, url: str, *, token: TokenFunction | None = None, proxy: str | None = None) -> None:
        if token is not None and not callable(token):
            raise TypeError(f"expected a function that returns a token, got {type(token).__name__}")
        self._address = Address(text("url", url), None if proxy is None else text("proxy", proxy))
        self._token = token
        self._inbox = Inbox()
        self._pushes = Pushes()
        self._channels: dict[str, Channel] = {}
        self._connection: Connection | None = None
        self._task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        """Starts to connect, and does not wait for the server."""
        if self._task:
            raise RuntimeError("a Socket can be entered only once; create a new one")
        self._task = asyncio.create_task(self._stay_connected(), name=f"wingbeat {self._address}")
        self._task.add_done_callback(self._handle_stop)
        return self

    async def __aexit__(self, *_: object) -> None:
        """Closes the connection. Pushes that have no reply yet fail."""
        assert self._task
        self._task.cancel()
        await asyncio.wait([self._task])
        if not self._task.cancelled():
            self._task.result()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        if not self._task:
            raise RuntimeError("the Socket is not open; use it in `async with`")
        frame = await self._inbox.take()
        if frame is None:
            raise StopAsyncIteration
        message = decode(frame)
        return Message(message.topic, message.event, message.payload)

    def join(
        self, topic: str, params: Mapping[str, Any] | None = None, *, history: bool | None = None, last: int = 0
    ) -> None:
        """Joins a topic, and retries until the server accepts. Each reply arrives as a `phx_reply` message.

        If the topic has a history, each rejoin gets the broadcasts that were missed, and a gap is logged. With
        `history=True`, the loop gets `phx_history` messages instead, which report gaps. `history=False` turns catching
        up off. `last` implies `history=True`, and asks for that many recent broadcasts at the first join and after a
        gap. A repeated call with the same arguments does nothing.
        """
        if self._task and self._task.done():
            raise RuntimeError("the Socket is closed; create a new one")
        options = _check_join(topic, {} if params is None else params, history, last)
        if channel := self._channels.get(topic):
            if channel.options != options:
                raise ValueError(f"{topic!r} is already joined with other arguments; leave it first")
            return
        self._channels[topic] = Channel(topic, options, self._inbox, self._pushes)
        if self._connection:
            self._channels[topic].join(self._connection)

    def leave(self, topic: str) -> None:
        """Leaves a topic, if it is joined. Its queued messages still arrive. Pushes that wait for the join fail."""
        if channel := self._channels.pop(topic, None):
            channel.leave()

    def push(self, topic: str, event: str, payload: object = None, *, timeout: float = 10) -> asyncio.Future[Any]:
        """Sends an event with a JSON or `bytes` payload. Await the result to get the response in the server's reply.

        Pushes to a topic are sent in the order of the calls, wait for the join, and are never repeated. `timeout`, in
        seconds, includes that wait. A push that is cancelled or times out while it waits is not sent.

        The result raises `WingbeatError`. Its `code` is the server's reason, or `timeout`, `connection`, `not_joined`
        or `buffer_full`. If `maybe_done` is true, the server may have handled the push.
        """
        if event in ("phx_join", "phx_leave"):
            raise ValueError(f"{event} is reserved; call join or leave instead")
        if not timeout > 0:
            raise ValueError(f"expected a timeout above 0 seconds, got {timeout}")
        message = Outgoing(topic, event, {} if payload is None else payload)
        if channel := self._channels.get(topic):
            return channel.push(message, timeout)
        return refuse("not_joined", f"cannot push to {topic!r}: it was never joined, or has been left or closed")

    async def _stay_connected(self) -> None:
        backoff = Backoff()
        while True:
            token = await fetch_token(self._token) if self._token else None
            try:
                connection = await Connection.open(self._address, token, self._inbox.is_over_half_full)
            except Exception as error:  # noqa: BLE001 - DNS, TLS, proxies and HTTP have no common type of error
                failure = Failure.of_error(error)
            else:
                logger.info("connected to %s", self._address)
                backoff.handle_success()
                await self._use(connection)
                code, reason = connection.end()
                notice = Outgoing(SOCKET_TOPIC, "phx_close", {"code": code, "reason": reason})
                self._inbox.offer(Kind.NOTICE, notice.encode(None, None))
                failure = Failure.of_close(code, reason)
            delay = backoff.take_delay(failure.retry_after)
            logger.warning("no connection to %s: %s; retrying in %.1f s", self._address, failure.description, delay)
            await asyncio.sleep(delay)

    async def _use(self, connection: Connection) -> None:
        """Joins the topics, and reads until the connection ends."""
        renewal = Renewal(connection, self._address)
        self._connection = connection
        try:
            for channel in self._channels.values():
                channel.join(connection)
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(connection.send_heartbeats())]
                if self._token:
                    tasks.append(group.create_task(renewal.run(self._token)))
                async for frame in connection.frames():
                    self._handle_frame(frame, renewal)
                for task in tasks:
                    task.cancel()
        finally:
            self._connection = None
            self._pushes.fail_sent()
            for channel in self._channels.values():
                channel.reset()
            await connection.shut_down()

    def _handle_frame(self, frame: str | bytes, renewal: Renewal) -> None:
        try:
            message = decode(frame)
        except ValueError as error:
            # Reconnecting would not help: a history would send the same message again.
            logger.warning("ignoring a malformed message from the server: %s", error)
            return
        if _needs_new_token(message):
            renewal.request()
        if message.event == "phx_reply":
            renewal.handle_reply(message)
            self._pushes.handle_reply(message)
        if message.topic == SOCKET_TOPIC:
            # The reply to a heartbeat has one position for all topics.
            for each in self._channels.values():
                each.handle_position(field(message.response, "at"))
        elif channel := self._channels.get(message.topic):
            channel.handle_message(message, frame)
            if channel.is_closed:
                self.leave(message.topic)

    def _handle_stop(self, _: object) -> None:
        for topic in list(self._channels):
            self.leave(topic)
        self._inbox.close()


def _check_join(topic: str, params: Mapping[str, Any], history: bool | None, last: int) -> JoinOptions:
    """Raises now for arguments that would otherwise fail each join in the background."""
    if topic == SOCKET_TOPIC:
        raise ValueError(f"the topic {SOCKET_TOPIC!r} is reserved for the connection itself")
    if not isinstance(params, Mapping):
        raise TypeError(f"expected a dict as the params, got {type(params).__name__}")
    if type(last) is not int or not 0 <= last < 2**32:
        raise ValueError(f"expected a number of messages as `last`, got {last!r}")
    if last and history is False:
        raise ValueError("`last` cannot be used with `history=False`")
    Outgoing(topic, "phx_join", dict(params))
    return JoinOptions(copy.deepcopy(dict(params)), True if last else history, last)


def _needs_new_token(message: Incoming) -> bool:
    """Whether the token expires or is revoked, or a join was refused that a newer token might allow."""
    if message.topic == SOCKET_TOPIC:
        is_revoked = message.event == "phx_channel_expiring" and field(message.payload, "expires_in_ms") == 0
        return is_revoked or message.event == "phx_expiring"
    is_refusal = message.event == "phx_reply" and not message.is_ok
    return is_refusal and field(message.response, "right") == "join"
