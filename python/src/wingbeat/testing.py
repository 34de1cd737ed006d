"""Fakes of `Api` and `AsyncApi` for your tests. They check arguments as the real ones do, and need no server.

def test_shipping(monkeypatch):
    fake = FakeApi()
    monkeypatch.setattr(shop, "api", fake)
    shop.ship(order=12)
    assert fake.messages == [{"topic": "inbox:7", "event": "shipped", "payload": {"order": 12}}]
"""

import asyncio
import copy
import json
import threading
from concurrent.futures import Future, wait
from typing import Any
from urllib.parse import parse_qsl

from wingbeat._answer import Chunk
from wingbeat._api import Api
from wingbeat._arguments import text, user_id, wrong_type
from wingbeat._async_api import AsyncApi
from wingbeat._error import WingbeatError
from wingbeat._fake_state import pieces_among, state_after
from wingbeat._lifecycle import Ending, State
from wingbeat._operations import Body, Operation, Request, Result
from wingbeat._process import PerProcess
from wingbeat._secret import hides_arguments
from wingbeat._stream import Stream, running_future

__all__ = ["FakeApi", "FakeAsyncApi"]

_URL = "http://wingbeat.invalid"
_KEY = "fake"


class _Fake:
    """What both fakes add to the real methods."""

    def __init__(self) -> None:
        self.messages: list[dict[str, Any]] = []
        """The broadcasts, as `{"topic", "event", "payload"}`, one for each topic. Answers have the event `piece`."""
        self.calls: list[dict[str, Any]] = []
        """The kicks, disconnects and revocations, as `{"route", "body"}`."""
        self.presences: dict[str, dict[str, Any]] = {}
        """What `presence` returns for each topic."""
        self.online_users: set[Any] = set()
        """The IDs that `online` returns."""
        self._failure = WingbeatError("the fake was told to fail")
        # None stands for all calls.
        self._failures_left: int | None = 0
        self._lock = threading.RLock()
        self._answers = _Answers(self)

    def streamed(self, topic: str) -> str:
        """Return the text so far of the topic's latest answer, or an empty string.

        After a retry, this is the text of the latest attempt.
        """
        pieces = self._pieces(topic)
        state = state_after(pieces) or State("")
        latest = (state.answer, state.attempt)
        return "".join(it.get("text", "") for it in pieces if (it.get("answer", ""), it.get("attempt", "")) == latest)

    def ending(self, topic: str) -> Ending | None:
        """Return how the topic's latest answer ended, or None if it is still running or there is none."""
        state = self._state(topic)
        return Ending(end=state.end, reason=state.reason) if state and state.end else None

    def fail(self, error: WingbeatError | None = None, times: int | None = None) -> None:
        """Make calls fail immediately, without retries.

        By default, every call fails with the code `connection` until you call `reset`. Pass `times` to fail only that
        many calls.
        """
        if error is not None and not isinstance(error, WingbeatError):
            raise wrong_type("error", "a WingbeatError", error)
        if times is not None and type(times) is not int:
            raise wrong_type("times", "a number of calls", times)
        if times is not None and times < 0:
            raise ValueError(f"times: expected 0 or more, found {times}")
        self._failure = error or WingbeatError("the fake was told to fail")
        self._failures_left = times

    def reset(self) -> None:
        """Clear all messages, calls, presences and online users, and stop failing."""
        self.messages = []
        self.calls = []
        self.presences = {}
        self.online_users = set()
        self._failures_left = 0

    def _pieces(self, topic: str) -> list[dict[str, Any]]:
        name = text("topic", topic)
        return pieces_among(it["payload"] for it in self.messages if it["topic"] == name and it["event"] == "piece")

    def _state(self, topic: str) -> State | None:
        return state_after(self._pieces(topic))

    def _take_failure(self) -> WingbeatError | None:
        with self._lock:
            if self._failures_left == 0:
                return None
            if self._failures_left is not None:
                self._failures_left -= 1
        # An exception that is raised again would keep its earlier tracebacks.
        return self._failure.with_traceback(None)

    def _run(self, operation: Operation[Result]) -> Result:
        try:
            request = next(operation)
            if failure := self._take_failure():
                raise failure
            while True:
                request = operation.send(self._respond(request))
        except StopIteration as stop:
            result: Result = stop.value
            return result

    def _respond(self, request: Request) -> Body:
        body = json.loads(request.body or b"{}")
        topic = dict(parse_qsl(request.query[1:])).get("topic", "")
        match request.route:
            case "broadcast":
                for name in body.get("topics") or [body["topic"]]:
                    self._record(name, body["event"], copy.deepcopy(body.get("payload")))
            case "batch":
                for message in body["messages"]:
                    self._record(message["topic"], message["event"], message.get("payload"))
            case "answers":
                return {"answers": [state and state._asdict() for state in map(self._state, body["topics"])]}
            case "presence":
                listed = self.presences.get(topic, {})
                return {"presences": {user_id(user): copy.deepcopy(entry) for user, entry in listed.items()}}
            case "online":
                return {"users": [user_id(user) for user in self.online_users]}
            case "topic":
                return {"members": 0, "history": None}
            case "user":
                return {"connections": []}
            case route:
                self.calls.append({"route": route, "body": body})
        return {}

    def _record(self, topic: str, event: str, payload: Any) -> None:
        self.messages.append({"topic": topic, "event": event, "payload": payload or {}})
        # Only an ask, a Stop, or a first or last piece can end another attempt.
        if event == "piece" and payload and (not payload.get("n") or "end" in payload):
            self._answers.handle_change(topic)


