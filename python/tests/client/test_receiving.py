"""What reaches the application's loop, and what happens when the loop is too slow."""

import asyncio
import json
import time

import pytest
from client.kit import Link, api_of, join, next_of, read_until, socket_of, until_logged
from websockets.asyncio.server import serve
from websockets.frames import Frame, Opcode

from wingbeat import sign_token
from wingbeat.client import Message, Socket, _connection, _inbox


async def broadcast(server, topic, numbers, text=""):
    api = api_of(server)
    messages = [{"topic": topic, "event": "said", "payload": {"n": n, "text": text}} for n in numbers]
    per_call = 400_000 // (len(text) + 1_000)
    for start in range(0, len(messages), per_call):
        await api.batch(messages[start : start + per_call])
    await api.close()


def numbers_in(messages):
    return [message.payload["n"] for message in messages if message.event == "said"]


async def read_numbers(socket, last):
    messages = []
    while last not in numbers_in(messages[-1:]):
        messages += await read_until(socket, "said")
    return messages


@pytest.fixture
def small_queue(monkeypatch):
    """Holds about 100 of the messages of `broadcast`."""
    monkeypatch.setattr(_inbox, "MAX_BYTES", 10_000)


async def test_a_handler_can_await_pushes_while_a_burst_waits(server):
    async with socket_of(server) as socket:
        await join(socket, "chat:1")
        await broadcast(server, "chat:1", range(2_000))
        for n in range(2_000):
            assert await anext(socket) == Message("chat:1", "said", {"n": n, "text": ""})
            if n % 100 == 0:
                await socket.push("chat:1", "progress", timeout=60)


