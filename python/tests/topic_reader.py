"""Reads a topic from the real server, as a page would."""

import json

from api_proxy import PATIENCE
from websockets.sync.client import connect


class TopicReader:
    """Joins a topic with its whole history."""

    def __init__(self, websocket, topic):
        self._websocket = websocket
        websocket.send(json.dumps(["1", "1", topic, "phx_join", {"phx_history": {"last": 100_000}}]))
        self.reply = self.next("phx_reply")

    @staticmethod
    def connect(server, token=None):
        query = f"&token={token}" if token else ""
        return connect(f"{server.socket_url}/websocket?vsn=2.0.0{query}", proxy=None, max_size=None, max_queue=None)

    def next(self, event):
        """Returns the payload of the next message with this event."""
        while True:
            *_, name, payload = json.loads(self._websocket.recv(PATIENCE))
            if name == event:
                return payload

    def until(self, text):
        """Reads pieces until one ends with this text."""
        while not self.next("piece")["text"].endswith(text):
            pass

    def pieces(self):
        """Returns the remaining pieces of an answer, without repeats."""
        pieces = [self.next("piece")]
        while "end" not in pieces[-1]:
            piece = self.next("piece")
            if piece["n"] > pieces[-1]["n"]:
                pieces.append(piece)
        return pieces

    def answer(self):
        """Returns the text and the end of an answer, which must have no hole."""
        pieces = self.pieces()
        assert [piece["n"] for piece in pieces] == list(range(len(pieces)))
        return "".join(piece["text"] for piece in pieces), pieces[-1]["end"]
