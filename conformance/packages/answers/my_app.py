"""What the manual's Python listings leave to the reader: a login, a model, a database and the application."""

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Annotated

from fastapi import Depends, FastAPI
from openai import OpenAI
from wingbeat import Ending, Ticket
from wingbeat.ai_sdk import Message

MODEL = "mock"
DATABASE = os.environ["DATABASE"]
ANSWER = Path(f"{DATABASE}.json")

User = Annotated[str, Depends(lambda: "ann")]


def query(sql: str, *values: object) -> list[tuple[int, str]]:
    with closing(sqlite3.connect(DATABASE, timeout=30)) as db, db:
        db.execute("CREATE TABLE IF NOT EXISTS chats (id TEXT PRIMARY KEY, version INTEGER, messages TEXT)")
        return db.execute(sql, values).fetchall()


async def load(chat: str) -> tuple[int, list[Message]]:
    [(version, messages)] = query("SELECT version, messages FROM chats WHERE id = ?", chat) or [(0, "[]")]
    return version, json.loads(messages)


async def save(chat: str, version: int, messages: list[Message]) -> bool:
    sql = """INSERT INTO chats VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE
             SET version = excluded.version, messages = excluded.messages WHERE version = ? RETURNING version, id"""
    return bool(query(sql, chat, version + 1, json.dumps(messages), version))


def ask_model(question: str) -> Iterator[str]:
    os.write(1, f"asking in process {os.getpid()}\n".encode())
    messages = [{"role": "user", "content": question}]
    with OpenAI().chat.completions.create(model=MODEL, messages=messages, stream=True) as chunks:
        for chunk in chunks:
            yield chunk.choices[0].delta.content or ""


def store_answer(_: Ticket, text: str, ending: Ending) -> None:
    ANSWER.with_suffix(".new").write_text(json.dumps({"text": text, "ending": ending}))
    ANSWER.with_suffix(".new").replace(ANSWER)


# The listings import this module, so these functions import them late.
def chat_app() -> FastAPI:
    from routes import router

    app = FastAPI()
    app.include_router(router)
    return app


def jobs_app() -> FastAPI:
    from jobs import router

    app = FastAPI()
    app.include_router(router)
    app.get("/api/chat/{chat}")(lambda: json.loads(ANSWER.read_text()) if ANSWER.exists() else {"text": ""})
    return app
