"""What differs between a stored chat with `Api` and one with `AsyncApi`.

The logic is written once, as coroutines. With `Api`, they never wait, so `complete` runs them without an event loop.
"""

import asyncio
import inspect
import time
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable, Iterator
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, TypeVar

from wingbeat._api import Api
from wingbeat._arguments import is_list, wrong_type
from wingbeat._async_relay import close_any, iterate_any
from wingbeat._clock import now
from wingbeat._lifecycle import Ending, Ticket
from wingbeat._relay import close_iterator
from wingbeat._tap import OnError

if TYPE_CHECKING:
    from wingbeat._async_api import AsyncApi

_Body_co = TypeVar("_Body_co", covariant=True)
_Result = TypeVar("_Result")
_Events: TypeAlias = AsyncGenerator[bytes, None]
_OnEnd: TypeAlias = Callable[[Ending], Awaitable[None]]


class TimeIsUp(Exception):
    """The answer has reached `max_seconds`."""


class Runtime(Protocol[_Body_co]):
    async def call(self, function: Callable[..., object], *arguments: object) -> object: ...
    async def sleep(self, seconds: float) -> None: ...
    async def stop_answer(self, ticket: Ticket) -> None: ...
    def chunks(self, generated: Any, deadline: float) -> AsyncGenerator[object, None]: ...
    def respond(self, ticket: Ticket, events: _Events, on_end: _OnEnd, on_error: OnError) -> _Body_co: ...
    def body(self, data: bytes) -> _Body_co: ...


class BlockingRuntime:
    def __init__(self, api: Api) -> None:
        self._api = api

    async def call(self, function: Callable[..., object], *arguments: object) -> object:
        result = function(*arguments)
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError("expected load, save and on_error to be ordinary functions (async ones need AsyncApi)")
        return result

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 - no event loop runs this coroutine.

    async def stop_answer(self, ticket: Ticket) -> None:
        self._api.stop_answer(ticket)

    async def chunks(self, generated: Any, deadline: float) -> AsyncGenerator[object, None]:
        """Nothing can interrupt a blocking iterator, so the deadline takes effect at its next chunk."""
        try:
            if not is_list(generated):
                raise wrong_type("generate", "a generator (an async one needs AsyncApi)", generated)
            for chunk in generated:
                yield chunk
        finally:
            close_iterator(generated)

    def respond(self, ticket: Ticket, events: _Events, on_end: _OnEnd, on_error: OnError) -> Iterator[bytes]:
        def read() -> Iterator[bytes]:
            try:
                while event := complete(anext(events, None)):
                    yield event
            finally:
                complete(events.aclose())

        return self._api.respond(ticket, read(), on_end=lambda ending: complete(on_end(ending)), on_error=on_error)

    def body(self, data: bytes) -> Iterator[bytes]:
        yield data


class AsyncRuntime:
    def __init__(self, api: "AsyncApi") -> None:
        self._api = api

    async def call(self, function: Callable[..., object], *arguments: object) -> object:
        result = function(*arguments)
        return await result if inspect.isawaitable(result) else result

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def stop_answer(self, ticket: Ticket) -> None:
        await self._api.stop_answer(ticket)

    async def chunks(self, generated: Any, deadline: float) -> AsyncGenerator[object, None]:
        if not isinstance(generated, AsyncIterable) and not is_list(generated):
            close_iterator(generated)
            raise wrong_type("generate", "a generator", generated)
        iterator = iterate_any(generated)
        try:
            while True:
                # One timeout around the loop would also cancel whatever the reader does between two chunks.
                timeout = asyncio.timeout(deadline - now())
                try:
                    async with timeout:
                        chunk = await anext(iterator)
                except StopAsyncIteration:
                    if not timeout.expired():
                        return
                except TimeoutError:
                    if not timeout.expired():
                        raise
                if timeout.expired():
                    raise TimeIsUp
                yield chunk
        finally:
            await close_any(iterator)

    def respond(self, ticket: Ticket, events: _Events, on_end: _OnEnd, on_error: OnError) -> AsyncIterator[bytes]:
        return self._api.respond(ticket, events, on_end=on_end, on_error=on_error)

    async def body(self, data: bytes) -> AsyncIterator[bytes]:
        yield data


def complete(awaitable: Awaitable[_Result]) -> _Result:
    """Runs an awaitable that never waits."""
    try:
        next(awaitable.__await__())
    except StopIteration as stop:
        result: _Result = stop.value
        return result
    raise AssertionError("a coroutine of a blocking chat has waited")
