"""The token function, renewals, refusals, and that no token reaches a log."""

import asyncio
import base64
import itertools
import logging
import threading

import pytest
from client.kit import api_of, failure_of, join, next_of, read_until, socket_of, until_logged

from wingbeat import sign_token
from wingbeat.client import Socket, _token

WRONG_SECRET = "not-the-secret-of-the-server-32-bytes"


def in_turn(*functions):
    """A token function that calls each of these once, and then repeats the last."""
    turns = itertools.chain(functions, itertools.repeat(functions[-1]))
    return lambda: next(turns)()


async def test_the_token_is_renewed_before_it_expires_even_if_nobody_reads(server, caplog):
    caplog.set_level(logging.INFO)
    lifetimes = itertools.chain([6], itertools.repeat(600))

    async def token():
        return sign_token(server.secret, "bot", lifetime=next(lifetimes))

    async with Socket(server.socket_url, token=token) as socket:
        await join(socket, "chat:1")
        await until_logged(caplog, "renewed the token")
        await socket.push("chat:1", "ping")
    assert [message async for message in socket] == []


def fail():
    raise OSError("the backend is down")


@pytest.mark.parametrize(
    ("fault", "logged"),
    [
        (fail, "the backend is down"),
        (lambda: None, "expected a string from the token function, got NoneType"),
        (lambda: "", "got an empty string"),
        (lambda: asyncio.sleep(3_600), "the token function has not returned"),
        (lambda: threading.Event().wait(), "the token function has not returned"),
        (lambda: sign_token(WRONG_SECRET, "bot"), "token is invalid"),
    ],
    ids=["raises", "returns None", "returns no text", "hangs", "blocks", "returns a bad token"],
)
async def test_a_token_function_that_fails_is_logged_and_called_again(server, monkeypatch, caplog, fault, logged):
    """A refused join asks for a renewal, so the fault hits both the connect and a renewal."""
    if "has not returned" in logged:
        monkeypatch.setattr(_token, "TIMEOUT_SECONDS", 0.3)
    token = in_turn(
        fault,
        lambda: sign_token(server.secret, "bot"),
        fault,
        lambda: sign_token(server.secret, "bot", topics={"team:1": ["send"]}),
    )
    async with Socket(server.socket_url, token=token) as socket:
        socket.join("team:1")
        await socket.push("team:1", "ping", timeout=60)
    assert caplog.text.count(logged) >= 2
    assert caplog.text.count("no connection") == (logged == "token is invalid")


async def test_a_refused_join_is_reported_and_retried_until_the_topic_is_left(server, caplog):
    async with socket_of(server) as socket:
        socket.join("team:1")
        push = socket.push("team:1", "ping", timeout=60)
        for _ in range(3):
            reply = await next_of(socket, "phx_reply")
            assert (reply["status"], reply["response"]["right"]) == ("error", "join")
        socket.leave("team:1")
        assert await failure_of(push) == ("not_joined", False)
    assert "the server has refused the join of 'team:1'" in caplog.text


async def test_the_token_of_another_user_leads_to_a_new_connection(server):
    token = in_turn(
        lambda: sign_token(server.secret, "first"),
        lambda: sign_token(server.secret, "second", topics={"team:1": ["send"]}),
    )
    async with Socket(server.socket_url, token=token) as socket:
        socket.join("team:1")
        assert (await next_of(socket, "phx_close"))["code"] == 1000
        await socket.push("team:1", "ping", timeout=60)


async def test_a_kicked_channel_stays_closed_until_the_next_join(server):
    api = api_of(server)
    async with socket_of(server) as socket:
        await join(socket, "chat:1")
        await api.kick("bot", "chat:1")
        assert [message.topic for message in await read_until(socket, "phx_close")] == ["chat:1"]
        assert await failure_of(socket.push("chat:1", "ping")) == ("not_joined", False)
        await join(socket, "chat:1")
        await socket.push("chat:1", "ping")
    await api.close()


async def test_no_secret_is_in_the_log_even_at_the_debug_level(server, caplog):
    caplog.set_level(logging.DEBUG)
    tokens = [sign_token(WRONG_SECRET, "bot"), sign_token(server.secret, "bot")]
    url = f"ws://name:url-password@{server.address}/socket?key=url-key"
    async with Socket(url, token=in_turn(lambda: tokens[0], lambda: tokens[1])) as socket:
        socket.join("team:1")
        await until_logged(caplog, "renewed the token")
        server.stop()
        await until_logged(caplog, "Connect call failed")
    encoded = [base64.urlsafe_b64encode(token.encode()).decode() for token in tokens]
    for secret in ["url-password", "url-key", *(token[:20] for token in tokens + encoded)]:
        assert secret not in caplog.text + repr(socket)


@pytest.mark.parametrize(
    "url",
    [
        "http://host/socket?token=secret",
        "ws://host:secret/",
        "ws:///secret",
        "secret",
        "ws://http://127.0.0.1:4000",
        "wss://wss://name:secret@127.0.0.1/socket",
        "ws://name:secret@127.0.0.1:/socket",
    ],
)
def test_a_bad_url_is_not_quoted(url):
    with pytest.raises(ValueError, match="expected a URL such as ws://") as raised:
        Socket(url)
    assert "secret" not in str(raised.value)
    assert raised.value.__context__ is None


def test_a_fixed_token_is_refused_and_not_quoted():
    with pytest.raises(TypeError, match="^expected a function that returns a token, got str$"):
        Socket("ws://127.0.0.1/socket", token="secret")
