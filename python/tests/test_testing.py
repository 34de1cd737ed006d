"""What is special to Python in the fakes. The table of cases in conformance/packages/sdk covers the rest."""

import asyncio
import socket
import threading
from uuid import uuid4

import freezegun
import pytest
from clients import Blocking, failure

from wingbeat import WingbeatError
from wingbeat.testing import FakeApi, FakeAsyncApi


@pytest.fixture(params=[FakeApi, FakeAsyncApi])
def fake_and_api(request):
    fake = request.param()
    with asyncio.Runner() as runner:
        yield fake, fake if request.param is FakeApi else Blocking(fake, runner)


def test_a_fake_needs_no_socket_thread_or_clock(fake_and_api, monkeypatch):
    fake, api = fake_and_api
    monkeypatch.setattr(socket.socket, "connect", None)
    monkeypatch.setattr(threading.Thread, "start", None)
    user = uuid4()
    with freezegun.freeze_time("2020-01-01"):
        api.broadcast(["t:1", "t:2"], "e", {"id": user})
        assert fake.messages == [{"topic": f"t:{n}", "event": "e", "payload": {"id": str(user)}} for n in (1, 2)]
        api.stream("t:1", ["an earlier answer"])
        api.stream("t:1", ["a" * 100_000, "€".encode()[:1], "€".encode()[1:]])
    assert fake.streamed("t:1") == "a" * 100_000 + "€"


def test_ids_that_a_test_sets_come_back_as_strings(fake_and_api):
    fake, api = fake_and_api
    fake.online_users.add(7)
    fake.presences["t:a b"] = {7: {"metas": [{}]}}
    assert api.online() == {"7"}
    assert api.presence("t:a b") == {"7": {"metas": [{}]}}


def test_a_failure_counts_only_valid_calls_and_still_consumes_a_stream(fake_and_api):
    fake, api = fake_and_api
    error = WingbeatError("too many calls", code="rate_limited", status=429)
    fake.fail(error, times=2)
    assert failure(api.broadcast, "t:1", "phx_close").code == "invalid"
    chunks = iter(["a", "b"])
    assert failure(api.stream, "t:1", chunks) is error
    assert list(chunks) == []
    assert failure(api.kick, 7, "t:1") is error
    api.disconnect(7)
    assert (fake.messages, fake.calls) == ([], [{"route": "disconnect", "body": {"id": "7"}}])


def test_closing_fails_a_running_answer():
    def chunks():
        yield "a"
        fake.close()
        yield "b"

    fake = FakeApi()
    assert "closed" in str(failure(fake.stream, "t:1", chunks()))
    assert fake.streamed("t:1") == "a"


def test_a_test_can_stop_an_answer_from_its_own_iterator():
    def chunks():
        yield "a"
        fake.stop_answer("t:1")
        while True:
            yield ""

    fake = FakeApi()
    endings = []
    fake.stream(fake.begin_answer("t:1"), chunks(), on_end=endings.append)
    assert endings == [fake.ending("t:1")] == [{"end": "stopped", "reason": "user"}]
    assert fake.streamed("t:1") == "a"