class _Answers:
    """Replaces the `Sender` and the `Poller`. It records each piece, and passes on each state, at once."""

    def __init__(self, fake: _Fake) -> None:
        self._fake = fake
        self._streams: list[Stream] = []

    @property
    def streams(self) -> list[Stream]:
        return self._streams.copy()

    def read(self, topic: str) -> Future[State | None]:
        state: Future[State | None] = running_future()
        state.set_result(self._fake._state(topic))
        return state

    def watch(self, stream: Stream) -> None:
        stream.handle_state(self._fake._state(stream.topic))

    def watch_soon(self, stream: Stream) -> None:
        self.watch(stream)

    def handle_change(self, topic: str) -> None:
        for stream in self.streams:
            if stream.topic == topic:
                self.watch(stream)

    def open(self, stream: Stream) -> None:
        if failure := self._fake._take_failure():
            stream.done.set_result(failure)
        self._streams.append(stream)

    def start(self, stream: Stream) -> None:
        self._send(stream)
        # The state may have changed since the first check, and no poll follows.
        self.watch(stream)

    def write(self, stream: Stream, chunk: Chunk) -> None:
        stream.answer.write(chunk, 0)
        self._send(stream)

    def finish(self, stream: Stream) -> Future[WingbeatError | None]:
        with self._fake._lock:
            stream.answer.finish(stream.result())
            self._send(stream)
            if stream in self._streams:
                self._streams.remove(stream)
            if not stream.is_done:
                stream.done.set_result(stream.closed_error)
        return stream.done

    def close(self) -> None:
        for stream in self.streams:
            stream.handle_close()
            if not stream.has_on_end and stream.answer.has_started:
                self.finish(stream)

    def _send(self, stream: Stream) -> None:
        with self._fake._lock:
            while not stream.is_done and (piece := stream.answer.take_piece(0)):
                self._fake._record(stream.topic, "piece", piece)


class _Backend:
    def __init__(self, fake: _Fake, timeout: float) -> None:
        self._fake = fake
        self._timeout = timeout
        self.sender = self.poller = fake._answers

    def run(self, operation: Operation[Result]) -> Result:
        return self._fake._run(operation)

    def close(self) -> None:
        self.sender.close()
        wait([stream.done for stream in self.sender.streams], self._timeout)


class _AsyncBackend:
    def __init__(self, fake: _Fake, timeout: float) -> None:
        self._fake = fake
        self._timeout = timeout
        self.sender = self.poller = fake._answers

    async def run(self, operation: Operation[Result]) -> Result:
        return self._fake._run(operation)

    async def close(self) -> None:
        self.sender.close()
        if running := [asyncio.wrap_future(stream.done) for stream in self.sender.streams]:
            await asyncio.wait(running, timeout=self._timeout)


class FakeApi(_Fake, Api):
    """A fake `Api` for your tests, which records what your code sends.

        fake = FakeApi()
        fake.broadcast("inbox:7", "shipped", {"order": 12})
        assert fake.messages == [{"topic": "inbox:7", "event": "shipped", "payload": {"order": 12}}]

    The fake has the same methods and argument checks as `Api`. It accepts the arguments of `Api`, but needs none of
    them. It manages answers as the server does, so a test can begin, stop and retry them. Workers learn of a change
    immediately, and no answer is ever `lost`.

    Use `streamed` and `ending` to check an answer, `fail` to simulate an outage, and `reset` to start over.

    Attributes:
        messages: The broadcasts so far, one for each topic, with the payload as a client would receive it. The pieces
            of a streamed answer have the event `piece`.
        calls: The kicks, disconnects and revocations so far, each with the `route` and `body` of its request.
        presences: The list that `presence` returns for each topic. It's empty until you set it.
        online_users: The users that `online` returns. It's empty until you set it.
    """

    @hides_arguments
    def __init__(
        self, url: str = _URL, key: str = _KEY, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        _Fake.__init__(self)
        Api.__init__(self, url, key, timeout=timeout, encoder=encoder)
        self._backend = PerProcess(lambda: _Backend(self, timeout))


class FakeAsyncApi(_Fake, AsyncApi):
    """Like `FakeApi`, but replaces an `AsyncApi`."""

    @hides_arguments
    def __init__(
        self, url: str = _URL, key: str = _KEY, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        _Fake.__init__(self)
        AsyncApi.__init__(self, url, key, timeout=timeout, encoder=encoder)
        self._backend = PerProcess(lambda: _AsyncBackend(self, timeout))
