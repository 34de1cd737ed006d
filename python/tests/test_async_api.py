import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from api_proxy import response

from wingbeat import AsyncApi, WingbeatError


def test_each_method_calls_its_route(server, api_proxy):
    async def main():
        async with AsyncApi(api_proxy.url, server.key, timeout=60) as api:
            await api.broadcast("t:1", "a", {"n": 1})
            await api.batch([{"topic": "t:1", "event": "b"}])
            await asyncio.gather(api.revoke(7), api.revoke_topics(8, "t:2"))
            await api.disconnect(7)
            await api.kick(7, "t:1")
            assert await api.presence("t:1") == {}
            assert (await api.topic_info("t:1"))["history"]["messages"] == 2
            with pytest.raises(WingbeatError, match="--webhook"):
                await api.online()

    asyncio.run(main())
    assert {(request.path, request.body) for request in api_proxy.requests} == {
        ("/api/broadcast", b'{"topic":"t:1","event":"a","payload":{"n":1}}'),
        ("/api/batch", b'{"messages":[{"topic":"t:1","event":"b"}]}'),
        ("/api/revoke", b'{"ids":["7"]}'),
        ("/api/revoke", b'{"ids":["8"],"topics":["t:2"]}'),
        ("/api/disconnect", b'{"id":"7"}'),
        ("/api/kick", b'{"id":"7","topic":"t:1"}'),
        ("/api/presence?topic=t%3A1", b""),
        ("/api/topic?topic=t%3A1", b""),
        ("/api/online", b""),
    }


def test_lists_are_read_in_the_callers_thread(server):
    """An iterator may use what belongs to a thread, such as a database connection."""
    readers = []

    def lazy(item):
        readers.append(threading.current_thread())
        yield item

    async def main():
        async with AsyncApi(server.url, server.key, timeout=60) as api:
            await api.broadcast(lazy("t:1"), "e")
            await api.batch(lazy({"topic": "t:1", "event": "e"}))
            await asyncio.gather(api.revoke(lazy(7)), api.revoke_topics(lazy(8), lazy("t:1")))

    asyncio.run(main())
    assert readers == [threading.current_thread()] * 5


def test_event_loops_can_share_an_api_in_turn_and_at_once(server, read):
    api = AsyncApi(server.url, server.key, timeout=60)

    async def use(topic):
        await api.broadcast(topic, "e")
        await api.stream(topic, [topic])

    asyncio.run(use("t:0"))
    asyncio.run(use("t:1"))
    with ThreadPoolExecutor(2) as threads:
        list(threads.map(asyncio.run, [use("t:2"), use("t:3")]))
    for topic in ["t:0", "t:1", "t:2", "t:3"]:
        assert read(topic).answer() == (topic, "ok")


def test_a_cancelled_call_makes_no_further_attempt(server, api_proxy):
    is_cancelled = threading.Event()
    api_proxy.intercept = lambda _: is_cancelled.wait() and response(503)

    async def main():
        async with AsyncApi(api_proxy.url, server.key, timeout=20) as api:
            call = asyncio.create_task(api.broadcast("t:1", "e"))
            await asyncio.to_thread(api_proxy.next_request)
            call.cancel()
            with pytest.raises(asyncio.CancelledError):
                await call
            is_cancelled.set()

    asyncio.run(main())
    assert len(api_proxy.requests) == 1


def test_a_queryset_is_read_with_async_for(server, api_proxy):
    class QuerySet:
        def __iter__(self):
            raise AssertionError("Django does not allow this on an event loop")

        async def __aiter__(self):
            yield 7

    asyncio.run(AsyncApi(api_proxy.url, server.key, timeout=60).revoke(QuerySet()))
    assert api_proxy.next_request().json == {"ids": ["7"]}


def test_canceled_calls_give_their_places_back(server, api_proxy):
    api_proxy.intercept = lambda request: request.json["event"] == "held" and api_proxy.closed.wait() and [b""]

    async def main():
        api = AsyncApi(api_proxy.url, server.key, timeout=60)
        held = asyncio.gather(*(api.broadcast("t:1", "held") for _ in range(100)), return_exceptions=True)
        for _ in range(32):
            await asyncio.to_thread(api_proxy.next_request)
        held.cancel()
        with pytest.raises(asyncio.CancelledError):
            await held
        assert asyncio.all_tasks() == {asyncio.current_task()}
        await api.broadcast("t:1", "e")

    asyncio.run(main())
    assert len(api_proxy.requests) == 33


def test_closing_waits_for_running_and_queued_calls(server):
    async def main():
        api = AsyncApi(server.url, server.key, timeout=60)
        calls = [asyncio.create_task(api.broadcast("t:1", "e")) for _ in range(100)]
        await asyncio.gather(api.close(), api.close())
        assert [call.result() for call in calls] == [None] * 100
        assert (await api.topic_info("t:1"))["history"]["messages"] == 100

    asyncio.run(main())


def test_a_burst_of_batches_outlasts_the_rate_limit(serve):
    server = serve("--public", "t:*", WINGBEAT_API_RATE="1000/s")
    messages = [{"topic": "t:1", "event": "e"}] * 100

    async def main():
        api = AsyncApi(server.url, server.key)
        await asyncio.gather(*(api.batch(messages) for _ in range(80)))

    asyncio.run(main())
