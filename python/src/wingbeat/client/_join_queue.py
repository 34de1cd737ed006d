"""The order and the rate of a connection's joins.

A server rejects joins above its rate, and closes a connection that gets too many such rejections. So the joins share
one queue, which sends freely until the server objects, and then keeps to its pace. The browser client has the same rule
in `queue.js`.
"""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Callable

# All running joins may be rejected before the first rejection arrives, and by default a server closes the connection
# after 1,000 rejections.
_MAX_RUNNING = 500
# A longer delay may concern only one topic, whose channel obeys it by itself.
_MAX_INTERVAL_SECONDS = 1.0
# After this time without a join, a server with the default rate allows a full burst again.
_RECOVERY_SECONDS = 10


class JoinQueue:
    """Holds at most one join for each topic."""

    def __init__(self) -> None:
        self._first_attempts: OrderedDict[str, Callable[[], None]] = OrderedDict()
        self._retries: OrderedDict[str, Callable[[], None]] = OrderedDict()
        """Retries go last, so that they don't delay a topic that the application has just joined."""
        self._running: dict[str, float] = {}
        """The joins that wait for their replies, with the interval at the time when they were sent."""
        self._surplus: OrderedDict[str, Callable[[], None]] = OrderedDict()
        """The joins that wait until the connection has fewer topics, and how to retry each."""
        self._joined: set[str] = set()
        self._most_joined = 0
        self._interval = 0.0
        """The seconds between two joins, or 0 while the queue sends freely."""
        self._due_at = 0.0
        self._timer: asyncio.Handle | None = None

    def add(self, topic: str, send: Callable[[], None], *, is_retry: bool) -> None:
        """Calls `send` now or later. The join then counts as running until `handle_joined` or `remove`."""
        self.remove(topic)
        if not (self._first_attempts or self._retries):
            now = time.monotonic()
            if now - self._due_at >= _RECOVERY_SECONDS:
                self._interval = 0
            self._due_at = max(self._due_at, now)
        (self._retries if is_retry else self._first_attempts)[topic] = send
        self._send_due()

    def remove(self, topic: str) -> None:
        """Call this when a channel or an attempt to join has ended."""
        for joins in (self._first_attempts, self._retries, self._running, self._surplus):
            joins.pop(topic, None)
        self._joined.discard(topic)
        if self._timer is None and self._can_send():
            self._timer = asyncio.get_running_loop().call_soon(self._send_due)

    def handle_joined(self, topic: str) -> None:
        self.remove(topic)
        self._joined.add(topic)
        self._most_joined = max(self._most_joined, len(self._joined))

    def handle_rate_limit(self, topic: str, retry_after: float) -> None:
        delay = min(retry_after, _MAX_INTERVAL_SECONDS)
        # The delay is only what the join's interval has lacked. The network may have caused a part of that, so add half
        # of it.
        longer = self._running.get(topic, 0) + delay / 2
        self._interval = min(max(self._interval, delay, longer), _MAX_INTERVAL_SECONDS)
        self._due_at = time.monotonic() + delay

    def expects_room(self) -> bool:
        """Whether the server has held more channels before. It then has room as soon as one of those has ended."""
        return len(self._joined) < self._most_joined

    def add_surplus(self, topic: str, retry: Callable[[], None]) -> None:
        self._surplus[topic] = retry

    def is_surplus(self, topic: str) -> bool:
        return topic in self._surplus

    def handle_vacancy(self) -> None:
        """Call this when the server may have room for one more topic."""
        if self._surplus:
            _, retry = self._surplus.popitem(last=False)
            retry()

    def _can_send(self) -> bool:
        return bool(self._first_attempts or self._retries) and len(self._running) < _MAX_RUNNING

    def _send_due(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        while self._can_send():
            now = time.monotonic()
            if now < self._due_at:
                self._timer = asyncio.get_running_loop().call_later(self._due_at - now, self._send_due)
                return
            # A timer that fires late makes up for a second at most.
            self._due_at = max(self._due_at, now - _MAX_INTERVAL_SECONDS) + self._interval
            topic, send = (self._first_attempts or self._retries).popitem(last=False)
            self._running[topic] = self._interval
            send()
