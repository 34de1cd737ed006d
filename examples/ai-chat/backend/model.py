"""Asks a model: the OpenAI-compatible API at MODEL_URL, or else a script."""

import asyncio
import json
import os
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Annotated, Any

from openai import APIError, AsyncOpenAI
from openai.types.chat import (
    ChatCompletionFunctionToolParam,
    ChatCompletionMessageParam,
)
from openai.types.chat.chat_completion_chunk import Choice
from pydantic import BaseModel, Field
from wingbeat import AnswerFailed

from . import script
from .store import Turn

URL = os.environ.get("MODEL_URL")
NAME = os.environ["MODEL_NAME"] if URL else "Scripted model"
TIMEOUT_SECONDS = float(os.environ.get("MODEL_TIMEOUT", "60"))
MAX_CHARACTERS = 100_000

# The values of `finish_reason` that providers give to a whole answer. Any other one may mean that it is cut off.
NATURAL_ENDS = ("stop", "stop_sequence", "end_turn", "eos", "eos_token", "tool_calls")
# The reasons that the page shows, by the provider's `finish_reason`, error code or HTTP status.
REASONS: dict[object, str] = {
    "length": "length",
    "content_filter": "filter",
    "context_length_exceeded": "context",
    "insufficient_quota": "quota",
    401: "key",
    402: "quota",
    403: "key",
    404: "unknown_model",
    429: "busy",
}

# The client insists on a key, although local servers need none.
client = AsyncOpenAI(base_url=URL, api_key=os.environ.get("MODEL_KEY") or "none") if URL else None


class RenameChat(BaseModel):
    """Changes the title of this chat."""

    title: Annotated[str, Field(min_length=1, max_length=80)]


TOOL: ChatCompletionFunctionToolParam = {
    "type": "function",
    "function": {"name": "rename_chat", "parameters": RenameChat.model_json_schema()},
}


async def ask(turns: list[Turn]) -> AsyncGenerator[str | RenameChat, None]:
    """Yields the text of the answer, and then the model's call of the tool, if any. Closing it closes the request."""
    text = ""
    arguments = ""
    finish_reason = None
    messages = prompt(turns)
    async with aclosing(request(client, messages) if client else script.answer(messages[-1])) as choices:
        while choice := await next_choice(choices):
            finish_reason = choice.finish_reason or finish_reason
            if not choice.delta:
                continue
            # The chat takes one call at a time, so it ignores any further ones.
            for call in choice.delta.tool_calls or []:
                if not call.index and call.function:
                    arguments += call.function.arguments or ""
            delta = choice.delta.content or choice.delta.refusal or ""
            text += delta
            if len(text) + len(arguments) > MAX_CHARACTERS:
                raise AnswerFailed("length")
            if delta:
                yield delta

    if finish_reason not in NATURAL_ENDS:
        raise AnswerFailed(REASONS.get(finish_reason, "model"))
    if arguments:
        yield RenameChat.model_validate_json(arguments)
    elif not text.strip():
        raise AnswerFailed("empty")


async def request(client: AsyncOpenAI, messages: list[ChatCompletionMessageParam]) -> AsyncGenerator[Choice, None]:
    async with await client.chat.completions.create(model=NAME, messages=messages, tools=[TOOL], stream=True) as chunks:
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
        raise AnswerFailed(REASONS.get(error.code) or REASONS.get(status, "model")) from error


def prompt(turns: list[Turn]) -> list[ChatCompletionMessageParam]:
    messages: list[ChatCompletionMessageParam] = []
    for turn in turns:
        # The model's filter may have rejected this question, and would then reject all later ones.
        if turn is not turns[-1] and not turn["parts"] and turn["ending"] and turn["ending"]["end"] == "failed":
            continue
        messages.append({"role": "user", "content": turn["question"]})
        # Some models require the roles to alternate.
        text = None if turn["parts"] or turn is turns[-1] else "(interrupted)"
        for part in turn["parts"]:
            if part["type"] == "text":
                text = part["text"]
                continue
            id = part["toolCallId"]
            function = {"name": "rename_chat", "arguments": json.dumps(part["input"])}
            output = part.get("output", "The user did not approve this call.")
            calls: Any = [{"id": id, "type": "function", "function": function}]
            messages.append({"role": "assistant", "content": text, "tool_calls": calls})
            messages.append({"role": "tool", "tool_call_id": id, "content": output})
            text = None
        if text:
            messages.append({"role": "assistant", "content": text})
    return messages
