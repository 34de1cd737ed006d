"""Converts the `turns` table of this example's earlier versions. A new application doesn't need this file."""

import json
import sqlite3
from typing import Any

LOST = {"end": "failed", "reason": "lost"}
# The first version stored an answer as text, and its ending as one of these words.
ENDINGS = {
    "done": {"end": "ok", "reason": None},
    "stopped": {"end": "stopped", "reason": "user"},
    "failed": {"end": "failed", "reason": "error"},
}


def migrate(db: sqlite3.Connection) -> None:
    """Takes the write lock first, because several processes may start together."""
    db.execute("BEGIN IMMEDIATE")
    if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 'turns'").fetchone():
        return
    db.row_factory = sqlite3.Row
    for user, chat in db.execute("SELECT user, chat FROM turns GROUP BY 1, 2 ORDER BY min(number)").fetchall():
        rows = db.execute("SELECT * FROM turns WHERE user = ? AND chat = ? ORDER BY number", (user, chat))
        turns = [dict(row) for row in rows]
        title = turns[0].get("title") or turns[0]["question"][:80]
        messages = [message for turn in turns for message in messages_of(turn, turn is turns[-1])]
        db.execute("INSERT INTO chats VALUES (NULL, ?, ?, ?, 1, ?)", (user, chat, title, json.dumps(messages)))
    db.execute("DROP VIEW IF EXISTS turns_now")
    db.execute("DROP TABLE turns")


def messages_of(turn: dict[str, Any], is_last: bool) -> list[dict[str, Any]]:
    parts: list[dict[str, Any]]
    if "parts" in turn:
        parts = json.loads(turn["parts"])
        ending = json.loads(turn["ending"]) or LOST
    else:
        parts = [{"type": "text", "text": turn["answer"]}] if turn["answer"] else []
        ending = ENDINGS.get(turn["ending"], LOST)
    for part in parts:
        if part.get("state") == "approval-requested" and is_last and ending["end"] == "ok":
            part["approval"] = {"id": part["approval"]["id"]}
        elif part.get("state") == "approval-responded" and part["approval"]["approved"]:
            part.update(state="output-error", errorText="The answer was interrupted. The tool may have run.")
        elif part.get("state") in ("approval-requested", "approval-responded"):
            part.update(state="output-denied", approval={**part["approval"], "approved": False})
    metadata = {"answer": "0" * 20, "ending": ending}
    return [
        {"id": turn["id"], "role": "user", "parts": [{"type": "text", "text": turn["question"]}]},
        {"id": f"{turn['id']}-answer", "role": "assistant", "parts": parts, "metadata": metadata},
    ]
