"""The Python backend of the scenarios: `stored_chat` with `AsyncApi`, and one row for each message."""

import asyncio
import json
import os
import sqlite3
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

from aiohttp import ClientSession, ClientTimeout, web
from wingbeat import AsyncApi
from wingbeat.ai_sdk import Changes, Message, Turn, stored_chat

MODEL_URL = os.environ["MODEL_URL"]

api = AsyncApi(os.environ["WINGBEAT_URL"], os.environ["WINGBEAT_API_KEY"])
db = sqlite3.connect(os.environ["DATABASE"], timeout=60)
db.execute("PRAGMA synchronous = OFF")


class ProviderError(Exception):
    def __init__(self, status_code: int) -> None:
        super().__init__("SECRET")
        self.status_code = status_code


def load(chat: str) -> tuple[int, list[Message]]:
    [(version,)] = db.execute("SELECT version FROM chats WHERE id = ?", (chat,))
    rows = db.execute("SELECT json FROM messages WHERE chat = ? ORDER BY position", (chat,))
    return version, [json.loads(text) for (text,) in rows]


def save(chat: str, version: int, messages: list[Message], changes: Changes) -> bool:
    with db:
        query = "UPDATE chats SET version = version + 1 WHERE id = ? AND version = ?"
        if db.execute(query, (chat, version)).rowcount == 0:
            return False
        db.executemany("DELETE FROM messages WHERE chat = ? AND id = ?", [(chat, id) for id in changes.removed])
        rows = [(chat, message["id"], messages.index(message), json.dumps(message)) for message in changes.changed]
        db.executemany("REPLACE INTO messages VALUES (?, ?, ?, ?)", rows)
        return True


async def run_tool(http: ClientSession, chat: str, id: str) -> dict[str, Any]:
    async with http.post(f"{MODEL_URL}/tool/{chat}", json=id) as response:
        return {"type": "tool-output-available", "toolCallId": id, "output": await response.text()}


async def generate(chat: str, turn: Turn) -> AsyncIterator[dict[str, Any]]:
    """Translates the steps of a `ModelCall` into chunks."""
    async with ClientSession(timeout=ClientTimeout(), read_bufsize=2**20) as http:
        for call in turn.approved:
            yield await run_tool(http, chat, call["toolCallId"])
        has_text = False
        async with http.post(f"{MODEL_URL}/model/{chat}", json=turn.prompt()) as response:
            async for line in response.content:
                step = json.loads(line)
                if ("text" in step) != has_text:
                    yield {"type": "text-end" if has_text else "text-start", "id": "text"}
                has_text = "text" in step
                match step:
                    case {"text": text}:
                        yield {"type": "text-delta", "id": "text", "delta": text}
                    case {"tool": tool, "id": id}:
                        yield {"type": "tool-input-available", "toolCallId": id, "toolName": tool, "input": {}}
                        if tool == "pay":
                            yield {"type": "tool-approval-request", "toolCallId": id, "approvalId": f"for-{id}"}
                        if tool == "slow":
                            yield await run_tool(http, chat, id)
                    case {"status": status}:
                        raise ProviderError(status)
                    case {"finish": reason}:
                        yield {"type": "finish", "finishReason": reason}


async def route(request: web.Request) -> web.Response:
    id = request.match_info["id"]
    chat = stored_chat(api, f"answer:ann:{id}", load=partial(load, id), save_changes=partial(save, id))
    if request.method == "GET":
        reply = await chat.get()
    elif request.method == "DELETE":
        reply = await chat.stop(await request.json())
    else:
        reply = await chat.ask(await request.json(), partial(generate, id))
    return web.Response(body=reply.body, status=reply.status, headers=reply.headers)


async def main() -> None:
    app = web.Application()
    app.router.add_route("*", "/{id}", route)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    print(f"listening on 127.0.0.1:{runner.addresses[0][1]}", flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
