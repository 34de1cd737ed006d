"""Stores sessions and chats in SQLite. Each query names the user, so nobody can reach another user's chat."""

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any, TypedDict

from wingbeat import Ending

from .migration import migrate

DATABASE = os.environ.get("DATABASE", "chats.sqlite")
MAX_ANSWERS_PER_MINUTE = int(os.environ.get("MAX_ANSWERS_PER_MINUTE", "10"))
MAX_TURNS_PER_CHAT = 100
MAX_TURNS_PER_USER = 10_000

TURNS = """
CREATE TABLE IF NOT EXISTS turns (
    number INTEGER PRIMARY KEY,
    user TEXT NOT NULL,
    chat TEXT NOT NULL,
    id TEXT NOT NULL,
    question TEXT NOT NULL,
    title TEXT,
    parts TEXT NOT NULL DEFAULT '[]',
    ending TEXT NOT NULL DEFAULT 'null',
    completed_answer TEXT NOT NULL DEFAULT '',
    UNIQUE (user, chat, id)
)
"""
SCHEMA = f"""
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS sessions (token TEXT PRIMARY KEY, user TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS requests (user TEXT NOT NULL, at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP);
{TURNS};
"""

# A part of an assistant's message, in the AI SDK's format: some text, or a call of a tool.
Part = dict[str, Any]


class Turn(TypedDict):
    """A question and the assistant's message. `id` is the ID that the page gave to the question."""

    id: str
    question: str
    parts: list[Part]
    ending: Ending | None


class Rejected(Exception):
    """The chat cannot take this request. The message is for the user."""


class Busy(Rejected):
    """The chat takes the question after its running answer."""


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(DATABASE, timeout=30)) as db, db:
        yield db


def create_tables() -> None:
    with transaction() as db:
        db.executescript(SCHEMA)
        migrate(db, TURNS)


def list_chats(user: str) -> list[dict[str, str]]:
    """Returns the user's chats, the newest first. A chat's first turn holds its title."""
    query = """SELECT chat, coalesce(title, substr(question, 1, 80)), min(number) AS first FROM turns
               WHERE user = ? GROUP BY chat ORDER BY first DESC"""
    with transaction() as db:
        return [{"id": chat, "title": title} for chat, title, _ in db.execute(query, (user,))]


def rename_chat(user: str, chat: str, title: str) -> None:
    with transaction() as db:
        db.execute("UPDATE turns SET title = ? WHERE user = ? AND chat = ?", (title, user, chat))


def load_turns(user: str, chat: str) -> list[Turn]:
    query = "SELECT id, question, parts, ending FROM turns WHERE user = ? AND chat = ? ORDER BY number"
    with transaction() as db:
        rows = db.execute(query, (user, chat)).fetchall()
    return [Turn(id=id, question=text, parts=json.loads(parts), ending=json.loads(end)) for id, text, parts, end in rows]


def add_question(user: str, chat: str, id: str, question: str, is_answering: bool) -> list[Turn]:
    """Stores each ID once. Returns the chat's turns if the question needs an answer, and otherwise none."""
    with transaction() as db:
        db.execute("BEGIN IMMEDIATE")
        turns = load_turns(user, chat)
        if any(turn["id"] == id for turn in turns):
            # The first request may have failed after it stored the question.
            is_unanswered = turns[-1]["id"] == id and not (is_answering or turns[-1]["ending"] or turns[-1]["parts"])
            return turns if is_unanswered else []
        if is_answering:
            raise Busy
        count_request(db, user)
        if len(turns) >= MAX_TURNS_PER_CHAT:
            raise Rejected(f"A chat holds at most {MAX_TURNS_PER_CHAT} questions. Start a new chat.")
        if db.execute("SELECT count(*) FROM turns WHERE user = ?", (user,)).fetchone()[0] >= MAX_TURNS_PER_USER:
            raise Rejected(f"You have used all of your {MAX_TURNS_PER_USER:,} questions.")
        db.execute("INSERT INTO turns (user, chat, id, question) VALUES (?, ?, ?, ?)", (user, chat, id, question))
    return [*turns, Turn(id=id, question=question, parts=[], ending=None)]


def add_decision(user: str, chat: str, approval: str, is_approved: bool) -> list[Turn]:
    """Records the user's decision about the tool call that ends the chat, and returns the chat's turns."""
    with transaction() as db:
        count_request(db, user)
        turns = load_turns(user, chat)
        call = turns[-1]["parts"][-1] if turns and turns[-1]["parts"] else {}
        if call.get("state") != "approval-requested" or call["approval"]["id"] != approval:
            raise Rejected("This request was already answered.")
        call.update(state="approval-responded", approval={"id": approval, "approved": is_approved})
        query = "UPDATE turns SET parts = ?, ending = 'null' WHERE user = ? AND chat = ? AND id = ?"
        db.execute(query, (json.dumps(turns[-1]["parts"]), user, chat, turns[-1]["id"]))
    return turns


def undo_decision(user: str, chat: str, turn: Turn) -> None:
    """Takes back a decision whose answer could not begin, so that the user can send it again."""
    query = """UPDATE turns SET parts = json_set(parts, '$[#-1].state', 'approval-requested'),
               ending = json_object('end', 'ok', 'reason', NULL) WHERE user = ? AND chat = ? AND id = ?"""
    with transaction() as db:
        db.execute(query, (user, chat, turn["id"]))


def save_answer(user: str, chat: str, turn: Turn, answer: str, ending: Ending) -> None:
    """Does nothing once this answer or a later one is complete, because a worker that was cut off may save last."""
    query = """UPDATE turns SET parts = ?, ending = ?, completed_answer = iif(?, ?, completed_answer)
               WHERE user = ? AND chat = ? AND id = ? AND completed_answer < ?"""
    # This joins the halves of an emoji that came in two chunks, and replaces a half that stays alone.
    parts = json.dumps(turn["parts"], ensure_ascii=False).encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    changes = (parts, json.dumps(ending), ending["end"] == "ok", answer)
    with transaction() as db:
        db.execute(query, (*changes, user, chat, turn["id"], answer))


def count_request(db: sqlite3.Connection, user: str) -> None:
    """Applies the rate limit. Its first write also takes the lock, so that requests are checked one at a time."""
    db.execute("DELETE FROM requests WHERE at <= datetime('now', '-1 minute')")
    if db.execute("SELECT count(*) FROM requests WHERE user = ?", (user,)).fetchone()[0] >= MAX_ANSWERS_PER_MINUTE:
        raise Rejected("You are asking too quickly. Try again in a minute.")
    db.execute("INSERT INTO requests (user) VALUES (?)", (user,))
