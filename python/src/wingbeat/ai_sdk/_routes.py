"""What a stored chat does for each request. `Api` and `AsyncApi` share these coroutines; see `Runtime`."""

import time
import uuid
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar

from wingbeat._arguments import wrong_type
from wingbeat._clock import now
from wingbeat._error import AnswerFailed, WingbeatError
from wingbeat._json import Encoder, to_json
from wingbeat._lifecycle import Ending, Ticket, new_id
from wingbeat._tap import OnError
from wingbeat.ai_sdk import _rules as rules
from wingbeat.ai_sdk._chunks import SAFE_ERROR, provider_reason
from wingbeat.ai_sdk._message import Message
from wingbeat.ai_sdk._request import BadRequest, parse_ask, parse_stop
from wingbeat.ai_sdk._runtime import Runtime, TimeIsUp
from wingbeat.ai_sdk._writer import Turn, Writer

# How long a worker may take to store its answer after `max_seconds`.
_STORING_SECONDS = 10
# The waits between the tries to store an answer's end.
_STORE_DELAYS_SECONDS = (0.5, 1, 2, 4)
_MAX_SAVES = 10
# A page recognizes a 409 by this text, through any transport.
_CHAT_HAS_CHANGED = "wingbeat: the chat has changed"
_STREAM_HEADERS = {
    "content-type": "text/event-stream",
    "cache-control": "no-cache",
    "x-vercel-ai-ui-message-stream": "v1",
    # Keeps nginx from buffering the answer.
    "x-accel-buffering": "no",
}

_Body = TypeVar("_Body")


class Reply(NamedTuple, Generic[_Body]):
    """An HTTP response. Return it as it is from Flask, or as `StreamingResponse(*reply)` from FastAPI.

    For Django, return `StreamingHttpResponse(reply.body, status=reply.status, headers=reply.headers)`.

    Attributes:
        body: An iterator of bytes, which is async if the chat is.
        status: The HTTP status.
        headers: The headers, including the content type.
    """

    body: _Body
    status: int
    headers: dict[str, str]


