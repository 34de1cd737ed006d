"""Keeps connections, locks and threads within their process, because none of them survives a fork."""

import os
from collections.abc import Callable
from typing import Generic, TypeVar

_Value = TypeVar("_Value")


class PerProcess(Generic[_Value]):
    """Gives each process its own value. It compares process IDs, because uWSGI forks without Python's fork hooks."""

    def __init__(self, create: Callable[[], _Value]) -> None:
        self._create = create
        self._by_process: dict[int, _Value] = {}

    def get(self) -> _Value:
        # This takes no lock, because a fork could copy it while it is locked. `setdefault` is atomic.
        process_id = os.getpid()
        if (value := self._by_process.get(process_id)) is not None:
            return value
        for inherited in self._by_process.copy().keys() - {process_id}:
            self._by_process.pop(inherited, None)
        return self._by_process.setdefault(process_id, self._create())
