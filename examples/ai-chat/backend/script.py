"""A scripted model, so that the example runs without an account."""

import asyncio
import json
from collections.abc import AsyncGenerator

from openai.types.chat import ChatCompletionMessageParam
from openai.types.chat.chat_completion_chunk import Choice

INTRODUCTION = """I am a scripted model, not an AI. I write slowly, to give you time for four experiments.

1. Reload this page. The answer starts again from its first word, catches up at once, and continues.

2. Open this address in a second tab. Both tabs show the same words at the same time.

3. Press Stop in either tab. The backend stops asking the model, and keeps what I have written so far.

4. Ask me to rename this chat. That tool needs your approval, which you can give in either tab.

This works because the answer does not belong to your request. The backend also sends it to a Wingbeat topic that \
has a history, and each tab reads that topic from the beginning.

To talk to a real model, set MODEL_URL, MODEL_NAME and MODEL_KEY, and start the example again."""

AFTER_TOOL = "If you reload now, the page rebuilds this whole message, including the part before your decision."


async def answer(message: ChatCompletionMessageParam) -> AsyncGenerator[Choice, None]:
    content = str(message.get("content"))
    wants_tool = message["role"] == "user" and "rename" in content.lower()
    text = INTRODUCTION
    if wants_tool:
        text = "I have thought of a better title."
    elif message["role"] == "tool":
        text = f"{content} {AFTER_TOOL}"

    for word in text.split(" "):
        await asyncio.sleep(0.12)
        yield Choice.model_validate({"index": 0, "delta": {"content": f"{word} "}})
    call = {"index": 0, "function": {"name": "rename_chat", "arguments": json.dumps({"title": "Four experiments"})}}
    delta = {"tool_calls": [call] if wants_tool else []}
    yield Choice.model_validate({"index": 0, "delta": delta, "finish_reason": "stop"})
