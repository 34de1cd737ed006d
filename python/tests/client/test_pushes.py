"""Pushes keep their order, wait for the join, and are never repeated."""

import asyncio
from unittest.mock import Mock

import pytest
from client.kit import Link, failure_of, join, next_of, read_until, socket_of

from wingbeat import WingbeatError
from wingbeat.client import Socket, _pushes
from wingbeat.client._wire import Outgoing


async def shouts_until(socket, last):
    numbers = []
    while last not in numbers:
        numbers.append((await next_of(socket, "shout"))["n"])
    return numbers


async def test_pushes_wait_for_the_join_and_keep_their_order(app):
    async with Socket(app) as socket:
        socket.join("room:slowjoin")
        early = [socket.push("room:slowjoin", "shout_ok", {"n": n}, timeout=60) for n in range(20)]
        await next_of(socket, "phx_reply")
        late = [socket.push("room:slowjoin", "shout_ok", {"n": n}, timeout=60) for n in range(20, 40)]
        await asyncio.gather(*reversed(early + late))
        assert await shouts_until(socket, 39) == list(range(40))


async def test_a_push_returns_the_response_or_raises_the_reason(app):
    async with Socket(app) as socket:
        socket.join("room:1")
        assert await socket.push("room:1", "echo", [0, "é"]) == [0, "é"]
        assert await socket.push("room:1", "echo") == {}
        assert await failure_of(socket.push("room:1", "fail")) == ("no", False)
        assert await failure_of(socket.push("room:1", "reply_error")) == ("error", False)
        assert await failure_of(socket.push("room:1", "silent", timeout=0.01)) == ("timeout", True)
        assert await failure_of(socket.push("room:2", "echo")) == ("not_joined", False)


@pytest.mark.parametrize("text", ["cut \ud83d", "\ude00 é😀", "\\\ud83d"], ids=ascii)
async def test_a_bot_can_repeat_text_in_which_a_page_has_cut_an_emoji(server, text):
    async with socket_of(server) as socket, socket_of(server, "ann") as witness:
        await join(witness, "chat:1")
        socket.join("chat:1", {"name": text})
        await socket.push("chat:1", "said", {text: text}, timeout=60)
        assert (await next_of(witness, "client"))["payload"] == {text: text}


async def test_a_push_over_the_rate_limit_has_the_time_to_wait(server):
    async with socket_of(server) as socket:
        await join(socket, "chat:1")
        results = await asyncio.gather(*(socket.push("chat:1", "ping") for _ in range(500)), return_exceptions=True)
    refusal = next(result for result in results if isinstance(result, WingbeatError))
    assert refusal.code == "rate_limited"
    assert 0 < refusal.retry_after <= 1


async def test_a_sent_push_fails_with_its_connection_and_is_not_repeated(app):
    async with Link(app) as link, Socket(link.url) as socket, Socket(app) as witness:
        await join(socket, "room:1")
        await join(witness, "room:1")
        handled = socket.push("room:1", "shout", {"n": 1}, timeout=60)
        assert await shouts_until(witness, 1) == [1]
        link.is_passing.clear()
        lost = socket.push("room:1", "shout_ok", {"n": 2}, timeout=60)
        link.cut()
        assert await failure_of(handled) == ("connection", True)
        assert await failure_of(lost) == ("connection", True)
        waiting = socket.push("room:1", "shout_ok", {"n": 3}, timeout=60)
        link.is_passing.set()
        await waiting
        assert await shouts_until(witness, 3) == [3]


async def test_a_push_that_times_out_or_is_cancelled_before_the_join_is_not_sent(app):
    async with Link(app) as link, Socket(link.url) as socket:
        link.is_passing.clear()
        socket.join("room:1")
        socket.push("room:1", "shout_ok", {"n": 1}).cancel()
        assert await failure_of(socket.push("room:1", "shout_ok", {"n": 2}, timeout=0.01)) == ("timeout", False)
        link.is_passing.set()
        await socket.push("room:1", "shout_ok", {"n": 3}, timeout=60)
        assert await shouts_until(socket, 3) == [3]


async def test_a_push_that_is_cancelled_just_before_the_reply_to_the_join_is_not_sent():
    connection = Mock()
    pushes = _pushes.Pushes()
    pushes.add(Outgoing("room:1", "shout", {}), 60, None).cancel()
    pushes.send_waiting("room:1", _pushes.Join(connection, "1"))
    connection.write.assert_not_called()


async def test_a_crash_fails_only_the_pushes_of_its_channel_which_then_rejoins(app):
    async with Socket(app) as socket:
        await join(socket, "room:1")
        await join(socket, "room:2")
        other = socket.push("room:2", "silent", timeout=60)
        assert await failure_of(socket.push("room:1", "crash", timeout=60)) == ("connection", True)
        assert await socket.push("room:1", "echo", 1, timeout=60) == 1
        assert [message.event for message in await read_until(socket, "phx_reply")] == ["phx_error", "phx_reply"]
        assert other.cancel()


async def test_a_leave_follows_sent_pushes_and_fails_waiting_ones(app):
    async with Socket(app) as socket:
        await join(socket, "room:1")
        sent = socket.push("room:1", "echo", 1)
        socket.leave("room:1")
        socket.join("room:1")
        waiting = socket.push("room:1", "echo", 2)
        socket.leave("room:1")
        socket.join("room:1")
        assert await sent == 1
        assert await failure_of(waiting) == ("not_joined", False)
        await socket.push("room:1", "shout_ok")
        assert [message.event for message in await read_until(socket, "shout")] == ["phx_reply", "shout"]


async def test_the_pushes_that_wait_for_a_join_have_a_limit(app, monkeypatch):
    monkeypatch.setattr(_pushes, "MAX_UNSENT_BYTES", 1_000)
    async with Socket(app) as socket:
        for _ in range(2):
            socket.join("room:1")
            first = socket.push("room:1", "echo", "x" * 1_000)
            assert await failure_of(socket.push("room:1", "echo")) == ("buffer_full", False)
            await first
            socket.leave("room:1")


async def test_the_pushes_that_wait_for_the_network_have_a_limit(app):
    async with Link(app) as link, Socket(link.url) as socket:
        await join(socket, "room:1")
        link.is_passing.clear()
        pushes = [socket.push("room:1", "bin", bytes(1 << 20), timeout=60) for _ in range(40)]
        link.cut()
        failures = [await failure_of(push) for push in pushes]
    assert failures[:16] == [("connection", True)] * 16
    assert failures[-1] == ("buffer_full", False)


@pytest.mark.parametrize(
    ("arguments", "options", "error"),
    [
        (("chat:1", "said", {"n": float("nan")}), {}, ValueError),
        (("chat:1", "\ud800", b""), {}, ValueError),
        (("chat:1", "said", {1, 2}), {}, TypeError),
        (("chat:1", None), {}, TypeError),
        (("chat:1", "phx_leave"), {}, ValueError),
        (("chat:1", "é" * 128, b""), {}, ValueError),
        (("chat:1", "said"), {"timeout": float("nan")}, ValueError),
    ],
)
def test_a_bad_push_raises_at_the_call(arguments, options, error):
    with pytest.raises(error):
        Socket("ws://127.0.0.1/socket").push(*arguments, **options)
