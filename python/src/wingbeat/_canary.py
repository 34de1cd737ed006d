"""Tells whether an event loop is ending, which it shows only by canceling all of its tasks."""

import asyncio
import contextvars
import weakref

# By the ID of the loop. A table of loops would keep abandoned ones alive.
_canaries: "weakref.WeakValueDictionary[int, Canary]" = weakref.WeakValueDictionary()


class Canary:
    """A task that only the end of the loop cancels, as long as it has users.

    All answers on a loop share it, because each task adds a dozen objects to every full garbage collection.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._task = loop.create_task(asyncio.Event().wait(), context=contextvars.Context())
        self._users = 0

    @classmethod
    def acquire(cls, loop: asyncio.AbstractEventLoop) -> "Canary":
        canary = _canaries.get(id(loop))
        if canary is None or canary.is_canceled:
            canary = _canaries[id(loop)] = cls(loop)
        canary._users += 1
        return canary

    @property
    def is_canceled(self) -> bool:
        return self._task.cancelling() > 0

    def release(self) -> None:
        self._users -= 1
        if self._users == 0 and not self._task.get_loop().is_closed():
            self._task.cancel()
