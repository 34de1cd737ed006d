"""Stores sessions and chats in SQLite. Each query names the user, so nobody can reach another user's chat."""

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager

from wingbeat.ai_sdk import Message

from .migration import migrate

DATABASE = os.environ.get("DATABASE", "chats.sqlite")
MAX_ANSWERS_PER_MINUTE = int(os.environ.get("MAX_ANSWERS_PER_MINUTE", "10"))
MAX_BYTES_PER_USER = 100_000_000

SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS sessions (token TEXT PRIMARY KEY, user TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS requests (user TEXT NOT NULL, at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP);
CREATE TABLE IF NOT EXISTS chats (
    number INTEGER PRIMARY KEY,
    user TEXT NOT NULL,
    id TEXT NOT NULL,
    title TEXT NOT NULL,
    version INTEGER NOT NULL,
    messages TEXT NOT NULL,
    UNIQUE (user, id)
);
"""


class LimitReached(Exception):
    """The user can't ask now. The message is for the user."""


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(DATABASE, timeout=30)) as db, db:
        yield db


def create_tables() -> None:
    with transaction() as db:
        db.executescript(SCHEMA)
        migrate(db)


def list_chats(user: str) -> list[dict[str, str]]:
    with transaction() as db:
        rows = db.execute("SELECT id, title FROM chats WHERE user = ? ORDER BY number DESC", (user,))
        return [{"id": chat, "title": title} for chat, title in rows]


def rename_chat(user: str, chat: str, title: str) -> None:
    with transaction() as db:
        db.execute("UPDATE chats SET title = ? WHERE user = ? AND id = ?", (title, user, chat))


def load(user: str, chat: str) -> tuple[int, list[Message]]:
    with transaction() as db:
        row = db.execute("SELECT version, messages FROM chats WHERE user = ? AND id = ?", (user, chat)).fetchone()
    return (row[0], json.loads(row[1])) if row else (0, [])


def save(user: str, chat: str, version: int, messages: list[Message]) -> bool:
    """Changes nothing and returns false if the chat no longer has this version."""
    query = """INSERT INTO chats (user, id, title, version, messages) VALUES (?, ?, ?, ?, ?) ON CONFLICT (user, id)
               DO UPDATE SET version = excluded.version, messages = excluded.messages WHERE version = ?"""
    title = messages[0]["parts"][0]["text"][:80]
    with transaction() as db:
        return db.execute(query, (user, chat, title, version + 1, json.dumps(messages), version)).rowcount > 0


def count_question(user: str) -> None:
    """Applies the user's limits. Its first write takes the lock, so that requests are checked one at a time."""
    with transaction() as db:
        db.execute("DELETE FROM requests WHERE at <= datetime('now', '-1 minute')")
        [recent] = db.execute("SELECT count(*) FROM requests WHERE user = ?", (user,)).fetchone()
        if recent >= MAX_ANSWERS_PER_MINUTE:
            raise LimitReached("You are asking too quickly. Try again in a minute.")
        [stored_bytes] = db.execute("SELECT total(length(messages)) FROM chats WHERE user = ?", (user,)).fetchone()
        if stored_bytes >= MAX_BYTES_PER_USER:
            raise LimitReached("Your chats have used up your storage.")
        db.execute("INSERT INTO requests (user) VALUES (?)", (user,))
