"""Stores chats in SQLite. Each query names the user, so nobody can reach another user's chat."""

import os
import secrets
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Literal

DATABASE = os.environ.get("DATABASE", "chats.sqlite")

# An answer counts as lost if its worker has not saved it for this long.
LEASE_SECONDS = 30
MAX_TURNS_PER_CHAT = 100
MAX_TURNS_PER_USER = 10_000
MAX_RUNNING_PER_USER = 5

SCHEMA = f"""
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS turns (
    number INTEGER PRIMARY KEY,
    user TEXT NOT NULL,
    chat TEXT NOT NULL,
    id TEXT NOT NULL,
    topic TEXT NOT NULL UNIQUE,
    question TEXT NOT NULL,
    answer TEXT NOT NULL DEFAULT '',
    ending TEXT,
    should_stop INTEGER NOT NULL DEFAULT FALSE,
    saved_at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE (user, chat, id)
);
CREATE VIEW IF NOT EXISTS turns_now AS
SELECT *, coalesce(ending, iif(saved_at > datetime('now', '-{LEASE_SECONDS} seconds'), 'running', 'lost')) AS state
FROM turns;
"""

Ending = Literal["done", "stopped", "failed", "lost"]


@dataclass
class Turn:
    """A question and its answer. `id` is the id that the page gave to the question."""

    id: str
    topic: str
    question: str
    answer: str = ""
    state: Literal["running"] | Ending = "running"

    @property
    def answer_id(self) -> str:
        return f"{self.id}-answer"


class Refused(Exception):
    """The chat cannot take this question. The message is for the user."""


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(DATABASE)) as db, db:
        yield db


def create_tables() -> None:
    with transaction() as db:
        db.executescript(SCHEMA)


def list_chats(user: str) -> list[dict[str, str]]:
    """Returns the user's 100 newest chats. The title of a chat is the start of its first question."""
    query = """SELECT chat, substr(question, 1, 80), min(number) AS first FROM turns
               WHERE user = ? GROUP BY chat ORDER BY first DESC LIMIT 100"""
    with transaction() as db:
        return [{"id": chat, "title": title} for chat, title, _ in db.execute(query, (user,))]


def load_turns(user: str, chat: str) -> list[Turn]:
    query = "SELECT id, topic, question, answer, state FROM turns_now WHERE user = ? AND chat = ? ORDER BY number"
    with transaction() as db:
        return [Turn(*row) for row in db.execute(query, (user, chat))]


def add_turn(user: str, chat: str, question_id: str, question: str) -> Turn:
    # Each answer needs a new topic, because the page reads the topic's whole history.
    turn = Turn(question_id, f"answer:{user}:{secrets.token_hex(16)}", question)
    with transaction() as db:
        # Take the write lock before the checks, so that two questions at once cannot both pass.
        db.execute("BEGIN IMMEDIATE")
        rows = db.execute("SELECT chat, id, state FROM turns_now WHERE user = ?", (user,)).fetchall()
        states = {id: state for other_chat, id, state in rows if other_chat == chat}
        if question_id in states:
            raise Refused("This question was already sent.")
        if "running" in states.values():
            raise Refused("This chat is still answering. Wait, or stop the answer.")
        if len(states) >= MAX_TURNS_PER_CHAT:
            raise Refused(f"A chat holds at most {MAX_TURNS_PER_CHAT} questions. Start a new chat.")
        if len(rows) >= MAX_TURNS_PER_USER:
            raise Refused(f"You have used all of your {MAX_TURNS_PER_USER} questions.")
        if sum(state == "running" for _, _, state in rows) >= MAX_RUNNING_PER_USER:
            raise Refused(f"At most {MAX_RUNNING_PER_USER} answers can run at once. Wait, or stop one.")
        db.execute(
            "INSERT INTO turns (user, chat, id, topic, question) VALUES (?, ?, ?, ?, ?)",
            (user, chat, turn.id, turn.topic, question),
        )
    return turn


def request_stop(user: str, chat: str, question_id: str) -> None:
    query = "UPDATE turns SET should_stop = TRUE WHERE user = ? AND chat = ? AND id = ?"
    with transaction() as db:
        db.execute(query, (user, chat, question_id))


def save_progress(turn: Turn) -> bool:
    """Saves the answer so far, which renews its lease. Returns whether the user wants to stop it."""
    query = """UPDATE turns SET answer = ?, saved_at = CURRENT_TIMESTAMP
               WHERE topic = ? AND ending IS NULL RETURNING should_stop"""
    with transaction() as db:
        return db.execute(query, (turn.answer, turn.topic)).fetchall() == [(True,)]


def finish(turn: Turn, ending: Ending) -> None:
    with transaction() as db:
        db.execute("UPDATE turns SET answer = ?, ending = ? WHERE topic = ?", (turn.answer, ending, turn.topic))
