"""Forks, exits, and libraries that patch the interpreter. Each test runs a program of its own."""

import subprocess
import sys
from textwrap import dedent

import pytest
from api_proxy import PATIENCE, response

PRELUDE = """
import asyncio, gc, os, sys, threading
from wingbeat import Api, AsyncApi, WingbeatError, sign_token
api = Api(*sys.argv[1:], timeout=60)
async_api = AsyncApi(*sys.argv[1:], timeout=60)
"""


def run(url, key, program, before=""):
    source = before + PRELUDE + dedent(program)
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", source, url, key]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert (result.returncode, result.stderr) == (0, "")


def test_a_child_uses_its_own_connections_and_threads(server, api_proxy):
    program = """
        def call(name):
            api.kick(name, "t:1")
            asyncio.run(async_api.kick(name, "t:1"))

        call("parent")
        if os.fork() == 0:
            call("child")
            api.close()
            sys.exit()
        assert os.wait()[1] == 0
        call("parent")
    """
    run(api_proxy.url, server.key, program)
    ports = [request.client_port for request in api_proxy.requests]
    assert len(set(ports[:4])) == 4
    assert ports[4] == ports[0]


def test_a_child_leaves_the_connections_of_a_running_loop_alone(server, api_proxy):
    program = """
        async def main():
            await async_api.kick("parent", "t:1")
            if os.fork() == 0:
                asyncio.run(async_api.kick("child", "t:1"))
                gc.collect()
                os._exit(0)
            assert os.wait()[1] == 0
            await async_api.kick("parent", "t:1")

        asyncio.run(main())
    """
    run(api_proxy.url, server.key, program)
    before, child, after = (request.client_port for request in api_proxy.requests)
    assert before == after != child


def test_no_call_imports_a_module(server):
    """The child of a fork would find the module half imported, and its lock taken."""
    program = """
        before = set(sys.modules)
        api.broadcast("t:1", "e")
        api.stream("t:1", ["a", b"b"])
        asyncio.run(async_api.presence("t:1"))
        asyncio.run(async_api.stream("t:1", iter(["a"])))
        sign_token("s" * 32, 7)
        assert set(sys.modules) == before, set(sys.modules) - before
    """
    run(f"http://localhost:{server.port}", server.key, program)


def test_a_child_works_and_exits_whatever_other_threads_were_doing(server):
    program = """
        def keep_calling():
            while not is_over.is_set():
                call()

        def call():
            api.presence("t:1")
            asyncio.run(async_api.presence("t:1"))

        sys.setswitchinterval(1e-5)
        is_over = threading.Event()
        for _ in range(3):
            threading.Thread(target=keep_calling).start()
        try:
            for _ in range(15):
                if os.fork() == 0:
                    call()
                    sys.exit()
                assert os.wait()[1] == 0
        finally:
            is_over.set()
    """
    run(server.url, server.key, program)


@pytest.mark.parametrize(
    ("program", "warnings"),
    [
        ("asyncio.run(call()); asyncio.run(call())", "error"),
        ("asyncio.run(AsyncApi(*sys.argv[1:]).presence('t:1'))", "error"),
        ("asyncio.run(call()); asyncio.run(async_api.close())", "error"),
        ("loop.run_until_complete(call()); loop.run_until_complete(async_api.close())", "error"),
        # asyncio warns about each socket of a loop that was not shut down, but Python hides that by default.
        ("loop.run_until_complete(call())", "ignore"),
        ("loop.run_until_complete(AsyncApi(*sys.argv[1:]).presence('t:1'))", "ignore"),
        ("loop.run_until_complete(call()); loop.close(); asyncio.run(call())", "ignore"),
    ],
)
def test_an_async_api_needs_no_closing(server, program, warnings):
    prelude = f"""
        import warnings
        warnings.simplefilter("{warnings}", ResourceWarning)
        loop = asyncio.new_event_loop()
        call = lambda: async_api.presence("t:1")
    """
    run(server.url, server.key, f"{dedent(prelude)}{program}\nloop.close()\ngc.collect()")


def test_short_lived_objects_leave_no_connection_or_thread(server):
    program = """
        async def main():
            for _ in range(20):
                Api(*sys.argv[1:]).presence("t:1")
                await AsyncApi(*sys.argv[1:]).presence("t:1")

        files = os.listdir("/dev/fd")
        asyncio.run(main())
        for _ in range(20):
            asyncio.run(async_api.presence("t:1"))
        for thread in set(threading.enumerate()) - {threading.current_thread()}:
            thread.join()
        assert os.listdir("/dev/fd") == files
    """
    run(server.url, server.key, program)


