"""A call never waits behind work that has nothing to do with it, and a slow server never makes a job run twice."""

import asyncio
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from api_proxy import PATIENCE, response
from loops import BackgroundLoop, NoLoop

from wingbeat import Api, AsyncApi


@pytest.fixture(params=["Api", "AsyncApi"])
def client(request, server, api_proxy):
    """An API behind the proxy, and the function that runs its methods."""
    kind, loop = (Api, NoLoop()) if request.param == "Api" else (AsyncApi, BackgroundLoop())
    with contextlib.closing(loop):
        yield kind(api_proxy.url, server.key, timeout=60), loop.run


def test_the_async_client_needs_no_thread_of_the_event_loop(server):
    class Refusing(ThreadPoolExecutor):
        def submit(self, *_):
            pytest.fail("the package has used the application's thread pool")

    async def main():
        asyncio.get_running_loop().set_default_executor(Refusing())
        async with AsyncApi(f"http://localhost:{server.port}", server.key, timeout=60) as api:
            await api.broadcast("t:1", "e")
            await api.revoke(7)
            assert (await api.stream("t:1", iter(["a"])))["end"] == "ok"
            assert [chunk async for chunk in api.respond("t:2", iter(["a"]))] == [b"a"]

    asyncio.run(main())


@pytest.mark.parametrize("method", ["begin_answer", "find_answer"])
def test_a_backlog_of_tickets_holds_up_no_broadcast_and_no_stop(client, api_proxy, method):
    def hold_tickets(request):
        if b"t:held" in request.body:
            released.wait(PATIENCE)

    api, run = client
    released = threading.Event()
    api_proxy.intercept = hold_tickets
    with ThreadPoolExecutor(40) as threads:
        tickets = [threads.submit(run, getattr(api, method), "t:held") for _ in range(40)]
        try:
            for _ in range(32):
                api_proxy.next_request()
            run(api.broadcast, "t:1", "e")
            run(api.stop_answer, "t:1")
            assert not any(ticket.done() for ticket in tickets)
        finally:
            released.set()


@pytest.mark.parametrize("trouble", ["slow", "failing"])
def test_a_redelivered_job_waits_for_its_first_check(client, api_proxy, api, trouble):
    def disturb(_):
        api_proxy.intercept = lambda _: None
        if trouble == "failing":
            return response(502)
        # A worker that goes on without the state starts the model meanwhile.
        started.wait(1)
        return None

    def model():
        started.set()
        yield "again"

    ticket = api.begin_answer("t:1")
    api.stream(ticket, ["a"])
    worker, run = client
    started, endings = threading.Event(), []
    api_proxy.intercept = disturb
    assert run(worker.stream, ticket, model(), on_end=endings.append) == {"end": "ok", "reason": None}
    assert (started.is_set(), endings) == (False, [])
