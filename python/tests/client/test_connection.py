"""How the socket starts, reconnects and ends."""

import asyncio
import signal
import subprocess
import sys

import pytest
from client.kit import Link, api_of, failure_of, join, next_of, socket_of, until_logged
from websockets.asyncio.server import serve as serve_mock
from websockets.datastructures import Headers
from websockets.http11 import Response

from wingbeat.client import Message, Socket, _backoff, _connection


@pytest.mark.parametrize(("how", "code"), [(signal.SIGTERM, 1012), (signal.SIGKILL, 1006)])
async def test_the_socket_rejoins_after_a_restart_and_reports_the_gap(server, caplog, how, code):
    async with socket_of(server) as socket:
        await join(socket, "log:1", history=True)
        assert (await next_of(socket, "phx_history"))["state"] == "new"
        await asyncio.to_thread(server.stop, how)
        assert (await next_of(socket, "phx_close"))["code"] == code
        push = socket.push("log:1", "ping", timeout=60)
        await until_logged(caplog, "Connect call failed")
        server.start()
        assert (await next_of(socket, "phx_history"))["state"] == "gap"
        await push


async def test_a_gap_is_logged_if_the_loop_gets_no_history_messages(server, caplog):
    async with socket_of(server) as socket:
        await join(socket, "log:1")
        await socket.push("log:1", "ping")
        await asyncio.to_thread(server.stop, signal.SIGKILL)
        server.start()
        await until_logged(caplog, "may have missed messages of 'log:1'")


async def test_a_silent_server_is_given_up(app, monkeypatch):
    monkeypatch.setattr(_connection, "HEARTBEAT_SECONDS", 0.2)
    async with Link(app) as link, Socket(link.url) as socket:
        await join(socket, "room:1")
        link.is_passing.clear()
        assert await next_of(socket, "phx_close") == {"code": 1006, "reason": "heartbeat timeout"}
        link.is_passing.set()
        await next_of(socket, "phx_reply")


async def test_leaving_the_block_closes_the_connection_and_ends_pushes_loops_and_tasks(app):
    async def read_all(socket):
        return [message async for message in socket]

    async with Socket(app) as socket:
        await join(socket, "room:1")
        socket.join("room:deny")
        await next_of(socket, "phx_reply")
        sent = socket.push("room:1", "silent")
        waiting = socket.push("room:deny", "echo")
        loop = asyncio.create_task(read_all(socket))
    assert await failure_of(sent) == ("connection", True)
    assert await failure_of(waiting) == ("not_joined", False)
    assert await failure_of(socket.push("room:1", "echo")) == ("not_joined", False)
    await loop
    assert asyncio.all_tasks() == {asyncio.current_task()}
    with pytest.raises(RuntimeError, match="closed"):
        socket.join("room:1")
    with pytest.raises(RuntimeError, match="only once"):
        await socket.__aenter__()


async def test_cancelling_the_bot_takes_it_offline(server):
    has_joined = asyncio.Event()

    async def bot():
        async with socket_of(server) as socket:
            await join(socket, "chat:1")
            has_joined.set()
            await anext(socket)

    task = asyncio.create_task(bot())
    await has_joined.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert asyncio.all_tasks() == {asyncio.current_task()}
    api = api_of(server)
    while (await api.topic_info("chat:1"))["members"]:
        await asyncio.sleep(0.01)
    await api.close()


async def test_the_block_can_be_left_at_each_step_of_connecting(app):
    for steps in range(40):
        async with Socket(app, token=lambda: "token") as socket:
            socket.join("room:1")
            for _ in range(steps):
                await asyncio.sleep(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}
        assert all([message.event == "phx_reply" async for message in socket])


async def test_the_block_can_be_left_while_the_server_reads_nothing(app, monkeypatch):
    monkeypatch.setattr(_connection, "_CLOSE_SECONDS", 0.1)
    async with Link(app) as link, Socket(link.url) as socket:
        await join(socket, "room:1")
        link.is_passing.clear()
        for _ in range(15):
            socket.push("room:1", "bin", bytes(1 << 20)).cancel()


async def test_a_cancelled_wait_loses_no_message(app):
    async with Socket(app) as socket:
        await join(socket, "room:1")
        for steps in range(4):
            await socket.push("room:1", "shout_ok", {"n": steps})
            read = asyncio.ensure_future(anext(socket))
            for _ in range(steps):
                await asyncio.sleep(0)
            message = await anext(socket) if read.cancel() else read.result()
            assert message.payload == {"n": steps}


def url_of(mock):
    return f"ws://127.0.0.1:{mock.sockets[0].getsockname()[1]}/socket"


async def test_a_part_of_a_message_is_a_sign_of_life(monkeypatch):
    monkeypatch.setattr(_connection, "HEARTBEAT_SECONDS", 1)

    async def trickle(connection):
        """Plays a slow link: each heartbeat gets only a few more bytes of one frame."""
        text = b'[null,null,"chat:1","phx_close",{}]'
        frame = bytes([0x81, len(text)]) + text
        await connection.recv()
        for start in range(0, len(frame), 20):
            assert '"heartbeat"' in await connection.recv()
            connection.transport.write(frame[start : start + 20])
        await connection.wait_closed()

    async with serve_mock(trickle, "127.0.0.1", 0) as mock, Socket(url_of(mock)) as socket:
        socket.join("chat:1")
        assert await anext(socket) == Message("chat:1", "phx_close", {})