def test_a_call_works_while_the_process_exits(server, api_proxy):
    run(api_proxy.url, server.key, "import atexit; atexit.register(api.kick, 7, 't:1')")
    assert api_proxy.next_request().path == "/api/kick"


@pytest.mark.parametrize("when", ["before the import", "after the import"])
def test_a_burst_of_greenlets_shares_few_connections(server, api_proxy, when):
    patch = "import gevent.monkey, warnings; warnings.simplefilter('ignore'); gevent.monkey.patch_all()\n"
    program = """
        gevent.joinall([gevent.spawn(api.broadcast, "t:1", "e") for _ in range(200)], raise_error=True)
        api.stream("t:1", ["a"])
    """
    if when == "before the import":
        run(api_proxy.url, server.key, program, before=patch)
    else:
        run(api_proxy.url, server.key, patch + dedent(program))
    assert len(api_proxy.requests) > 200
    assert len({request.client_port for request in api_proxy.requests}) <= 64


def test_a_burst_of_greenlets_that_takes_longer_than_the_timeout_to_start_loses_nothing(server):
    patch = "from time import sleep as block; import gevent.monkey; gevent.monkey.patch_all()\n"
    program = """
        api = Api(*sys.argv[1:], timeout=3)
        calls = [gevent.spawn(api.broadcast, "t:1", "e") for _ in range(40)]
        gevent.spawn(block, 3.5)
        gevent.joinall(calls, raise_error=True)
    """
    run(server.url, server.key, program, before=patch)


@pytest.mark.parametrize(
    "freeze",
    [
        "import freezegun; freezegun.freeze_time('2020-01-01')",
        "import time_machine; time_machine.travel(0, tick=False)",
    ],
    ids=["freezegun", "time-machine"],
)
@pytest.mark.parametrize("when", ["before the import", "after the import"])
def test_timeouts_and_pauses_pass_while_the_time_is_frozen(server, api_proxy, freeze, when):
    def intercept(request):
        if b"hang" in request.body:
            return api_proxy.closed.wait() and [b""]
        is_first = sum(other.body == request.body for other in api_proxy.requests) == 1
        return response(503) if is_first else None

    program = """
        api.broadcast("t:1", "retried")
        api.stream("t:1", ["a"])
        asyncio.run(async_api.broadcast("t:2", "retried"))
        asyncio.run(async_api.stream("t:2", ["a"]))
        for call in [
            lambda: Api(*sys.argv[1:], timeout=0.2).broadcast("t:1", "hang"),
            lambda: asyncio.run(AsyncApi(*sys.argv[1:], timeout=0.2).broadcast("t:1", "hang")),
        ]:
            try:
                call()
                sys.exit("the call has succeeded")
            except WingbeatError as error:
                assert error.code == "timeout"
    """
    api_proxy.intercept = intercept
    start = f"{freeze}.start()\n"
    if when == "before the import":
        run(api_proxy.url, server.key, program, before=start)
    else:
        run(api_proxy.url, server.key, start + dedent(program))


def test_a_fork_during_a_stream_leaves_the_answer_to_the_parent(server, read):
    program = """
        def chunks():
            yield "a"
            if os.fork() == 0:
                api.stream("t:child", ["child"])
                sys.exit()
            assert os.wait()[1] == 0
            if os.fork() == 0:
                yield "from a child that runs on"
            assert os.wait()[1] == 0
            yield "b"

        parent = os.getpid()
        try:
            api.stream("t:parent", chunks())
        except RuntimeError:
            assert os.getpid() != parent
    """
    run(server.url, server.key, program)
    assert read("t:parent").answer() == ("ab", "ok")
    assert read("t:child").answer() == ("child", "ok")


def test_an_exit_fails_the_answer_of_a_daemon_thread(server, read):
    program = """
        def chunks():
            yield "a"
            has_written.set()
            threading.Event().wait()

        has_written = threading.Event()
        threading.Thread(target=api.stream, args=["t:1", chunks()], daemon=True).start()
        has_written.wait()
    """
    run(server.url, server.key, program)
    assert read("t:1").answer() == ("a", "failed")


def test_a_thread_can_stream_after_the_main_thread_has_ended(server, read):
    program = """
        def work():
            threading.main_thread().join()
            api.stream("t:1", ["a", "b"])

        threading.Thread(target=work).start()
    """
    run(server.url, server.key, program)
    assert read("t:1").answer() == ("ab", "ok")


def test_an_interrupt_fails_the_answer(server, read):
    program = """
        def chunks():
            yield "a"
            raise KeyboardInterrupt

        try:
            api.stream("t:1", chunks())
        except KeyboardInterrupt:
            os._exit(0)
        sys.exit("the interrupt was swallowed")
    """
    run(server.url, server.key, program)
    assert read("t:1").answer() == ("a", "failed")
