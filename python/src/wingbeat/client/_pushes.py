"""The pushes that have no result yet. A push is sent at most once, because the server may have handled it."""

import asyncio
from dataclasses import dataclass
from typing import Any

from .._error import WingbeatError
from ._connection import Connection
from ._wire import Incoming, Outgoing, new_ref

MAX_UNSENT_BYTES = 16 << 20
"""The limit for the pushes that wait for a join, and for those that wait for the network."""


@dataclass(frozen=True)
class Join:
    """One attempt to join a topic. The server accepts pushes only with the ref of its current join."""

    connection: Connection
    ref: str


@dataclass(frozen=True)
class _Waiting:
    message: Outgoing
    result: asyncio.Future[Any]


@dataclass(frozen=True)
class _Sent:
    join: Join
    result: asyncio.Future[Any]


class Pushes:
    """The pushes of all topics, by their ref and in their order. A reply may arrive after its topic was left."""

    def __init__(self) -> None:
        self._waiting: dict[str, _Waiting] = {}
        self._waiting_bytes = 0
        self._sent: dict[str, _Sent] = {}

    def add(self, message: Outgoing, timeout: float, join: Join | None) -> asyncio.Future[Any]:
        """Sends a push. Without a join, the push waits for `send_waiting`."""
        unsent_bytes = join.connection.unsent_bytes if join else self._waiting_bytes
        if unsent_bytes >= MAX_UNSENT_BYTES:
            return refuse("buffer_full", f"{unsent_bytes} bytes of earlier pushes are not sent yet")
        loop = asyncio.get_running_loop()
        ref = new_ref()
        result: asyncio.Future[Any] = loop.create_future()
        timer = loop.call_later(timeout, self._fail, ref, "timeout", f"the push got no reply within {timeout:g} s")

        def forget(_: object) -> None:
            timer.cancel()
            self._remove(ref)

        result.add_done_callback(forget)
        self._waiting[ref] = _Waiting(message, result)
        self._waiting_bytes += message.size_bytes
        if join:
            self._send(ref, join)
        return result

    def send_waiting(self, topic: str, join: Join) -> None:
        for ref in self._waiting_for(topic):
            self._send(ref, join)

    def fail_waiting(self, topic: str) -> None:
        for ref in self._waiting_for(topic):
            self._fail(ref, "not_joined", f"the client has left {topic!r} before it could send the push")

    def fail_sent(self, join: Join | None = None) -> None:
        """Fails the pushes of a join that has ended, or by default those of all joins."""
        for ref in [ref for ref, push in self._sent.items() if join in (None, push.join)]:
            self._fail(ref, "connection", "the connection or the channel has ended before the reply to the push")

    async def wait_for_replies(self, join: Join) -> None:
        if results := [push.result for push in self._sent.values() if push.join == join]:
            await asyncio.wait(results)

    def handle_reply(self, reply: Incoming) -> None:
        push = self._sent.pop(reply.ref or "", None)
        if push is None or push.result.done():
            return
        if reply.is_ok:
            push.result.set_result(reply.response)
        else:
            text = f"the server has refused the push: {reply.reason!r}"
            push.result.set_exception(WingbeatError(text, code=reply.reason, retry_after=reply.retry_after))

    def _waiting_for(self, topic: str) -> list[str]:
        return [ref for ref, push in self._waiting.items() if push.message.topic == topic]

    def _send(self, ref: str, join: Join) -> None:
        push = self._waiting[ref]
        self._remove(ref)
        if not push.result.cancelled():
            self._sent[ref] = _Sent(join, push.result)
            join.connection.write(push.message, join.ref, ref)

    def _fail(self, ref: str, code: str, text: str) -> None:
        push = self._remove(ref)
        if push and not push.result.done():
            push.result.set_exception(WingbeatError(text, code=code, maybe_done=isinstance(push, _Sent)))

    def _remove(self, ref: str) -> _Waiting | _Sent | None:
        if push := self._waiting.pop(ref, None):
            self._waiting_bytes -= push.message.size_bytes
            return push
        return self._sent.pop(ref, None)


def refuse(code: str, text: str) -> asyncio.Future[Any]:
    """Returns the result of a push that the client does not send."""
    result: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
    result.set_exception(WingbeatError(text, code=code))
    return result
