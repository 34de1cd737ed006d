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
from ._join_queue import JoinQueue
from ._pushes import Join, Pushes
from ._revocation import Revocation
from ._token import Renewal
from ._wire import TOO_MANY_CHANNELS, Incoming, Outgoing, field, new_ref

logger = logging.getLogger("wingbeat.client")


class State(enum.Enum):
    WAITING = enum.auto()
    """Waits for a connection, a delay, a fresh token, or its turn to join."""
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


@dataclass(frozen=True)
class Session:
    """What the channels of one connection share. A guest has no token, and so no renewal."""

    connection: Connection
    joins: JoinQueue
    renewal: Renewal | None


class Channel:
    def __init__(self, topic: str, options: JoinOptions, inbox: Inbox, pushes: Pushes) -> None:
        self.options = options
        self._topic = topic
        self._position = None if options.history is False else Position(options.last, is_explicit=bool(options.history))
        self._inbox = inbox
        self._pushes = pushes
        self._backoff = Backoff()
        self._state = State.WAITING
        self._session: Session | None = None
        self._join: Join | None = None
        self._is_refused = False
        self._revocation: Revocation | None = None
        self._rejoin: asyncio.Task[None] | None = None

    @property
    def is_closed(self) -> bool:
        return self._state is State.CLOSED

    def join(self, session: Session) -> None:
        self._session = session
        if self._revocation:
            self._rejoin = asyncio.create_task(self._join_with_fresh_token(session, self._revocation))
        else:
            self._enqueue(session)

    def push(self, message: Outgoing, timeout: float) -> asyncio.Future[Any]:
        can_send = self._state in (State.JOINED, State.OVERFLOWED)
        return self._pushes.add(message, timeout, self._join if can_send else None)

    def leave(self) -> None:
        self._send_leave()
        if self._session and not self._session.joins.is_surplus(self._topic):
            self._session.joins.handle_vacancy()
        self.reset()
        self._pushes.fail_waiting(self._topic)

    def reset(self) -> None:
        """Forgets the connection, the current join and the next one."""
        if self._rejoin:
            self._rejoin.cancel()
        if self._session:
            self._session.joins.remove(self._topic)
        self._session = None
        self._state = State.WAITING
        self._join = None
        self._rejoin = None

    def handle_message(self, message: Incoming, frame: str | bytes) -> None:
        join = self._join
        session = self._session
        if join is None or session is None or message.join_ref not in (None, join.ref):
            return
        if message.event == "phx_reply":
            if message.ref == join.ref:
                self._inbox.offer(Kind.NOTICE, frame)
                self._handle_join_reply(message, join, session)
        elif message.event in ("phx_error", "phx_close"):
            self._handle_end(message, frame, join, session)
        elif self._state is State.JOINED:
            self._handle_event(message, frame, join, session)

    def handle_position(self, at: object) -> None:
        """Handles a position up to which the server has sent everything. A dropped event may lie before it."""
        if self._position and self._state is State.JOINED:
            self._position.move_to(at)

    def _enqueue(self, session: Session) -> None:
        session.joins.add(self._topic, lambda: self._send_join(session.connection), is_retry=self._is_refused)

    def _send_join(self, connection: Connection) -> None:
        params = self.options.params
        if self._position:
            params = params | self._position.begin_join()
        self._state = State.JOINING
        self._join = Join(connection, new_ref())
        connection.write(Outgoing(self._topic, "phx_join", params), self._join.ref, self._join.ref)

    def _handle_join_reply(self, reply: Incoming, join: Join, session: Session) -> None:
        self._is_refused = not reply.is_ok
        if reply.is_ok:
            self._state = State.JOINED
            self._revocation = None
            session.joins.handle_joined(self._topic)
            if self._position:
                self._position.accepted_joins += 1
            self._backoff.handle_success()
            self._pushes.send_waiting(self._topic, join)
            return
        logger.warning("the server has refused the join of %r: %r", self._topic, reply.reason)
        if self._revocation and not self._revocation.handle_refusal(reply):
            self._notify("phx_close", "revoked")
            self._close()
        else:
            self._retry_refused(reply, session)

    def _retry_refused(self, reply: Incoming, session: Session) -> None:
        joins = session.joins
        if reply.reason == "revoked":
            # The close that follows is for this join, which the channel is about to forget.
            self._revocation = Revocation()
        elif reply.reason == "rate_limited":
            if reply.retry_after:
                joins.handle_rate_limit(self._topic, reply.retry_after)
        elif reply.reason != TOO_MANY_CHANNELS:
            # This join may have held the place that another one was denied.
            joins.handle_vacancy()
        elif not joins.expects_room():
            self._restart(session)
            joins.add_surplus(self._topic, lambda: self._join_later(session))
            return
        self._join_later(session, reply.retry_after)

    def _handle_end(self, message: Incoming, frame: str | bytes, join: Join, session: Session) -> None:
        self._pushes.fail_sent(join)
        reason = field(message.payload, "reason")
        if message.event == "phx_error":
            logger.warning("the channel of %r has failed: %r", self._topic, reason)
            self._inbox.offer(Kind.NOTICE, frame)
            self._join_later(session)
        elif reason == "revoked":
            logger.warning("the server has revoked the token for %r, so the client tries a fresh one", self._topic)
            # For the application, `phx_close` is final.
            self._notify("phx_error", "revoked")
            self._revocation = Revocation()
            self._restart(session)
            self.join(session)
        else:
            self._inbox.offer(Kind.NOTICE, frame)
            self._close()

    def _close(self) -> None:
        logger.warning("the server has closed the channel of %r, so the client does not rejoin", self._topic)
        self._join = None
        self._state = State.CLOSED

    def _notify(self, event: str, reason: str) -> None:
        self._inbox.offer(Kind.NOTICE, Outgoing(self._topic, event, {"reason": reason}).encode(None, None))

    def _handle_event(self, message: Incoming, frame: str | bytes, join: Join, session: Session) -> None:
        if message.event == "phx_history":
            self._handle_history(message, frame)
        elif self._position and self._position.is_sent and message.ref and not self._position.is_following:
            pass  # The server sends this broadcast again after the starting position.
        elif self._inbox.offer(Kind.EVENT, frame):
            self.handle_position(message.ref)
        else:
            logger.warning("the queue is full, so the client drops the events of %r until it has space", self._topic)
            self._notify("phx_error", "overflow")
            self._state = State.OVERFLOWED
            self._rejoin = asyncio.create_task(self._recover(join, session))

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

    async def _recover(self, join: Join, session: Session) -> None:
        await self._inbox.wait_until_half_free()
        self._state = State.RECOVERING
        await self._pushes.wait_for_replies(join)
        # A refused join would not replace the old one, which would then stay on the server.
        self._send_leave()
        self._join = None
        self._enqueue(session)

    async def _join_with_fresh_token(self, session: Session, revocation: Revocation) -> None:
        await revocation.wait_for_token(session.renewal)
        self._enqueue(session)

    def _join_later(self, session: Session, retry_after: float | None = None) -> None:
        async def join_after(seconds: float) -> None:
            await asyncio.sleep(seconds)
            self.join(session)

        self._restart(session)
        self._rejoin = asyncio.create_task(join_after(self._backoff.take_delay(retry_after)))

    def _restart(self, session: Session) -> None:
        """Forgets the current join, and stays with the connection."""
        self.reset()
        self._session = session

    def _send_leave(self) -> None:
        if self._join:
            self._join.connection.write(Outgoing(self._topic, "phx_leave", {}), self._join.ref, new_ref())
