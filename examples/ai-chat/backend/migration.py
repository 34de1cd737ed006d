"""Converts a database that the example of Wingbeat 0.1 has written. A new application doesn't need this file."""

import sqlite3

COPY_TURNS = """
INSERT INTO turns (number, user, chat, id, question, parts, ending)
SELECT number, user, chat, id, question,
    iif(answer = '', json_array(), json_array(json_object('type', 'text', 'text', answer))),
    CASE ending
        WHEN 'done' THEN json_object('end', 'ok', 'reason', NULL)
        WHEN 'stopped' THEN json_object('end', 'stopped', 'reason', 'user')
        WHEN 'failed' THEN json_object('end', 'failed', 'reason', 'error')
        ELSE json_object('end', 'failed', 'reason', 'lost')
    END
FROM earlier_turns
"""


def migrate(db: sqlite3.Connection, create_turns: str) -> None:
    """Takes the write lock first, because several processes may start together."""
    db.execute("BEGIN IMMEDIATE")
    if db.execute("SELECT 1 FROM sqlite_master WHERE name = 'turns_now'").fetchone():
        db.execute("DROP VIEW turns_now")
        db.execute("ALTER TABLE turns RENAME TO earlier_turns")
        db.execute(create_turns)
        db.execute(COPY_TURNS)
        db.execute("DROP TABLE earlier_turns")
