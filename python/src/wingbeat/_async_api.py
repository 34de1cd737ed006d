"""The client of the HTTP API for asyncio."""

import json
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Mapping
from functools import partial
from typing import Any, Self

from wingbeat import _operations as operations
from wingbeat._answer import Chunk
from wingbeat._arguments import SessionId, Topics, User, Users, is_list, wrong_type
from wingbeat._async_relay import AsyncRelay
from wingbeat._async_session import AsyncBackend, AsyncSession
from wingbeat._lifecycle import Ending, Ticket
from wingbeat._process import PerProcess
from wingbeat._secret import hides_arguments
from wingbeat._settings import Settings
from wingbeat._stream import Stream, stop_own_workers
from wingbeat._tap import error_handler
from wingbeat._threads import has_event_loop


class AsyncApi:
    """Like `Api`, but for asyncio. It has the same arguments, methods and retry rules.

        api = AsyncApi("http://127.0.0.1:4000", os.environ["WINGBEAT_API_KEY"])
        await api.broadcast("inbox:7", "mail", {"unread": 3})

    An `AsyncApi` isn't tied to an event loop, so you can create it at import time. Each loop gets its own connections
    and its own limits on concurrent calls. You don't need to close it unless you stream answers.

    If you cancel a call, it stops retrying, but the attempt in progress may still take effect.

    In place of a list of users, topics or messages, you can pass an async iterable, such as a Django queryset.
    """

    @hides_arguments
    def __init__(
        self, url: str, key: str, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        self._settings = Settings(url, key, timeout, encoder)
        self._backend: PerProcess[AsyncBackend] = PerProcess(partial(AsyncSession, self._settings))

    async def broadcast(self, topics: Topics, event: str, payload: Mapping[str, Any] | None = None) -> None:
        """Send a message to all members of one topic or of several. See `Api.broadcast`."""
        operation = operations.broadcast(await _listed(topics), event, payload, self._settings.encoder)
        await self._backend.get().run(operation)

    async def batch(self, messages: Iterable[Mapping[str, Any]]) -> None:
        """Send up to 1,000 messages in order, either all of them or none. See `Api.batch`."""
        operation = operations.batch(await _listed(messages), self._settings.encoder)
        await self._backend.get().run(operation)

    async def revoke_session(self, user: User, session: SessionId) -> None:
        """Log out one of a user's sessions. See `Api.revoke_session`."""
        await self._backend.get().run(operations.revoke_session(user, session))

    async def revoke(self, users: Users) -> None:
        """Log users out everywhere. See `Api.revoke`."""
        await self._backend.get().run(operations.revoke(await _listed(users)))

    async def revoke_topics(self, users: Users, topics: Topics) -> None:
        """Remove users from topics, and revoke their existing tokens for those topics. See `Api.revoke_topics`."""
        await self._backend.get().run(operations.revoke_topics(await _listed(users), await _listed(topics)))

    async def disconnect(self, user: User) -> None:
        """Close all connections of a user. See `Api.disconnect`."""
        await self._backend.get().run(operations.disconnect(user))

    async def kick(self, user: User, topic: str) -> None:
        """Remove all connections of a user from a topic. See `Api.kick`."""
        await self._backend.get().run(operations.kick(user, topic))

    async def presence(self, topic: str) -> dict[str, Any]:
        """Return a topic's presence list. See `Api.presence`."""
        return await self._backend.get().run(operations.presence(topic))

    async def online(self) -> set[str]:
        """Return the IDs of all users who are online. See `Api.online`."""
        return await self._backend.get().run(operations.online())

    async def topic_info(self, topic: str) -> dict[str, Any]:
        """Return a topic's number of members and details of its history. See `Api.topic_info`."""
        return await self._backend.get().run(operations.topic_info(topic))

    async def user_info(self, user: User) -> dict[str, Any]:
        """Return a user's connections, each with its node and its topics. See `Api.user_info`."""
        return await self._backend.get().run(operations.user_info(user))

    async def begin_answer(self, topic: str, *, continues: bool = False) -> Ticket:
        """Begin an answer in a chat's topic, and return its ticket. See `Api.begin_answer`."""
        return await self._backend.get().run(operations.begin_answer(topic, continues))

    async def find_answer(self, topic: str) -> Ticket | None:
        """Return a ticket for the topic's running answer, if there is one. See `Api.find_answer`."""
        return await self._backend.get().run(operations.find_answer(topic))

    async def stop_answer(self, ticket: Ticket | str, reason: str = "user") -> None:
        """Stop a topic's latest answer, or the answer of a ticket. See `Api.stop_answer`."""
        backend = self._backend.get()
        with stop_own_workers(backend.sender.streams, ticket, reason):
            await backend.run(operations.stop_answer(ticket, reason))

    def respond(
        self,
        ticket: Ticket | str,
        chunks: AsyncIterable[Chunk] | Iterable[Chunk],
        *,
        on_end: Callable[[Ending], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
    ) -> AsyncIterator[bytes]:
        """Return an AI answer as the body of a streamed response, and mirror it into its topic. See `Api.respond`.

            return StreamingResponse(api.respond(ticket, chunks, on_end=save), media_type="text/event-stream")

        Call this method without `await`, in an async view of an ASGI server. A new task reads `chunks` and calls
        `on_end`. It outlives the request, so it has none of the request's context variables, and needs its own database
        session.
        """
        _check_chunks(chunks)
        if not has_event_loop():
            raise RuntimeError("expected AsyncApi to respond in an async view, found no event loop; use Api")
        backend = self._backend.get()
        stream = Stream(ticket, on_end, is_response=True)
        relay = AsyncRelay(backend.sender, backend.poller, stream, self._settings.timeout)
        return relay.respond(chunks, on_end, error_handler(on_error))

    async def stream(
        self,
        ticket: Ticket | str,
        chunks: AsyncIterable[Chunk] | Iterable[Chunk],
        *,
        on_end: Callable[[Ending], object] | None = None,
    ) -> Ending:
        """Stream an AI answer to pages while it's generated, and return how it ended. See `Api.stream`.

        A Stop, a newer answer, a retry or `close` cancels an async iterator immediately. If this call is canceled, for
        example by `asyncio.timeout`, the answer fails with the reason `cancelled`. `on_end` still runs, for up to
        `timeout` seconds.

        `on_end` can be sync or async. An async iterator or a list is read on the event loop. Any other iterator gets
        its own thread, because it may block.
        """
        _check_chunks(chunks)
        backend = self._backend.get()
        relay = AsyncRelay(backend.sender, backend.poller, Stream(ticket, on_end), self._settings.timeout)
        return await relay.run(chunks, on_end)

    async def close(self) -> None:
        """Like `Api.close`, but first wait for this event loop's running calls."""
        await self._backend.get().close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._settings.url!r})"


def _check_chunks(chunks: object) -> None:
    if not isinstance(chunks, AsyncIterable) and not is_list(chunks):
        raise wrong_type("chunks", "an iterator of strings or bytes", chunks)


async def _listed(values: object) -> object:
    """Reads an async iterable. Django does not allow the ordinary iteration of a queryset on an event loop."""
    return [value async for value in values] if hasattr(values, "__aiter__") else values
