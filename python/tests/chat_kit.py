"""A database in memory, and the bodies and chunks of a stored chat."""

import json
import threading

from api_proxy import PATIENCE


class Database:
    """Stores UTF-8, as a real database does."""

    def __init__(self):
        self.version = 0
        self._json = b"[]"
        self._changed = threading.Condition()

    @property
    def messages(self):
        return self.load()[1]

    def load(self):
        with self._changed:
            return self.version, json.loads(self._json)

    def save(self, version, messages):
        with self._changed:
            if version != self.version:
                return False
            self._json = json.dumps(messages, ensure_ascii=False).encode()
            self.version += 1
            self._changed.notify_all()
            return True

    def ended(self):
        """Waits until the latest answer has ended, and returns its message."""
        with self._changed:
            assert self._changed.wait_for(lambda: self.messages and self.messages[-1]["metadata"]["ending"], PATIENCE)
            return self.messages[-1]


def question(text="Why?", seen=None, id="q1"):
    return {"seen": seen, "messages": [{"id": id, "role": "user", "parts": [{"type": "text", "text": text}]}]}


def say(*words):
    yield {"type": "text-start", "id": "t"}
    for word in words:
        yield {"type": "text-delta", "id": "t", "delta": word}
    yield {"type": "text-end", "id": "t"}


def events(body):
    return [json.loads(event.removeprefix(b"data: ")) for event in body.split(b"\n\n") if event]
