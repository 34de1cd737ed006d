"""The public classes and the function that creates them."""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, TypeAlias, overload

from wingbeat import _names as names
from wingbeat._api import Api, refuse_event_loop
from wingbeat._arguments import seconds, wrong_type
from wingbeat._async_relay import keep
from wingbeat._tap import error_handler
from wingbeat.ai_sdk._message import Message
from wingbeat.ai_sdk._routes import Reply, Routes
from wingbeat.ai_sdk._rules import Changes
from wingbeat.ai_sdk._runtime import AsyncRuntime, BlockingRuntime, complete
from wingbeat.ai_sdk._writer import Turn

if TYPE_CHECKING:
    from wingbeat._async_api import AsyncApi

_MAX_SECONDS = 24 * 60 * 60

_Loaded: TypeAlias = tuple[Any, list[Message]]
_Chunk: TypeAlias = Mapping[str, Any]


class StoredChat:
    """The three routes of a chat, for Flask or for Django under WSGI. `stored_chat` creates it."""

    def __init__(self, routes: Routes[Iterator[bytes]]) -> None:
        self._routes = routes

    def get(self) -> Reply[Iterator[bytes]]:
        """Handle a GET by returning the messages. An answer that has missed its deadline has failed as `lost`."""
        return complete(self._routes.get())

    def stop(self, body: object) -> Reply[Iterator[bytes]]:
        """Handle a DELETE by stopping the answer that it names. `body` is the request's JSON, parsed or as bytes.

        The status is 204, or 400 for an invalid body. It's 503 if the answer runs in another process and Wingbeat is
        unreachable, and the page then tries again.
        """
        return complete(self._routes.stop(body))

    def ask(self, body: object, generate: Callable[[Turn], Iterable[_Chunk]]) -> Reply[Iterator[bytes]]:
        """Handle a POST by storing its question, edit or decisions, and streaming the answer with `Api.respond`.

            def generate(turn):
                yield {"type": "text-start", "id": "text"}
                for word in ask_model(turn.prompt()):
                    yield {"type": "text-delta", "id": "text", "delta": word}
                yield {"type": "text-end", "id": "text"}

        The status is 200, or 400 for an invalid body. It's 409 if the page hasn't seen the chat's latest answer, so a
        repeated request never runs the model or a tool twice.

        The answer is complete if `generate` ends normally. It fails with the reason `empty` if it has no content, and
        with `length` or `content-filter` if that is the `finishReason` of a `finish` chunk. If `generate` raises an
        exception, pages get only a reason: that of an `AnswerFailed`, one for the `status_code` of a provider's error,
        or else `model`.

        Args:
            body: The request's JSON, parsed or as bytes. Limit its size in your server.
            generate: A generator of the AI SDK's UI message chunks. The package adds `start`, the denials of tools, and
                any missing `finish`. A Stop or `max_seconds` closes the generator at its next chunk.
        """
        refuse_event_loop()
        return complete(self._routes.ask(body, generate))


class AsyncStoredChat:
    """Like `StoredChat`, but for FastAPI or for Django under ASGI."""

    def __init__(self, routes: Routes[AsyncIterator[bytes]]) -> None:
        self._routes = routes

    async def get(self) -> Reply[AsyncIterator[bytes]]:
        """Handle a GET by returning the messages. See `StoredChat.get`."""
        return await self._routes.get()

    async def stop(self, body: object) -> Reply[AsyncIterator[bytes]]:
        """Handle a DELETE by stopping the answer that it names. See `StoredChat.stop`."""
        return await self._routes.stop(body)

    async def ask(
        self, body: object, generate: Callable[[Turn], AsyncIterable[_Chunk] | Iterable[_Chunk]]
    ) -> Reply[AsyncIterator[bytes]]:
        """Handle a POST by storing it and streaming the answer. See `StoredChat.ask`.

        A Stop or `max_seconds` cancels an async generator immediately. Any other generator gets its own thread.
        """
        # Django cancels a view if its client leaves, but a question that was stored must get its answer.
        return await asyncio.shield(keep(asyncio.create_task(self._routes.ask(body, generate))))


@overload
def stored_chat(
    api: Api,
    topic: str,
    *,
    load: Callable[[], _Loaded],
    save: Callable[[Any, list[Message]], bool] | None = None,
    save_changes: Callable[[Any, list[Message], Changes], bool] | None = None,
    max_seconds: float = 300,
    on_error: Callable[[Exception], object] | None = None,
) -> StoredChat: ...
@overload
def stored_chat(
    api: "AsyncApi",
    topic: str,
    *,
    load: Callable[[], Awaitable[_Loaded] | _Loaded],
    save: Callable[[Any, list[Message]], Awaitable[bool] | bool] | None = None,
    save_changes: Callable[[Any, list[Message], Changes], Awaitable[bool] | bool] | None = None,
    max_seconds: float = 300,
    on_error: Callable[[Exception], object] | None = None,
) -> AsyncStoredChat: ...
def stored_chat(
    api: "Api | AsyncApi",
    topic: str,
    *,
    load: Callable[[], object],
    save: Callable[[Any, list[Message]], object] | None = None,
    save_changes: Callable[[Any, list[Message], Changes], object] | None = None,
    max_seconds: float = 300,
    on_error: Callable[[Exception], object] | None = None,
) -> StoredChat | AsyncStoredChat:
    """Return the routes that the page's `useLiveChat` needs for one chat. Create them for each request.

        chat = stored_chat(api, f"answer:{user}:{chat_id}", load=load, save=save)
        return StreamingResponse(*await chat.ask(await request.body(), generate))

    Check first that the user may use the chat. Asking and reading work even while Wingbeat is down.

    The answer's worker also calls `load` and `save`, outside the request and without its context variables. Each call
    must therefore open its own database session, and `save` must commit. With `AsyncApi`, they run on the event loop,
    and should be async.

    Args:
        api: An `Api` for a WSGI server, or an `AsyncApi` for an ASGI server.
        topic: The chat's topic, which must have history.
        load: Returns `(version, messages)`, such as `(0, [])` for a new chat. The messages are JSON.
        save: Takes the loaded version and all messages. In one atomic step, it must check that the version is still
            current, store the messages, and change the version. It returns whether it has stored them.
        save_changes: Replaces `save` if you store one row for each message. Its third argument has the `Changes`.
        max_seconds: How long an answer may take, up to a day. After that, it fails with the reason `timeout`.
        on_error: Receives the errors that no request raises. The default logs them to the `wingbeat` logger.
    """
    if not callable(load):
        raise wrong_type("load", "a function", load)
    if callable(save) and save_changes is None:

        def save_changes(version: object, messages: list[Message], _: Changes) -> object:
            return save(version, messages)

    elif save is not None or not callable(save_changes):
        raise TypeError("expected a function in either save or save_changes, found both or neither")
    if not hasattr(api, "respond"):
        raise wrong_type("api", "an Api or an AsyncApi", api)
    options = (
        names.topic("topic", topic),
        load,
        save_changes,
        seconds("max_seconds", max_seconds, _MAX_SECONDS),
        error_handler(on_error),
        api._settings.encoder,
    )
    if isinstance(api, Api):
        return StoredChat(Routes(BlockingRuntime(api), *options))
    return AsyncStoredChat(Routes(AsyncRuntime(api), *options))
