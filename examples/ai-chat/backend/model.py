"""Writes an answer with the OpenAI-compatible API at MODEL_URL, or else with a script."""

import asyncio
import os
import secrets
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Annotated, Any

from openai import APIError, AsyncOpenAI
from openai.types.chat import ChatCompletionFunctionToolParam
from openai.types.chat.chat_completion_chunk import Choice
from pydantic import BaseModel, Field
from wingbeat import AnswerFailed
from wingbeat.ai_sdk import Turn

from . import script, store

URL = os.environ.get("MODEL_URL")
NAME = os.environ["MODEL_NAME"] if URL else "Scripted model"
TIMEOUT_SECONDS = float(os.environ.get("MODEL_TIMEOUT", "60"))
MAX_CHARACTERS = 100_000
TOOL_NAME = "rename_chat"

# The values of `finish_reason` that providers give to a whole answer. Any other one may mean that it is cut off.
NATURAL_ENDS = ("stop", "stop_sequence", "end_turn", "eos", "eos_token", "tool_calls")
# The reasons that the page shows, by the provider's `finish_reason`, error code, error type or HTTP status.
REASONS: dict[object, str] = {
    "length": "length",
    "content_filter": "content-filter",
    "context_length_exceeded": "context",
    "exceed_context_size_error": "context",
    "insufficient_quota": "quota",
    401: "key",
    402: "quota",
    403: "key",
    404: "unknown_model",
    429: "busy",
}

# The client insists on a key, although local servers need none. Its retries would hide a 429 behind a long wait.
client = AsyncOpenAI(base_url=URL, api_key=os.environ.get("MODEL_KEY") or "none", max_retries=0) if URL else None


class RenameChat(BaseModel):
    """Changes the title of this chat."""

    title: Annotated[str, Field(min_length=1, max_length=80)]


TOOL: ChatCompletionFunctionToolParam = {
    "type": "function",
    "function": {"name": TOOL_NAME, "parameters": RenameChat.model_json_schema()},
}


async def generate(user: str, chat: str, turn: Turn) -> AsyncGenerator[dict[str, Any], None]:
    """Yields an answer as the AI SDK's chunks. A Stop cancels this generator, which closes the model's request."""
    for call in turn.approved:
        await asyncio.to_thread(store.rename_chat, user, chat, call["input"]["title"])
        yield {"type": "tool-output-available", "toolCallId": call["toolCallId"], "output": "The chat was renamed."}

    yield {"type": "start-step"}
    yield {"type": "text-start", "id": "text"}
    async with aclosing(ask(turn.prompt())) as outputs:
        async for output in outputs:
            if isinstance(output, str):
                yield {"type": "text-delta", "id": "text", "delta": output}
                continue
            id = f"call_{secrets.token_hex(12)}"
            yield {"type": "tool-input-available", "toolCallId": id, "toolName": TOOL_NAME, "input": dict(output)}
            yield {"type": "tool-approval-request", "toolCallId": id, "approvalId": id}
    yield {"type": "text-end", "id": "text"}


async def ask(messages: list[Any]) -> AsyncGenerator[str | RenameChat, None]:
    """Yields the text of the answer, and then the model's call of the tool, if any."""
    text = ""
    name = ""
    arguments = ""
    finish_reason = None
    # Decisions don't count against the rate limit, so each question gets at most one call.
    may_call = messages[-1]["role"] == "user"
    async with aclosing(request(client, messages, may_call) if client else script.answer(messages[-1])) as choices:
        while choice := await next_choice(choices):
            finish_reason = choice.finish_reason or finish_reason
            if not choice.delta:
                continue
            for call in choice.delta.tool_calls or []:
                if not call.index and call.function:
                    name = call.function.name or name
                    arguments += call.function.arguments or ""
            delta = choice.delta.content or choice.delta.refusal or ""
            text += delta
            if len(text) + len(arguments) > MAX_CHARACTERS:
                raise AnswerFailed("length")
            if delta:
                yield delta

    if finish_reason not in NATURAL_ENDS:
        raise AnswerFailed(REASONS.get(finish_reason, "model"))
    if name or arguments:
        if name != TOOL_NAME or not may_call:
            raise AnswerFailed("tool")
        yield RenameChat.model_validate_json(arguments)


async def request(client: AsyncOpenAI, messages: list[Any], may_call: bool) -> AsyncGenerator[Choice, None]:
    chunks = await client.chat.completions.create(
        model=NAME, messages=messages, tools=[TOOL], tool_choice="auto" if may_call else "none", stream=True
    )
    async with chunks:
        async for chunk in chunks:
            # Some providers omit `choices` from a chunk with usage, or `delta` from a content filter's report.
            for choice in chunk.choices or []:
                if choice.finish_reason or any(value for name, value in choice.delta or [] if name != "role"):
                    yield choice


async def next_choice(choices: AsyncGenerator[Choice, None]) -> Choice | None:
    """An HTTP timeout would not do, because a model that hangs may still send comments or empty chunks."""
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            return await anext(choices, None)
    except TimeoutError as error:
        raise AnswerFailed("timeout") from error
    except APIError as error:
        status = getattr(error, "status_code", None)
        raise AnswerFailed(REASONS.get(error.code) or REASONS.get(error.type) or REASONS.get(status, "model")) from error
