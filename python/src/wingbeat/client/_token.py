"""Gets tokens from the application, and renews the token of an open connection."""

import asyncio
import contextvars
import inspect
import logging
import math
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future

from ._backoff import Backoff
from ._connection import Address, Connection
from ._wire import SOCKET_TOPIC, Incoming, Outgoing, field, new_ref

TokenFunction = Callable[[], str | Awaitable[str]]

TIMEOUT_SECONDS = 10

logger = logging.getLogger("wingbeat.client")


async def fetch_token(function: TokenFunction) -> str:
    """Calls the function until it returns a token."""
    backoff = Backoff()
    while True:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS) as timeout:
                return await _call(function)
        except Exception:
            if timeout.expired():
                logger.warning("the token function has not returned within %g s", TIMEOUT_SECONDS)
            else:
                logger.warning("the token function has failed", exc_info=True)
        await asyncio.sleep(backoff.take_delay())


async def _call(function: TokenFunction) -> str:
    result = function() if inspect.iscoroutinefunction(function) else await _call_in_thread(function)
    token = await result if inspect.isawaitable(result) else result
    if not isinstance(token, str):
        raise TypeError(f"expected a string from the token function, got {type(token).__name__}")
    if not token or not token.isprintable():
        raise ValueError("expected a token from the token function, got an empty string or control characters")
    return token


def _call_in_thread(function: TokenFunction) -> Awaitable[str | Awaitable[str]]:
    """Unlike with `asyncio.to_thread`, a call that hangs blocks neither later calls nor the program's exit."""
    outcome: Future[str | Awaitable[str]] = Future()

    def run() -> None:
        if outcome.set_running_or_notify_cancel():
            try:
                outcome.set_result(function())
            except Exception as error:  # noqa: BLE001 - the future passes it on
                outcome.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=[run], name="wingbeat-token", daemon=True).start()
    return asyncio.wrap_future(outcome)


class Renewal:
    """Sends a new token over one connection, on request."""

    def __init__(self, connection: Connection, address: Address) -> None:
        self._connection = connection
        self._address = address
        self._is_requested = asyncio.Event()
        self._replies: dict[str | None, asyncio.Future[Incoming]] = {}
        self._fetched_at = -math.inf
        """When the latest renewal began to fetch its token."""
        self._judged_at = -math.inf
        """The same for the latest token that the server has accepted, or refused for good."""
        self._has_verdict = asyncio.Event()

    def request(self) -> None:
        self._is_requested.set()

    async def renew_after(self, moment: float) -> None:
        """Waits for the verdict on a token that was fetched after this `time.monotonic()`. Callers share a renewal."""
        if self._fetched_at < moment:
            self.request()
        while self._judged_at < moment:
            self._has_verdict.clear()
            await self._has_verdict.wait()

    def handle_reply(self, reply: Incoming) -> None:
        waiter = self._replies.pop(reply.ref, None)
        if waiter and not waiter.done():
            waiter.set_result(reply)

    async def run(self, function: TokenFunction) -> None:
        """Renews one token at a time, so an older token never replaces a newer one."""
        backoff = Backoff()
        while True:
            await self._is_requested.wait()
            self._is_requested.clear()
            self._fetched_at = time.monotonic()
            reply = await self._send(await fetch_token(function))
            if field(reply.response, "other_user") and not reply.is_ok:
                # A connection cannot change its user, but the next one can.
                await self._connection.close(reason="user changed")
                return
            if not reply.is_temporary:
                self._judged_at = self._fetched_at
                self._has_verdict.set()
            if reply.is_ok:
                logger.info("renewed the token")
                backoff = Backoff()
            else:
                logger.warning("the server has refused the new token: %r", reply.reason)
                await asyncio.sleep(backoff.take_delay(reply.retry_after))
                self.request()

    def _send(self, token: str) -> asyncio.Future[Incoming]:
        ref = new_ref()
        self._replies[ref] = asyncio.get_running_loop().create_future()
        credentials = {"auth_query": self._address.query, "auth_token": token}
        self._connection.write(Outgoing(SOCKET_TOPIC, "reauth", credentials), None, ref)
        return self._replies[ref]
