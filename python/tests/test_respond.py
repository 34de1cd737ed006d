"""What only Python's `respond` has. conformance/packages/sdk/cases/responses.js has the cases of both languages."""

import asyncio
import logging
import subprocess
import sys
import threading

import pytest
from api_proxy import PATIENCE

from wingbeat import Api, AsyncApi
from wingbeat.testing import FakeApi, FakeAsyncApi


def test_the_body_and_the_topic_get_the_same_whole_characters(api, read):
    body = api.respond("t:1", ["\ud83d", "\ude00", "€".encode()[:1], "€".encode()[1:], "", b"\xe2"])
    assert list(body) == ["😀".encode(), "€".encode(), "\ufffd".encode()]
    assert read("t:1").answer() == ("😀€\ufffd", "ok")


def test_each_class_refuses_the_views_of_the_other():
    async def view():
        FakeApi().respond("t:1", ["a"])

    with pytest.raises(RuntimeError, match="found an event loop; use AsyncApi"):
        asyncio.run(view())
    with pytest.raises(RuntimeError, match="found no event loop; use Api"):
        FakeAsyncApi().respond("t:1", ["a"])


def test_the_answer_outlives_a_canceled_request(server, read):
    async def main():
        async def words():
            yield "a"
            await asyncio.wait([request])
            yield "b"

        async def view():
            async for _ in api.respond("t:1", words(), on_end=ending.set_result):
                request.cancel()

        ending = asyncio.get_running_loop().create_future()
        async with AsyncApi(server.url, server.key, timeout=60) as api:
            request = asyncio.create_task(view())
            assert await ending == {"end": "ok", "reason": None}

    asyncio.run(main())
    assert read("t:1").answer() == ("ab", "ok")


def test_the_end_of_the_event_loop_stores_the_answer_and_tells_the_pages(server, read):
    async def words():
        yield "a"
        await asyncio.Event().wait()

    async def main():
        await anext(AsyncApi(server.url, server.key, timeout=60).respond("t:1", words(), on_end=endings.append))

    endings = []
    asyncio.run(main())
    assert endings == [{"end": "failed", "reason": "cancelled"}]
    assert read("t:1").answer() == ("a", "failed")


def test_an_exit_waits_for_an_answer_that_a_daemon_thread_has_started(server, read):
    program = f"""
import threading
from wingbeat import Api

def words():
    threading.main_thread().join()
    yield "a"

api = Api({server.url!r}, {server.key!r}, timeout=60)
request = threading.Thread(target=lambda: api.respond("t:1", words(), on_end=print), daemon=True)
request.start()
request.join()
"""
    assert b"'ok'" in subprocess.run([sys.executable, "-c", program], check=True, stdout=subprocess.PIPE).stdout
    assert read("t:1").answer() == ("a", "ok")


def test_an_error_is_logged_by_default(server):
    class Handler(logging.Handler):
        def emit(self, record):
            if record.exc_info and record.exc_info[0] is ZeroDivisionError:
                logged.set()

    logged = threading.Event()
    logging.getLogger("wingbeat").addHandler(handler := Handler())
    try:
        assert list(Api(server.url, server.key).respond("t:1", (1 / n for n in [0]))) == []
        assert logged.wait(PATIENCE)
    finally:
        logging.getLogger("wingbeat").removeHandler(handler)
