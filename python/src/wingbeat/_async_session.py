"""Runs the calls of an `AsyncApi` in one process."""

import asyncio
import contextlib
import threading
from typing import Any, Protocol

from wingbeat._async_transport import Client
from wingbeat._call import PLACES, Call
from wingbeat._clock import now
from wingbeat._health import Attempt
from wingbeat._operations import Operation, Result
from wingbeat._relay import StatePoller, StreamSender
from wingbeat._session import Session
from wingbeat._settings import Settings
from wingbeat._threads import alarms, in_worker


class AsyncBackend(Protocol):
    """What is below an `AsyncApi`: an `AsyncSession`, or the fake's server."""

    @property
    def sender(self) -> StreamSender: ...
    @property
    def poller(self) -> StatePoller: ...
    async def run(self, operation: Operation[Result]) -> Result: ...
    async def close(self) -> None: ...


class AsyncSession:
    """Streams and probes use the threads of a `Session`, because they must be able to outlive an event loop."""

    def __init__(self, settings: Settings) -> None:
        self._session = Session(settings)
        self.sender = self._session.sender
        self.poller = self._session.poller
        # Has the `_LoopSession` of each thread's latest loop. A table of loops would keep abandoned ones alive.
        self._local = threading.local()

    async def run(self, operation: Operation[Result]) -> Result:
        call = Call(self._session.health, operation, now())
        if not call.is_done:
            await self._of_running_loop().run(call)
        return call.result

    async def close(self) -> None:
        await in_worker(self._session.close)
        await self._of_running_loop().close()

    def _of_running_loop(self) -> "_LoopSession":
        loop = asyncio.get_running_loop()
        session: _LoopSession | None = getattr(self._local, "session", None)
        if session is None or session.loop is not loop:
            session = self._local.session = _LoopSession(self._session, loop)
        return session


class _LoopSession:
    """The places and connections of one event loop."""

    def __init__(self, session: Session, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._health = session.health
        self._transport = session.transport
        self._alarms = alarms.get()
        self._places = {lane: asyncio.Semaphore(count) for lane, count in PLACES.items()}
        self._closing = asyncio.Lock()
        self._client: Client | None = None

    async def run(self, call: Call[Any]) -> None:
        waker = _Waker(self.loop)
        tasks: list[asyncio.Task[None]] = []
        places = self._places[call.request.lane]
        has_waited = places.locked()
        await places.acquire()
        try:
            call.begin(now(), has_waited=has_waited)
            while True:
                attempt = call.poll(now())
                if call.is_done:
                    return
                if attempt and attempt.is_probe:
                    self._transport.start(attempt, waker)
                elif attempt:
                    tasks.append(self.loop.create_task(self._client_for(attempt).make(attempt, waker.wake)))
                self._alarms.set(waker, call.wake_at)
                await waker.wait()
                call.handle_wake(now())
        except GeneratorExit:  # The loop is gone, so this coroutine must not wait.
            tasks.clear()
            raise
        finally:
            self._alarms.clear(waker)
            call.abandon()
            places.release()
            if canceled := [task for task in tasks if task.cancel()]:
                await asyncio.wait(canceled)

    async def close(self) -> None:
        """Takes all places, and so waits for the calls that came earlier."""
        async with self._closing, contextlib.AsyncExitStack() as taken:
            for lane, count in PLACES.items():
                for _ in range(count):
                    await taken.enter_async_context(self._places[lane])
            if self._client:
                self._client.close()
                self._client = None
        # The loop closes the sockets in its next turn.
        await asyncio.sleep(0)

    def _client_for(self, attempt: Attempt) -> Client:
        client = self._client
        if client is None or client.generation < attempt.generation or client.is_closed:
            settings = self._health.settings
            tls = self._transport.tls() if settings.is_tls else None
            client = self._client = Client(settings, tls, attempt.generation)
        return client


class _Waker:
    """Ends the sleep of one call. Other threads call the object itself."""

    __slots__ = ("_future", "_loop")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._future: asyncio.Future[None] | None = None

    def wait(self) -> asyncio.Future[None]:
        self._future = self._loop.create_future()
        return self._future

    def wake(self) -> None:
        if self._future and not self._future.done():
            self._future.set_result(None)

    def __call__(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(self.wake)
