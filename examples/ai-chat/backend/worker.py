"""Writes one answer: runs an approved tool, asks the model, streams the text through Wingbeat, and stores it."""

import asyncio
import json
import logging
import os
import secrets
from collections.abc import AsyncIterator
from contextlib import aclosing

from wingbeat import AsyncApi, Ending, Ticket, WingbeatError

from . import model, store

api = AsyncApi(os.environ["WINGBEAT_URL"], os.environ["WINGBEAT_API_KEY"])
log = logging.getLogger(__name__)
# The event loop keeps only weak references to its tasks.
tasks: set[asyncio.Task[None]] = set()


def start(ticket: Ticket, user: str, chat: str, turns: list[store.Turn]) -> None:
    """All arguments are JSON, so you can pass them to a job queue instead."""
    task = asyncio.create_task(work(ticket, user, chat, turns))
    tasks.add(task)
    task.add_done_callback(handle_done)


def handle_done(task: asyncio.Task[None]) -> None:
    tasks.discard(task)
    error = None if task.cancelled() else task.exception()
    if isinstance(error, WingbeatError):
        log.warning("an answer was not delivered: %s", error)
    elif error:
        log.error("an answer has failed", exc_info=error)


async def work(ticket: Ticket, user: str, chat: str, turns: list[store.Turn]) -> None:
    async def save(ending: Ending) -> None:
        await asyncio.to_thread(store.save_answer, user, chat, turns[-1], ticket["answer"], ending)

    await api.stream(ticket, events(user, chat, turns), on_end=save)


async def events(user: str, chat: str, turns: list[store.Turn]) -> AsyncIterator[str]:
    """Yields the answer in the AI SDK's format, and adds it to the parts of the last turn."""
    parts = turns[-1]["parts"]
    yield event(type="start", messageId=message_id(turns[-1]))
    if parts:
        yield await run_tool(user, chat, parts[-1])

    text = {"type": "text", "text": ""}
    async with aclosing(model.ask(turns)) as outputs:
        async for output in outputs:
            if isinstance(output, model.RenameChat):
                yield request_approval(parts, output)
                continue
            if not text["text"]:
                parts.append(text)
                yield event(type="text-start", id="text")
            text["text"] += output
            yield event(type="text-delta", id="text", delta=output)
    if text["text"]:
        yield event(type="text-end", id="text")
    yield event(type="finish")


def request_approval(parts: list[store.Part], arguments: model.RenameChat) -> str:
    id = f"call_{secrets.token_hex(12)}"
    call = {"toolCallId": id, "input": arguments.model_dump()}
    parts.append({"type": "tool-rename_chat", "state": "approval-requested", "approval": {"id": id}, **call})
    request = event(type="tool-approval-request", toolCallId=id, approvalId=id)
    return event(type="tool-input-available", toolName="rename_chat", **call) + request


async def run_tool(user: str, chat: str, call: store.Part) -> str:
    """Runs a call that the user has approved. A retried job runs it again, so a tool must be safe to repeat."""
    if not call["approval"]["approved"]:
        call.update(state="output-denied")
        return event(type="tool-output-denied", toolCallId=call["toolCallId"])
    await asyncio.to_thread(store.rename_chat, user, chat, call["input"]["title"])
    call.update(state="output-available", output="The chat was renamed.")
    return event(type="tool-output-available", toolCallId=call["toolCallId"], output=call["output"])


def message_id(turn: store.Turn) -> str:
    return f"{turn['id']}-answer"


def event(**fields: object) -> str:
    return f"data: {json.dumps(fields)}\n\n"