@dataclass(frozen=True)
class Routes(Generic[_Body]):
    runtime: Runtime[_Body]
    topic: str
    load: Callable[[], object]
    save: Callable[[Any, list[Message], rules.Changes], object]
    max_seconds: float
    on_error: OnError
    encoder: Encoder

    async def get(self) -> Reply[_Body]:
        _, messages = await self._load()
        return self._reply(200, to_json(rules.expire(messages, _now_ms()), self.encoder), "application/json")

    async def stop(self, body: object) -> Reply[_Body]:
        try:
            answer = parse_stop(body)
        except BadRequest as error:
            return self._reply(400, str(error).encode())
        _, messages = await self._load()
        if rules.latest_answer(messages) == answer and rules.is_running(messages[-1]):
            try:
                await self.runtime.stop_answer(Ticket(topic=self.topic, answer=answer))
            except WingbeatError as error:
                await self.runtime.call(self.on_error, error)
                return self._reply(503, b"wingbeat: the Stop has not reached the answer; try again")
        return self._reply(204, b"")

    async def ask(self, body: object, generate: Callable[[Turn], object]) -> Reply[_Body]:
        async def on_end(ending: Ending) -> None:
            await self._record_end(writer.message(ending))

        if not callable(generate):
            raise wrong_type("generate", "a function that takes a Turn", generate)
        try:
            seen, message = parse_ask(body)
        except BadRequest as error:
            return self._reply(400, str(error).encode())
        messages = await self._begin(seen, message)
        if messages is None:
            return self._reply(409, _CHAT_HAS_CHANGED.encode())
        writer = Writer(messages[-1], self.encoder)
        ticket = Ticket(topic=self.topic, answer=messages[-1]["metadata"]["answer"])
        events = self._events(writer, Turn(messages, writer), generate)
        return Reply(self.runtime.respond(ticket, events, on_end, self._report), 200, _STREAM_HEADERS.copy())

    async def _begin(self, seen: str | None, message: Message) -> list[Message] | None:
        """Stores a request. The database orders the answers, so this needs no call to Wingbeat."""
        answer = new_id(above=seen or "")

        def accept(stored: list[Message]) -> list[Message] | None:
            deadline = _now_ms() + round((self.max_seconds + _STORING_SECONDS) * 1000)
            metadata = {"answer": answer, "ending": None, "deadline": deadline}
            return rules.accept(rules.expire(stored, _now_ms()), seen, message, str(uuid.uuid4()), metadata)

        try:
            return await self._update(accept)
        except Exception as error:
            # A save can fail after its commit, and would leave a running answer that nobody writes.
            _, messages = await self._load()
            if rules.latest_answer(messages) != answer:
                raise
            await self.runtime.call(self.on_error, error)
            return messages

    async def _events(
        self, writer: Writer, turn: Turn, generate: Callable[[Turn], object]
    ) -> AsyncGenerator[bytes, None]:
        deadline = now() + self.max_seconds
        yield writer.open()
        try:
            async with aclosing(self._generated(generate, turn, deadline)) as chunks:
                async for chunk in chunks:
                    events = writer.write(chunk)
                    if results := writer.take_results():
                        await self._record_early(results)
                    yield events
                    if now() >= deadline and not writer.verdict.has_ended:
                        raise TimeIsUp
        except TimeIsUp:
            raise AnswerFailed("timeout") from None
        except Exception:
            yield writer.write(SAFE_ERROR)
            raise
        if not writer.verdict.has_ended:
            yield writer.write({"type": "finish"})
        if reason := writer.verdict.failure():
            raise AnswerFailed(reason)

    async def _generated(
        self, generate: Callable[[Turn], object], turn: Turn, deadline: float
    ) -> AsyncGenerator[object, None]:
        """Gives each of the application's errors a reason."""
        try:
            async with aclosing(self.runtime.chunks(generate(turn), deadline)) as chunks:
                async for chunk in chunks:
                    yield chunk
        except (AnswerFailed, TimeIsUp):
            raise
        except Exception as error:
            if isinstance(error, ExceptionGroup) and error.subgroup(AnswerFailed):
                raise
            # The errors of OpenAI's and Anthropic's clients have these attributes.
            reason = provider_reason(*(getattr(error, name, None) for name in ("code", "type", "status_code")))
            raise AnswerFailed(reason) from error

    def _report(self, error: Exception) -> object:
        """An `AnswerFailed` only carries the reason, which is stored."""
        cause = error.__cause__ if isinstance(error, AnswerFailed) else error
        return self.on_error(cause) if isinstance(cause, Exception) else None

    async def _record_early(self, message: Message) -> None:
        """A failure doesn't end the answer, whose end stores the result again."""
        try:
            await self._record(message)
        except Exception as error:  # noqa: BLE001 - `on_error` gets it.
            await self.runtime.call(self.on_error, error)

    async def _record_end(self, message: Message) -> None:
        """Nothing else has the answer, so it must survive a short outage of the database."""
        for delay in _STORE_DELAYS_SECONDS:
            try:
                return await self._record(message)
            except Exception as error:  # noqa: BLE001 - `on_error` gets it.
                await self.runtime.call(self.on_error, error)
            await self.runtime.sleep(delay)
        return await self._record(message)

    async def _record(self, message: Message) -> None:
        await self._update(lambda stored: rules.record(stored, message))

    async def _update(self, change: Callable[[list[Message]], list[Message] | None]) -> list[Message] | None:
        for _ in range(_MAX_SAVES):
            version, stored = await self._load()
            messages = change(stored)
            if messages is None:
                return None
            is_saved = await self.runtime.call(self.save, version, messages, rules.changes_between(stored, messages))
            if not isinstance(is_saved, bool):
                raise wrong_type("save", "True or False as its result", is_saved)
            if is_saved:
                return messages
        raise RuntimeError(f"expected save to succeed for the version that load returns, found {_MAX_SAVES} failures")

    async def _load(self) -> tuple[object, list[Message]]:
        match loaded := await self.runtime.call(self.load):
            case (version, list(messages)):
                return version, messages
        raise wrong_type("load", "a version and a list of messages as its result", loaded)

    def _reply(self, status: int, body: bytes, content_type: str = "text/plain; charset=utf-8") -> Reply[_Body]:
        return Reply(self.runtime.body(body), status, {"content-type": content_type, "cache-control": "no-store"})


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
