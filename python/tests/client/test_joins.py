"""More topics than the server allows, revoked topics, and a gap on a live connection."""

import asyncio
import json
import time

import pytest
from client.kit import Link, api_of, failure_of, join, next_of, read_until, socket_of, until_logged
from websockets.asyncio.server import serve as serve_mock

from wingbeat import sign_token
from wingbeat.client import Socket

REVOKED = {"reason": "revoked"}


async def read_verdicts(socket, count):
    """Reads replies until this many topics are joined or have no room. Returns the joined ones, and all reasons."""
    joined, verdicts, reasons = [], 0, []
    while verdicts < count:
        message = await anext(socket)
        assert message.event == "phx_reply", message
        reasons.append(message.payload["response"].get("reason"))
        verdicts += reasons[-1] != "rate_limited"
        if message.payload["status"] == "ok":
            joined.append(message.topic)
    return joined, reasons


async def test_surplus_topics_wait_until_a_topic_is_left(server):
    async with socket_of(server) as socket:
        for n in range(700):
            socket.join(f"chat:{n}")
        joined, reasons = await read_verdicts(socket, 700)
        assert joined == [f"chat:{n}" for n in range(100)]
        assert reasons.count("too many channels joined") == 600

        # A surplus topic frees no place, and one that is about to get a place passes it on.
        for n in (699, 0, 1, 100):
            socket.leave(f"chat:{n}")
        joined, _ = await read_verdicts(socket, 2)
        assert sorted(joined) == ["chat:101", "chat:102"]
        await socket.push("chat:2", "ping")
    assert [message async for message in socket] == []


async def test_joins_keep_to_the_rate_of_the_server(serve, short_delays):
    server = serve("--allow", "chat:*=send", "--max-channels", "2000", WINGBEAT_JOIN_RATE="400/s:100")
    async with socket_of(server) as socket:
        for n in range(1_300):
            socket.join(f"chat:{n}")
        joined, reasons = await read_verdicts(socket, 1_300)
        assert len(set(joined)) == 1_300
        assert reasons.count("rate_limited") < 1_000


class Backend:
    """Signs tokens with the current permissions in `team:1` and `team:2`."""

    def __init__(self, server):
        self.server = server
        self.permissions = ["send"]
        self.failures = 0

    async def token(self):
        if self.failures:
            self.failures -= 1
            raise OSError("the backend is down")
        topics = {} if self.permissions is None else {"team:1": self.permissions, "team:2": self.permissions}
        return sign_token(self.server.secret, "bot", topics=topics)

    async def revoke(self, topics="team:1"):
        api = api_of(self.server)
        await api.revoke_topics("bot", topics)
        await api.close()


@pytest.mark.parametrize("failures", [0, 3])
async def test_revoked_topics_return_with_a_fresh_token(server, failures):
    backend = Backend(server)
    async with Socket(server.socket_url, token=backend.token) as socket:
        await join(socket, "team:1")
        await join(socket, "team:2")
        backend.permissions = ["presence"]
        backend.failures = failures
        await backend.revoke(["team:1", "team:2"])
        assert [await next_of(socket, "phx_error") for _ in range(2)] == [REVOKED, REVOKED]
        assert [(await next_of(socket, "phx_reply"))["status"] for _ in range(2)] == ["ok", "ok"]
        assert "send" in (await failure_of(socket.push("team:1", "ping")))[0]


@pytest.mark.parametrize(("is_fixed", "joins"), [(False, 1), (True, 3)])
async def test_a_revoked_topic_closes_if_the_next_token_is_rejected(server, is_fixed, joins):
    backend = Backend(server)
    fixed = await backend.token()
    async with Socket(server.socket_url, token=(lambda: fixed) if is_fixed else backend.token) as socket:
        await join(socket, "team:1")
        await join(socket, "chat:1")
        backend.permissions = None
        await backend.revoke()
        messages = await read_until(socket, "phx_close")
        assert [message.event for message in messages] == ["phx_error", *["phx_reply"] * joins, "phx_close"]
        assert (messages[-1].topic, messages[-1].payload) == ("team:1", REVOKED)
        assert await failure_of(socket.push("team:1", "ping")) == ("not_joined", False)
        await socket.push("chat:1", "ping")


async def test_a_revoked_topic_returns_after_a_lost_connection(server, caplog):
    backend = Backend(server)
    async with Link(server.socket_url) as link, Socket(link.url, token=backend.token) as socket:
        await join(socket, "team:1")
        revoking = asyncio.create_task(backend.revoke())
        await until_logged(caplog, "has revoked the token")
        link.cut()
        assert (await next_of(socket, "phx_reply"))["status"] == "ok"
        await socket.push("team:1", "ping")
        await revoking


class Script:
    """Plays the server for one client."""

    async def __aenter__(self):
        self._connections = asyncio.Queue()
        self._server = await serve_mock(self._accept, "127.0.0.1", 0)
        self.url = f"ws://127.0.0.1:{self._server.sockets[0].getsockname()[1]}/socket"
        return self

    async def __aexit__(self, *_):
        self._server.close()
        await self._server.wait_closed()

    async def accept(self):
        self.connection = await self._connections.get()

    async def answer_join(self, status, **response):
        """Returns the payload of the join."""
        self.join_ref, ref, topic, event, payload = json.loads(await self.connection.recv())
        assert event == "phx_join"
        reply = {"status": status, "response": response}
        await self.connection.send(json.dumps([self.join_ref, ref, topic, "phx_reply", reply]))
        return payload

    async def send(self, event, payload, at=None):
        await self.connection.send(json.dumps([self.join_ref, at, "team:1", event, payload]))

    async def _accept(self, connection):
        self._connections.put_nowait(connection)
        await connection.wait_closed()


async def test_temporary_rejections_do_not_use_up_the_join_after_a_revocation(short_delays):
    async with Script() as script, Socket(script.url) as socket:
        socket.join("team:1")
        await script.accept()
        await script.answer_join("ok")
        await script.send("phx_close", REVOKED)
        await script.answer_join("error", reason="rate_limited", retry_after_ms=5)
        await script.answer_join("error", reason="join crashed")
        # A revocation that interrupts the join is a new one.
        begin = time.monotonic()
        await script.answer_join("error", reason="revoked")
        await script.send("phx_close", REVOKED)
        await script.answer_join("error", reason="unauthorized")
        assert time.monotonic() - begin > 1
        events = [message.event for message in await read_until(socket, "phx_close")]
        assert events == ["phx_reply", "phx_error", *["phx_reply"] * 4, "phx_close"]


async def test_a_live_gap_replaces_the_position_of_a_lost_history(short_delays):
    async with Script() as script, Socket(script.url) as socket:
        socket.join("team:1", last=20)
        await script.accept()
        await script.answer_join("ok")
        await script.send("phx_history", {"state": "new", "at": "@old.900"})
        await script.send("phx_history", {"state": "gap", "at": "@new.1"})
        await script.send("said", {}, at="@new.2")
        await next_of(socket, "said")
        await script.send("phx_error", {})
        assert await script.answer_join("ok") == {"phx_history": {"last": 20, "at": "@new.2"}}
