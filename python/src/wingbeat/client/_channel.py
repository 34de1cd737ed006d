"""One topic that the application has joined. The channel rejoins until the application or the server ends it."""

import asyncio
import enum
import logging
from dataclasses import dataclass
from typing import Any

from ._backoff import Backoff
from ._connection import Connection
from ._history import Position
from ._inbox import Inbox, Kind
from ._pushes import Join, Pushes
from ._wire import Incoming, Outgoing, field, new_ref

logger = logging.getLogger("wingbeat.client")


class State(enum.Enum):
    WAITING = enum.auto()
    """Waits for a connection, or for the delay before the next join."""
    JOINING = enum.auto()
    JOINED = enum.auto()
    OVERFLOWED = enum.auto()
    """The queue was full. Drops events, but still sends pushes, because the application may await them."""
    RECOVERING = enum.auto()
    """The queue has space again. New pushes wait, so that the last replies can arrive before the next join."""
    CLOSED = enum.auto()
    """The server has ended the channel for good."""


@dataclass(frozen=True)
class JoinOptions:
    params: dict[str, Any]
    history: bool | None
    last: int


class Channel:
    def __init__(self, topic: str, options: JoinOptions, inbox: Inbox, pushes: Pushes) -> None:
        self.options = options
        self._topic = topic
        self._position = None if options.history is False else Position(options.last, is_explicit=bool(options.history))
        self._inbox = inbox
        self._pushes = pushes
        self._backoff = Backoff()
        self._state = State.WAITING
        self._join: Join | None = None
        self._rejoin: asyncio.Task[None] | None = None

    @property
    def is_closed(self) -> bool:
        return self._state is State.CLOSED

    def join(self, connection: Connection) -> None:
        params = self.options.params
        if self._position:
            params = params | self._position.begin_join()
        self._state = State.JOINING
        self._join = Join(connection, new_ref())
        connection.write(Outgoing(self._topic, "phx_join", params), self._join.ref, self._join.ref)

    def push(self, message: Outgoing, timeout: float) -> asyncio.Future[Any]:
        can_send = self._state in (State.JOINED, State.OVERFLOWED)
        return self._pushes.add(message, timeout, self._join if can_send else None)

    def leave(self) -> None:
        self._send_leave()
        self.reset()
        self._pushes.fail_waiting(self._topic)

    def reset(self) -> None:
        """Forgets the current join and the next one."""
        if self._rejoin:
            self._rejoin.cancel()
        self._state = State.WAITING
        self._join = None
        self._rejoin = None

    def handle_message(self, message: Incoming, frame: str | bytes) -> None:
        join = self._join
        if join is None or message.join_ref not in (None, join.ref):
            return
        if message.event == "phx_reply":
            if message.ref == join.ref:
                self._inbox.offer(Kind.NOTICE, frame)
                self._handle_join_reply(message, join)
        elif message.event in ("phx_error", "phx_close"):
            self._inbox.offer(Kind.NOTICE, frame)
            self._handle_end(message, join)
        elif self._state is State.JOINED:
            self._handle_event(message, frame, join)

    def handle_position(self, at: object) -> None:
        """Handles a position up to which the server has sent everything. A dropped event may lie before it."""
        if self._position and self._state is State.JOINED:
            self._position.move_to(at)

    def _handle_join_reply(self, reply: Incoming, join: Join) -> None:
        if reply.is_ok:
            self._state = State.JOINED
            if self._position:
                self._position.accepted_joins += 1
            self._backoff.handle_success()
            self._pushes.send_waiting(self._topic, join)
        else:
            logger.warning("the server has refused the join of %r: %r", self._topic, reply.reason)
            self._join_later(join.connection, reply.retry_after)

    def _handle_end(self, message: Incoming, join: Join) -> None:
        self._pushes.fail_sent(join)
        if message.event == "phx_error":
            logger.warning("the channel of %r has failed: %r", self._topic, field(message.payload, "reason"))
            self._join_later(join.connection)
        else:
            logger.warning("the server has closed the channel of %r, so the client does not rejoin", self._topic)
            self.reset()
            self._state = State.CLOSED

    def _handle_event(self, message: Incoming, frame: str | bytes, join: Join) -> None:
        if message.event == "phx_history":
            self._handle_history(message, frame)
        elif self._position and self._position.is_sent and message.ref and not self._position.is_following:
            pass  # The server sends this broadcast again after the starting position.
        elif self._inbox.offer(Kind.EVENT, frame):
            self.handle_position(message.ref)
        else:
            logger.warning("the queue is full, so the client drops the events of %r until it has space", self._topic)
            notice = Outgoing(self._topic, "phx_error", {"reason": "overflow"})
            self._inbox.offer(Kind.NOTICE, notice.encode(None, None))
            self._state = State.OVERFLOWED
            self._rejoin = asyncio.create_task(self._recover(join))

    def _handle_history(self, message: Incoming, frame: str | bytes) -> None:
        if self._position is None:
            return
        self._position.handle_history(message.payload)
        state = field(message.payload, "state")
        if state and self._position.is_explicit:
            self._inbox.offer(Kind.NOTICE, frame)
        elif self._position.is_gap(state):
            logger.warning(
                "the client may have missed messages of %r that the server cannot replay; "
                "join with history=True to handle such a gap",
                self._topic,
            )

    async def _recover(self, join: Join) -> None:
        await self._inbox.wait_until_half_free()
        self._state = State.RECOVERING
        await self._pushes.wait_for_replies(join)
        # A refused join would not replace the old one, which would then stay on the server.
        self._send_leave()
        self.join(join.connection)

    def _join_later(self, connection: Connection, retry_after: float | None = None) -> None:
        async def join_after(seconds: float) -> None:
            await asyncio.sleep(seconds)
            self.join(connection)

        self.reset()
        self._rejoin = asyncio.create_task(join_after(self._backoff.take_delay(retry_after)))

    def _send_leave(self) -> None:
        if self._join:
            self._join.connection.write(Outgoing(self._topic, "phx_leave", {}), self._join.ref, new_ref())
