"""Takes an iterator through the life of an answer on an event loop, as `Relay` does in a thread."""

import asyncio
import contextlib
import contextvars
import inspect
from collections.abc import AsyncIterable, AsyncIterator, Callable, Generator, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeAlias, TypeVar

from wingbeat._answer import Chunk
from wingbeat._canary import Canary
from wingbeat._lifecycle import Ending, State
from wingbeat._relay import (
    LAST_CHECK_SECONDS,
    StatePoller,
    StreamSender,
    check_first,
    close_iterator,
    first_check_seconds,
    mirror,
)
from wingbeat._stream import Stream
from wingbeat._tap import AsyncTap, OnError

Chunks: TypeAlias = AsyncIterable[Chunk] | Iterable[Chunk]

_Value = TypeVar("_Value")

_kept_tasks: set[asyncio.Task[Any]] = set()


class AsyncRelay:
    """The work has a task of its own, so Stop cancels only the iterator, and the caller's timeout spares `on_end`."""

    def __init__(self, sender: StreamSender, poller: StatePoller, stream: Stream, timeout: float) -> None:
        self._sender = sender
        self._poller = poller
        self._stream = stream
        self._timeout = timeout
        self._loop = asyncio.get_running_loop()
        self._caller = asyncio.current_task()
        self._earlier_cancellations = self._cancellations()
        self._tap: AsyncTap | None = None
        self._is_stored = False
        # The work's task, while it reads the iterator.
        self._reader: asyncio.Task[Any] | None = None
        # The reader's own `cancelling()` cannot show that the loop is ending: before Python 3.13, it stays above 0 after
        # a `TaskGroup` in the iterator has failed.
        self._canary: Canary | None = None
        # `asyncio.wait` would keep a dozen more objects for each answer. A full garbage collection visits all of them
        # and blocks the event loop meanwhile.
        self._work_done: asyncio.Future[None] = self._loop.create_future()

    async def run(self, chunks: Chunks, on_end: Callable[[Ending], object] | None) -> Ending:
        return await self._supervise(self._start(chunks, on_end))

    def respond(
        self, chunks: Chunks, on_end: Callable[[Ending], object] | None, on_error: OnError
    ) -> AsyncIterator[bytes]:
        """Like `Relay.respond`. A task takes the caller's place, so the end of the request cancels nothing."""

        async def supervise() -> None:
            self._caller = asyncio.current_task()
            try:
                await self._supervise(work)
            except Exception as error:  # noqa: BLE001 - This task has no caller.
                if inspect.isawaitable(result := on_error(error)):
                    await result

        tap = self._tap = AsyncTap()
        self._caller = None
        self._earlier_cancellations = 0
        # Context variables may refer to what ends with the request, such as the thread of Django's `sync_to_async`.
        context = contextvars.Context()
        work = context.run(self._start, chunks, on_end)
        keep(self._loop.create_task(supervise(), context=context))
        mirror(self._sender, self._poller, self._stream)
        return tap.body()

    def _start(self, chunks: Chunks, on_end: Callable[[Ending], object] | None) -> asyncio.Task[None]:
        self._stream.on_interrupt = self._handle_interrupt
        self._sender.open(self._stream)
        work = self._loop.create_task(self._work(chunks, on_end))
        work.add_done_callback(self._handle_work_done)
        return work

    async def _supervise(self, work: asyncio.Task[None]) -> Ending:
        stream = self._stream
        try:
            await self._work_done
        except asyncio.CancelledError:
            stream.handle_cancel()
            await asyncio.wait([work], timeout=self._timeout)
            work.cancel()
            await asyncio.wrap_future(self._sender.finish(stream))
            if work.done():
                work.result()
            raise
        unsent = await asyncio.wrap_future(stream.done)
        work.result()
        if unsent:
            raise unsent
        return stream.result()

    async def _work(self, chunks: Chunks, on_end: Callable[[Ending], object] | None) -> None:
        stream = self._stream
        try:
            if stream.is_response or await self._start_if_needed():
                await self._attempt(chunks, on_end)
            else:
                await close_any(chunks)
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            # In a reference cycle, each answer would stay until a full garbage collection, and make that longer.
            stream.on_interrupt = lambda: None

    async def _start_if_needed(self) -> bool:
        stream = self._stream
        state = await self._wait(check_first(self._poller, stream), first_check_seconds(stream, self._timeout))
        if not stream.is_needed(state):
            return False
        stream.start(state)
        self._sender.start(stream)
        return True

    async def _attempt(self, chunks: Chunks, on_end: Callable[[Ending], object] | None) -> None:
        stream = self._stream
        try:
            await self._read(chunks)
        except GeneratorExit:  # The loop is gone, so this coroutine must not wait.
            on_end = None
            raise
        except BaseException as error:
            stream.handle_error(error)
            raise
        finally:
            if on_end and not stream.is_inherited:
                await self._report_ending(on_end)
            self._is_stored = True

    async def _read(self, chunks: Chunks) -> None:
        stream = self._stream
        if stream.ending and not stream.is_response:
            await close_any(chunks)
            return
        iterator = iterate_any(chunks)
        task = self._reader = asyncio.current_task()
        canary = self._canary = Canary.acquire(self._loop)
        try:
            async for chunk in iterator:
                if self._tap:
                    self._tap.write(chunk)
                if room := self._sender.write(stream, chunk):
                    await asyncio.wrap_future(room)
                if stream.ending:
                    break
            else:
                # A loop that ends cancels all tasks, and the iterator may have caught that before the caller has run.
                if self._cancellations() > self._earlier_cancellations:
                    stream.handle_cancel()
                stream.handle_exhausted()
                return
        except asyncio.CancelledError:
            if stream.ending is None:
                raise
        except Exception:
            # An invalid chunk leaves the iterator open.
            self._reader = None
            await close_any(iterator)
            raise
        finally:
            self._reader = None
            canary.release()
            if task and task.cancelling():
                task.uncancel()
        await close_any(iterator)

    async def _report_ending(self, on_end: Callable[[Ending], object]) -> None:
        stream = self._stream
        if not stream.is_response:
            stream.handle_state(await self._wait(self._poller.read(stream.topic), LAST_CHECK_SECONDS))
        ending = stream.conclude()
        if ending and inspect.isawaitable(result := on_end(ending)):
            await result

    async def _wait(self, state: Future[State | None], seconds: float) -> State | None:
        arrival = asyncio.wrap_future(state)
        try:
            await asyncio.wait([arrival], timeout=seconds)
        except asyncio.CancelledError:
            # The event loop is ending. Pages must still learn that.
            self._stream.handle_cancel()
        arrival.cancel()
        return state.result() if state.done() else None

    def _cancellations(self) -> int:
        return self._caller.cancelling() if self._caller else 0

    def _handle_work_done(self, _work: object) -> None:
        if not self._work_done.cancelled():
            self._work_done.set_result(None)
        self._sender.finish(self._stream)
        if self._tap:
            self._tap.close(is_stored=self._is_stored)

    def _handle_interrupt(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(self._cancel_reader)

    def _cancel_reader(self) -> None:
        # A loop that ends has already canceled all tasks. A second time would cut the iterator's cleanup short.
        if self._reader and self._canary and not self._canary.is_canceled:
            self._reader.cancel()


def keep(task: asyncio.Task[_Value]) -> asyncio.Task[_Value]:
    """Keeps a task that nobody awaits until it is done. An event loop has only weak references to its tasks."""
    _kept_tasks.add(task)
    task.add_done_callback(_kept_tasks.discard)
    return task


def iterate_any(chunks: AsyncIterable[_Value] | Iterable[_Value]) -> AsyncIterator[_Value]:
    return aiter(chunks) if isinstance(chunks, AsyncIterable) else _in_thread(chunks)


async def close_any(iterator: object) -> None:
    if aclose := getattr(iterator, "aclose", None):
        await aclose()
    elif not isinstance(iterator, AsyncIterable):
        close_iterator(iterator)


async def _in_thread(chunks: Iterable[_Value]) -> AsyncIterator[_Value]:
    """Takes all chunks in one thread, because an iterator may use what belongs to a thread, such as a database."""
    if isinstance(chunks, (list, tuple)):
        for chunk in chunks:
            yield chunk
        return

    def read() -> Generator[_Value, None, None]:
        yield from chunks

    reader = read()
    end: Any = object()
    context = contextvars.copy_context()
    thread = ThreadPoolExecutor(1, "wingbeat-iterator")
    try:
        while (chunk := await asyncio.wrap_future(thread.submit(context.run, lambda: next(reader, end)))) is not end:
            yield chunk
    finally:
        thread.submit(context.run, reader.close)
        thread.shutdown(wait=False)