@pytest.mark.parametrize("body_awaits", [False, True])
async def test_a_loop_that_keeps_up_gets_a_burst_that_exceeds_the_queue(monkeypatch, body_awaits):
    async def flood(connection):
        join_ref, ref, topic, *_ = json.loads(await connection.recv())
        await connection.send(json.dumps([join_ref, ref, topic, "phx_reply", {"status": "ok", "response": {}}]))
        message = json.dumps([None, None, topic, "said", {"text": "x" * 2_000}]).encode()
        connection.transport.write(Frame(Opcode.TEXT, message).serialize(mask=False) * count)
        await connection.wait_closed()

    count = 6_000
    monkeypatch.setattr(_inbox, "MAX_BYTES", 4 << 20)
    async with serve(flood, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        async with Socket(f"ws://127.0.0.1:{port}/socket") as socket:
            await join(socket, "chat:1")
            for _ in range(count):
                assert (await anext(socket)).event == "said"
                if body_awaits:
                    await asyncio.sleep(0)


async def test_the_socket_works_between_the_messages_of_a_handler_that_blocks(server):
    async with socket_of(server) as socket:
        await join(socket, "chat:1")
        await broadcast(server, "chat:1", range(2_000))
        await socket.push("chat:1", "all have arrived")
        reply = socket.push("chat:1", "work", timeout=60)
        async for message in socket:
            if reply.done():
                break
            assert message.payload["n"] < 1_999, "the socket has read nothing until the queue was empty"
            time.sleep(0.01)  # noqa: ASYNC251


@pytest.mark.parametrize("megabytes", [2, 9])
async def test_messages_above_1_mib_arrive_even_if_they_exceed_the_queue(app, small_queue, megabytes):
    payload = {"text": "x" * (megabytes * 1_000_000)}
    async with Socket(app) as socket:
        await join(socket, "room:1")
        await socket.push("room:1", "shout_ok", payload, timeout=60)
        assert await next_of(socket, "shout") == payload


async def test_binary_replies_pushes_and_broadcasts_are_bytes(app):
    data = bytes(range(256))
    async with Socket(app) as socket:
        await join(socket, "room:é")
        assert await socket.push("room:é", "bin", bytearray(data)) == data
        for event in ("bin_push", "bin_shout"):
            socket.push("room:é", event, data).cancel()
            assert await anext(socket) == Message("room:é", event, data)


async def test_a_history_recovers_binary_broadcasts_once(app):
    async with Link(app) as link, Socket(link.url) as socket, Socket(app) as sender:
        await join(socket, "log:1", history=True)
        await join(sender, "log:1")
        await sender.push("log:1", "say", b"1")
        assert await next_of(socket, "said") == b"1"
        # The reply to this join comes after the event with the broadcast's position.
        await join(socket, "room:1")
        link.cut()
        await next_of(socket, "phx_close")
        await sender.push("log:1", "say", b"2")
        assert await next_of(socket, "said") == b"2"


async def test_last_asks_for_recent_messages(server):
    await broadcast(server, "log:1", range(5))
    async with socket_of(server) as socket:
        await join(socket, "log:1", history=True, last=2)
        history, *messages = await read_numbers(socket, 4)
    assert (history.event, history.payload["state"]) == ("phx_history", "new")
    assert numbers_in(messages) == [3, 4]


async def test_a_history_loses_nothing_in_overflows(server, small_queue, caplog):
    async with socket_of(server) as socket:
        await join(socket, "log:1", history=True)
        await broadcast(server, "log:1", range(600))
        await until_logged(caplog, "the queue is full")
        messages = []
        while 599 not in numbers_in(messages[-1:]):
            messages.append(await anext(socket))
            if len(messages) % 10 == 0:
                await socket.push("log:1", "progress", timeout=60)
    assert numbers_in(messages) == list(range(600))
    assert Message("log:1", "phx_error", {"reason": "overflow"}) in messages
    assert all(message.topic == "log:1" for message in messages), "the socket stays connected"


async def test_a_plain_topic_loses_what_exceeds_16_mib_and_rejoins(server, caplog):
    async with socket_of(server) as socket:
        await join(socket, "chat:1")
        await broadcast(server, "chat:1", range(70), "x" * (256 << 10))
        await until_logged(caplog, "the queue is full")
        await socket.push("chat:1", "pushes still work")
        *queued, error, rejoin = await read_until(socket, "phx_reply")
        assert numbers_in(queued) == list(range(64))
        assert error == Message("chat:1", "phx_error", {"reason": "overflow"})
        assert rejoin.payload["status"] == "ok"
        await broadcast(server, "chat:1", [70])
        assert numbers_in([await anext(socket)]) == [70]


async def test_the_rejoin_after_an_overflow_waits_for_replies_and_new_pushes_wait_for_it(app, small_queue, caplog):
    async with Socket(app) as socket:
        await join(socket, "room:1")
        for _ in range(2):
            await socket.push("room:1", "shout_ok", {"text": "x" * 10_000})
        await until_logged(caplog, "the queue is full")
        unanswered = socket.push("room:1", "silent", timeout=60)
        await next_of(socket, "phx_error")
        held = socket.push("room:1", "shout_ok", {"n": 1}, timeout=60)
        await join(socket, "room:other")
        await socket.push("room:other", "reply_ok")
        assert not held.done()
        unanswered.cancel()
        assert [message.event for message in await read_until(socket, "shout")] == ["phx_reply", "shout"]
        await held


async def send_heartbeat(socket, topic):
    """Does not wait 30 s for a heartbeat. The reply to the push comes after the reply to the heartbeat."""
    socket._session.connection.write(_connection._HEARTBEAT, None, "heartbeat")
    await socket.push(topic, "after the heartbeat")


async def test_the_position_in_a_heartbeat_is_ignored_during_an_overflow(server, small_queue, caplog):
    async with socket_of(server) as socket:
        await join(socket, "log:1", history=True)
        await broadcast(server, "log:1", range(150))
        await until_logged(caplog, "the queue is full")
        await send_heartbeat(socket, "log:1")
        await broadcast(server, "log:1", [150])
        assert numbers_in(await read_numbers(socket, 150)) == list(range(151))


async def test_the_position_in_a_heartbeat_moves_only_topics_that_have_a_history(server):
    async with socket_of(server) as socket:
        for topic in ("log:1", "chat:1"):
            await join(socket, topic, history=True)
            await next_of(socket, "phx_history")
        before = {topic: dict(channel._position._request) for topic, channel in socket._channels.items()}
        await broadcast(server, "log:2", range(3))
        await send_heartbeat(socket, "log:1")
        assert socket._channels["log:1"]._position._request != before["log:1"]
        assert socket._channels["chat:1"]._position._request == before["chat:1"]


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        (None, ["phx_reply", "said", "said", "said"]),
        (True, ["phx_reply", "phx_history", "said", "said", "said"]),
        (False, ["phx_reply", "said"]),
    ],
)
async def test_a_rejoin_catches_up_unless_that_is_turned_off(server, history, expected):
    async with Link(server.socket_url) as link, Socket(link.url, token=lambda: sign_token(server.secret, 7)) as socket:
        await join(socket, "log:1", history=history)
        await broadcast(server, "log:1", [0])
        await next_of(socket, "said")
        link.is_passing.clear()
        await broadcast(server, "log:1", [1, 2])
        link.cut()
        link.is_passing.set()
        assert await anext(socket) == Message("phoenix", "phx_close", {"code": 1006, "reason": ""})
        reply = await anext(socket)
        await broadcast(server, "log:1", [3])
        messages = [reply, *await read_numbers(socket, 3)]
    assert [message.event for message in messages] == expected
    assert numbers_in(messages) == ([3] if history is False else [1, 2, 3])


async def test_notices_have_a_limit_too(small_queue):
    inbox = _inbox.Inbox()
    accepted = [inbox.offer(_inbox.Kind.NOTICE, "x" * 1_000) for _ in range(11)]
    assert accepted == [True] * 10 + [False]
    assert inbox.offer(_inbox.Kind.EVENT, "x")
    await asyncio.wait_for(inbox.wait_until_half_free(), 60)
