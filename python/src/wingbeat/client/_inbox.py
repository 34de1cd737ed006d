"""The queue between the connection and the application."""

import asyncio
import enum
import sys
from collections import Counter, deque

from .._clock import now

MAX_BYTES = 16 << 20

# How long the application's loop may take frames before other tasks get a turn.
_TURN_SECONDS = 0.01


class Kind(enum.IntEnum):
    """Each kind has `MAX_BYTES` of its own, so events cannot displace the notice that reports their loss."""

    EVENT = enum.auto()
    NOTICE = enum.auto()


class Inbox:
    """Holds frames in their order. They stay unparsed, because parsed JSON can take many times more memory."""

    def __init__(self) -> None:
        self._frames: deque[tuple[Kind, int, str | bytes]] = deque()
        self._bytes: Counter[Kind] = Counter()
        self._is_closed = False
        self._turn_ends_at = 0.0
        self._has_changed = asyncio.Event()

    def offer(self, kind: Kind, frame: str | bytes) -> bool:
        """Adds a frame, unless the queue is full. The last frame may exceed the limit, so any size can pass."""
        if self._bytes[kind] >= MAX_BYTES:
            return False
        size_bytes = sys.getsizeof(frame)
        self._frames.append((kind, size_bytes, frame))
        self._bytes[kind] += size_bytes
        self._has_changed.set()
        return True

    async def take(self) -> str | bytes | None:
        """Waits for the next frame. Returns None if the queue is closed and empty."""
        # A loop whose body never awaits would otherwise stop heartbeats and renewals until the queue is empty.
        # A channel also gets a turn to start its rejoin before the application reacts to an overflow.
        if now() >= self._turn_ends_at or (self._frames and self._frames[0][0] is Kind.NOTICE):
            await asyncio.sleep(0)
            self._turn_ends_at = now() + _TURN_SECONDS
        while not self._frames:
            if self._is_closed:
                return None
            await self._wait_for_change()
        kind, size_bytes, frame = self._frames.popleft()
        self._bytes[kind] -= size_bytes
        self._has_changed.set()
        return frame

    def is_over_half_full(self) -> bool:
        return self._bytes[Kind.EVENT] > MAX_BYTES // 2

    async def wait_until_half_free(self) -> None:
        while self.is_over_half_full():
            await self._wait_for_change()

    def close(self) -> None:
        self._is_closed = True
        self._has_changed.set()

    async def _wait_for_change(self) -> None:
        self._has_changed.clear()
        await self._has_changed.wait()
