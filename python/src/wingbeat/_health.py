"""What the calls of one `Api` learn about the server, and the attempts from which they learn it.

This file does no IO. Threads share these objects without a lock: a race can cost an extra connection or one long
wait, but no message.
"""

import math
from contextvars import ContextVar

from wingbeat._operations import Body, Request
from wingbeat._outcome import Failure, NoResponse, Response, judge
from wingbeat._settings import Settings

# NATs and firewalls silently forget a connection that is idle for a few minutes.
MAX_CONNECTION_SECONDS = 30
# A timeout from longer ago says nothing about the server, such as to a job that runs once an hour.
_OUTAGE_MEMORY_SECONDS = 60


class Health:
    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        # When a call last timed out, unless Wingbeat has responded since.
        self.timed_out_at = -math.inf
        self.succeeded_at = -math.inf
        # When a call last had to wait for its turn.
        self.queued_at = -math.inf
        # A transport replaces all its connections when this number rises.
        self.generation = 0
        self._generation_ends_at = -math.inf
        self._probe_ends_at = -math.inf

    def current_generation(self, now: float) -> int:
        if now >= self._generation_ends_at:
            self.generation += 1
            self._generation_ends_at = now + MAX_CONNECTION_SECONDS
        return self.generation

    def retire(self, generation: int) -> None:
        """Gives later attempts new connections. If one connection is dead, the idle ones probably are, too."""
        if generation == self.generation:
            self._generation_ends_at = -math.inf

    def handle_timeout(self, now: float) -> None:
        """One unlucky call is no outage while others succeed."""
        if now - self.succeeded_at >= self.settings.timeout / 2:
            self.timed_out_at = now

    def is_outage(self, now: float) -> bool:
        return now - self.timed_out_at < _OUTAGE_MEMORY_SECONDS

    def end_outage(self) -> None:
        self.timed_out_at = -math.inf

    def start_probe(self, now: float) -> bool:
        """Returns False if a probe is already running."""
        if now < self._probe_ends_at:
            return False
        self._probe_ends_at = now + self.settings.timeout
        return True

    def end_probe(self) -> None:
        self._probe_ends_at = -math.inf


class Attempt:
    """One HTTP request. A transport calls `may_send` once it has a connection, and `finish` at the end.

    A probe is an attempt that outlives its call during an outage, so that a server that is only slow can end it.
    """

    def __init__(self, health: Health, request: Request, now: float, deadline: float, *, is_probe: bool) -> None:
        self._health = health
        self.request = request
        self.deadline = now + health.settings.timeout if is_probe else deadline
        # How long to wait for each of the host's addresses, if the library tries them one after another.
        self.connect_seconds = math.inf
        self.generation = health.current_generation(now)
        self.is_probe = is_probe
        self.is_sent = False
        self.is_abandoned = False
        self.outcome: Body | Failure | None = None

    def may_send(self) -> bool:
        """False if the call has ended, because it may have reported that it was never sent."""
        # The call sets `is_abandoned` before it reads `is_sent`, so at least one thread sees the other's flag.
        self.is_sent = True
        if not self.is_abandoned:
            return True
        if self.is_probe:
            # Connecting works, but takes longer than calls wait during an outage.
            self._health.end_outage()
        return False

    def finish(self, result: Response | NoResponse, now: float) -> None:
        health = self._health
        outcome = judge(health.settings.url, self.request, result, was_sent=self.is_sent)
        if not isinstance(outcome, Failure):
            health.succeeded_at = now
            health.end_outage()
        elif not outcome.suggests_outage:
            health.end_outage()
        elif outcome.status is None:
            health.retire(self.generation)
        if self.is_probe:
            health.end_probe()
        self.outcome = outcome


# Tells the hook in an HTTP library which attempt its thread or task is making.
current_attempt: ContextVar[Attempt] = ContextVar("wingbeat_attempt")