@pytest.fixture
def requested_delays(monkeypatch):
    """The waits that the server asks for. The client then pauses for the rest of the test."""
    delays = asyncio.Queue()
    monkeypatch.setattr(_backoff.Backoff, "take_delay", lambda _, seconds=None: delays.put_nowait(seconds) or 3_600)
    return delays


@pytest.mark.parametrize(
    ("status", "header", "expected"),
    [(503, ("Retry-After", "7"), 7), (429, ("Retry-After", "soon"), None), (307, ("Location", "/other"), None)],
)
async def test_a_proxy_can_ask_for_a_delay_but_cannot_redirect(requested_delays, caplog, status, header, expected):
    paths = []

    def refuse(_, request):
        paths.append(request.path)
        return Response(status, "No", Headers([header]))

    async with (
        serve_mock(None, "127.0.0.1", 0, process_request=refuse) as mock,
        Socket(url_of(mock), token=lambda: "t"),
    ):
        assert await requested_delays.get() == expected
    assert paths == ["/socket/websocket?vsn=2.0.0&phx_history=1"]
    assert f"the server returned HTTP {status}" in caplog.text


async def test_a_join_over_the_rate_limit_waits_as_the_server_asks(serve, requested_delays):
    async with Socket(serve("--public", "chat:*").socket_url) as socket:
        for number in range(1_000):
            socket.join(f"chat:{number}")
        # The joins beyond the limit on channels are refused without a time.
        while (seconds := await requested_delays.get()) is None:
            pass
        assert 0 < seconds <= 1


async def test_a_malformed_message_is_skipped_and_a_close_can_ask_for_a_delay(requested_delays, caplog):
    async def misbehave(connection):
        await connection.recv()
        for frame in ["{", b"\x09", '[null,null,"chat:1","phx_error",{}]']:
            await connection.send(frame)
        await connection.close(4429, "retry_after_ms=1500; rate_limited")

    async with serve_mock(misbehave, "127.0.0.1", 0) as mock, Socket(url_of(mock)) as socket:
        socket.join("chat:1")
        assert await anext(socket) == Message("chat:1", "phx_error", {})
        assert (await next_of(socket, "phx_close"))["code"] == 4429
        assert [await requested_delays.get(), await requested_delays.get()] == [None, 1.5]
    assert caplog.text.count("ignoring a malformed message") == 2


def test_the_delays_grow_until_a_success_has_lasted_5_s(monkeypatch):
    now = 0
    monkeypatch.setattr(_backoff.time, "monotonic", lambda: now)
    monkeypatch.setattr(_backoff.random, "uniform", lambda _, longest: longest)
    backoff = _backoff.Backoff()
    assert [backoff.take_delay() for _ in range(6)] == [0.5, 1, 2, 4, 8, 8]
    backoff.handle_success()
    now += 4
    assert backoff.take_delay() == 8
    backoff.handle_success()
    now += 5
    assert [backoff.take_delay(), backoff.take_delay(10), backoff.take_delay(1e9)] == [0.5, 1 + 15, 2 + 5_400]


@pytest.mark.parametrize("path", ["/socket", "/socket/", "/socket/websocket", "/socket?vsn=1.0.0"])
def test_the_url_may_name_the_socket_or_its_websocket(path):
    assert _connection.Address(f"wss://host{path}").url == "wss://host/socket/websocket?vsn=2.0.0&phx_history=1"


@pytest.mark.parametrize(
    ("arguments", "options", "error"),
    [
        ((7,), {}, TypeError),
        (("phoenix",), {}, ValueError),
        (("chat:2", [1]), {}, TypeError),
        (("chat:2", {"at": object()}), {}, TypeError),
        (("chat:2",), {"last": 5, "history": False}, ValueError),
        (("chat:2",), {"history": True, "last": -1}, ValueError),
        (("chat:1",), {"history": True}, ValueError),
    ],
)
def test_a_bad_join_raises_at_the_call(arguments, options, error):
    socket = Socket("ws://127.0.0.1/socket")
    socket.join("chat:1")
    socket.join("chat:1")
    with pytest.raises(error):
        socket.join(*arguments, **options)


async def test_a_socket_that_was_not_entered_says_so():
    with pytest.raises(RuntimeError, match="async with"):
        await anext(Socket("ws://127.0.0.1/socket"))


def test_only_the_client_needs_websockets():
    code = "import sys; sys.modules['websockets'] = None; import wingbeat; print('imported'); import wingbeat.client"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert result.stdout == "imported\n"
    assert "ImportError: wingbeat.client needs the package websockets" in result.stderr


async def test_only_the_proxy_argument_leads_through_a_proxy(server, monkeypatch):
    async def record(reader, writer):
        requests.put_nowait(await reader.readline())
        writer.close()

    requests = asyncio.Queue()
    async with await asyncio.start_server(record, "127.0.0.1", 0) as proxy:
        url = f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        for name in ["http_proxy", "https_proxy", "ws_proxy", "all_proxy"]:
            monkeypatch.setenv(name, url)
        for name in ["no_proxy", "NO_PROXY"]:
            monkeypatch.delenv(name, raising=False)
        async with socket_of(server) as socket:
            await join(socket, "chat:1")
        assert requests.empty()
        async with Socket(server.socket_url, proxy=url):
            assert (await requests.get()).startswith(b"CONNECT ")
