"""Asks a model: the OpenAI-compatible API at MODEL_URL, or else a script."""

import asyncio
import os
from collections.abc import AsyncGenerator

from openai import AsyncOpenAI
from openai.types.chat import ChatCompletionMessageParam

from .store import Turn

URL = os.environ.get("MODEL_URL")
NAME = os.environ["MODEL_NAME"] if URL else "Scripted model"
# The client insists on a key, although local servers need none.
client = AsyncOpenAI(base_url=URL, api_key=os.environ.get("MODEL_KEY") or "none") if URL else None

# The values of `finish_reason` that providers give to a whole answer. Any other one may mean that it is cut off.
NATURAL_ENDS = ("stop", "stop_sequence", "end_turn", "eos", "eos_token")

SCRIPT = """I am a scripted model, not an AI, so I give the same answer to every question. I write slowly, \
to give you time for three experiments.

1. Reload this page. The answer starts again from its first word, catches up at once, and continues.

2. Open this address in a second tab. Both tabs show the same words at the same time.

3. Press Stop in either tab. The backend stops asking the model, and keeps what I have written so far.

This works because the answer does not belong to your request. The backend sends it to a Wingbeat topic that has a \
history, and each tab reads that topic from the beginning.

To talk to a real model, set MODEL_URL, MODEL_NAME and MODEL_KEY, and start the example again."""


class Unfinished(Exception):
    """The model's answer has ended early."""


async def ask(turns: list[Turn]) -> AsyncGenerator[str, None]:
    """Yields the text of the answer to the last question. Closing the generator closes the request."""
    if client is None:
        for word in SCRIPT.split(" "):
            await asyncio.sleep(0.12)
            yield f"{word} "
        return

    messages: list[ChatCompletionMessageParam] = []
    for turn in turns[:-1]:
        # Some models require the roles to alternate, so a question without an answer is left out.
        if turn.answer:
            messages.append({"role": "user", "content": turn.question})
            messages.append({"role": "assistant", "content": turn.answer})
    messages.append({"role": "user", "content": turns[-1].question})

    reason = None
    async with await client.chat.completions.create(model=NAME, messages=messages, stream=True) as chunks:
        async for chunk in chunks:
            # Some providers omit `choices` from a chunk with usage, or `delta` from a content filter's report.
            for choice in chunk.choices or []:
                reason = choice.finish_reason or reason
                if choice.delta and choice.delta.content:
                    yield choice.delta.content
    if reason not in NATURAL_ENDS:
        raise Unfinished(f"expected a whole answer, but the model's finish_reason is {reason}")
