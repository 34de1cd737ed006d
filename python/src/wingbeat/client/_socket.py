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
from ._channel import Channel, JoinOptions, Session
from ._connection import Address, Connection, Failure
from ._inbox import Inbox, Kind
from ._join_queue import JoinQueue
from ._pushes import Pushes, refuse
from ._token import Renewal, TokenFunction, fetch_token
from ._wire import SOCKET_TOPIC, Incoming, Outgoing, decode, field

logger = logging.getLogger("wingbeat.client")


@dataclass(frozen=True, slots=True)
class Message:
    """An event received on a topic. The payload is parsed JSON, or `bytes` for a binary message."""

    topic: str
    event: str
    payload: Any


class Socket:
    """A connection to a Wingbeat server, which reconnects, rejoins and renews its token automatically.

        async with Socket("ws://127.0.0.1:4000/socket", token=new_token) as socket:
            socket.join("chat:1")
            async for message in socket:
                print(message.topic, message.event, message.payload)

    The socket connects in the background and never gives up. It logs each failure to the `wingbeat.client` logger and
    retries with backoff. Use a socket in only one `async with` block, and only from its event loop's thread.

    Messages from all topics go into one ordered queue, which you read with `async for`. In addition to your
    application's events, the loop receives join replies (`phx_reply`), `phx_error` and `phx_close`. A lost connection
    appears as a `phx_close` on the `phoenix` topic.

    **Slow work.** The socket keeps reading in the background, so the loop's body can await for as long as it needs to.
    The queue holds 16 MiB. If a message arrives and there's no room for it, the socket starts dropping that topic's
    messages and queues a `phx_error` with the reason `overflow`. The connection stays open, and pushes still work.

    The socket rejoins the topic once the queue is half empty and all pushes to that topic have received replies. If the
    topic has history, you then receive the dropped broadcasts, or a gap if they are no longer in the history. Any other
    dropped messages are lost.

    A busy topic can fill the queue and cause a quiet topic's messages to be delayed or dropped, so use a separate
    `Socket` for any time-sensitive topic.

    Args:
        url: The socket's full URL, such as `ws://127.0.0.1:4000/socket`.
        token: A sync or async function that returns a token. The socket calls it for each connection and renewal. A
            sync function runs in a thread, so it can safely block. If a call raises an exception or takes longer than
            10 seconds, the socket logs the failure and retries. For public topics, omit this argument.
        proxy: The URL of a proxy, such as `http://proxy:3128`. Like `Api`, the socket ignores `HTTPS_PROXY` and similar
            environment variables.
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
        self._session: Session | None = None
        self._task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        """Start connecting, without waiting for the server."""
        if self._task:
            raise RuntimeError("a Socket can be entered only once; create a new one")
        self._task = asyncio.create_task(self._stay_connected(), name=f"wingbeat {self._address}")
        self._task.add_done_callback(self._handle_stop)
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close the connection. Pushes that haven't received a reply fail."""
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
        """Join a topic, and keep retrying until the server accepts the join.

        This method returns immediately. Each reply arrives as a `phx_reply` message. Calling the method again with the
        same arguments does nothing.

        If the connection has as many topics as the server allows, the join waits until you leave another topic.

        Args:
            topic: The topic's name.
            params: The join payload.
            history: By default, if the topic has history, each rejoin delivers the missed broadcasts, and a gap is
                logged as a warning. With `True`, the loop receives `phx_history` messages instead, so you can handle
                gaps yourself. With `False`, missed broadcasts are skipped.
            last: How many recent broadcasts to receive on the first join, and on a rejoin that reports a gap. This
                implies `history=True`.
        """
        if self._task and self._task.done():
            raise RuntimeError("the Socket is closed; create a new one")
        options = _check_join(topic, {} if params is None else params, history, last)
        if channel := self._channels.get(topic):
            if channel.options != options:
                raise ValueError(f"{topic!r} is already joined with other arguments; leave it first")
            return
        self._channels[topic] = Channel(topic, options, self._inbox, self._pushes)
        if self._session:
            self._channels[topic].join(self._session)

    def leave(self, topic: str) -> None:
        """Leave a topic, if it's joined.

        Messages that are already in the queue still arrive. Pushes that are waiting for the join fail.
        """
        if channel := self._channels.pop(topic, None):
            channel.leave()

    def push(self, topic: str, event: str, payload: object = None, *, timeout: float = 10) -> asyncio.Future[Any]:
        """Send an event, and return a future for the `response` field of the server's reply.

        The payload is JSON, and a Rust server also accepts `bytes`. Pushes to a topic are held until it's joined, are
        sent in the order of your calls, and are never retried. `timeout` is in seconds and includes the wait for the
        join. A push that is canceled or times out during that wait isn't sent.

        The result is a future rather than a coroutine, so the push is sent even if you don't await it. This also means
        you can't pass the result to `asyncio.create_task`.

        If the push fails, the future raises `WingbeatError`. Its `maybe_done` attribute tells you whether the server
        may have handled the push, and its `code` is one of the following:

        - The server's reason, such as `rate_limited`: The server rejected the push. `retry_after`, if set, is the
          number of seconds to wait. `maybe_done` is false.
        - `timeout`: No reply arrived in time. `maybe_done` is true if the push was sent.
        - `connection`: The connection or channel closed before the reply arrived. `maybe_done` is true.
        - `not_joined`: The topic was never joined, or has been left or closed. `maybe_done` is false.
        - `buffer_full`: 16 MiB of earlier pushes are still waiting for a join or for the network. `maybe_done` is
          false.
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
        self._session = Session(connection, JoinQueue(), renewal if self._token else None)
        try:
            for channel in self._channels.values():
                channel.join(self._session)
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(connection.send_heartbeats())]
                if self._token:
                    tasks.append(group.create_task(renewal.run(self._token)))
                async for frame in connection.frames():
                    self._handle_frame(frame, renewal)
                for task in tasks:
                    task.cancel()
        finally:
            self._session = None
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
