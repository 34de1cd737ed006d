"""Forks and exits. Each test runs a program of its own."""

import subprocess
import sys
from textwrap import dedent

from api_proxy import PATIENCE

PRELUDE = """
import asyncio, os, sys, threading
from wingbeat import Api, AsyncApi
api = Api(*sys.argv[1:], timeout=60)
async_api = AsyncApi(*sys.argv[1:], timeout=60)
"""


def run(url, key, program):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", PRELUDE + dedent(program), url, key]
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
    assert ports[4:] == ports[:2]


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
