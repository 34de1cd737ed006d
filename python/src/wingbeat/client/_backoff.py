"""The delays before retries, as in docs/guide/client-reference.md."""

import random
import time

_RANGES = [(0, 0.5), (0.5, 1), (1, 2), (2, 4), (4, 8)]
"""The shortest and the longest delay of each attempt, in seconds. The last range repeats."""

_STABLE_SECONDS = 5
"""A success resets the delays only after this time, because a server may accept and then fail each attempt."""

_MAX_RETRY_AFTER_SECONDS = 3600


class Backoff:
    """Counts the failed attempts of a connection, a join or a renewal."""

    def __init__(self) -> None:
        self._failures = 0
        self._succeeded_at: float | None = None

    def handle_success(self) -> None:
        self._succeeded_at = time.monotonic()

    def take_delay(self, retry_after: float | None = None) -> float:
        """Returns the seconds until the next attempt. `retry_after` is the wait that the server has asked for."""
        if self._succeeded_at is not None and time.monotonic() - self._succeeded_at >= _STABLE_SECONDS:
            self._failures = 0
        self._succeeded_at = None
        shortest, longest = _RANGES[min(self._failures, len(_RANGES) - 1)]
        self._failures += 1
        requested = min(retry_after or 0, _MAX_RETRY_AFTER_SECONDS)
        return random.uniform(shortest, longest) + requested * random.uniform(1, 1.5)
