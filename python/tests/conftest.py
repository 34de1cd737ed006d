"""Starts the real server, whose path is in WINGBEAT_BINARY."""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess

import pytest
from api_proxy import ApiProxy
from clients import Blocking
from topic_reader import TopicReader

from wingbeat import Api, AsyncApi


class Server:
    """`wingbeat serve` with the API enabled. Its port stays reserved, so it can stop and start again."""

    secret = "the-token-secret-of-the-python-tests"
    key = "the-api-key-of-the-python-tests"

    def __init__(self, flags, variables):
        self.flags = flags
        self.variables = variables
        self.process = None
        # A socket that is bound but does not listen keeps the port from others, and refuses connections.
        self._reservation = socket.socket()
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reservation.bind(("127.0.0.1", 0))
        self.port = self._reservation.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"http://{self.address}"
        self.socket_url = f"ws://{self.address}/socket"

    def start(self):
        """Starts the server, and waits until it listens."""
        binary = os.environ.get("WINGBEAT_BINARY")
        assert binary, "expected the variable WINGBEAT_BINARY; run the suite with `cargo xtask test`"
        command = [binary, "serve", "--listen", self.address, *self.flags]
        # The server refuses variables of its prefix that are not settings, such as WINGBEAT_BINARY.
        env = {name: value for name, value in os.environ.items() if not name.startswith("WINGBEAT_")}
        env |= {"WINGBEAT_JWT_SECRET": self.secret, "WINGBEAT_API_KEY": self.key, "WINGBEAT_STATE": "off"}
        env |= self.variables
        self.process = subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True)
        is_listening = any(line.startswith("listening on ") for line in self.process.stdout)
        assert is_listening, f"the server ended before it listened: {command}"

    def stop(self, how=signal.SIGKILL):
        """Sends a signal, and waits until the server has ended."""
        if self.process:
            self.process.send_signal(how)
            self.process.communicate()
            self.process = None

    def close(self):
        self.stop()
        self._reservation.close()


@pytest.fixture
def serve():
    """A function that starts a `Server` with the given flags and variables. It stops when the test ends."""
    servers = []

    def start(*flags, **variables):
        server = Server(flags, variables)
        servers.append(server)
        server.start()
        return server

    yield start
    for server in servers:
        server.close()


@pytest.fixture
def server(serve):
    """A server on which everybody can read the topics `t:*`, which have a history."""
    return serve("--public", "t:*", "--history", "t:*=10000/15m/256MiB")


@pytest.fixture
def api(server):
    with Api(server.url, server.key, timeout=60) as api:
        yield api


@pytest.fixture(params=["Api", "AsyncApi"])
def open_api(request):
    """Creates an `Api`, or an `AsyncApi` whose methods block."""
    if request.param == "Api":
        yield Api
        return
    with asyncio.Runner() as runner:
        yield lambda *arguments, **options: Blocking(AsyncApi(*arguments, **options), runner)


@pytest.fixture
def api_proxy(server):
    with contextlib.closing(ApiProxy(server.address)) as proxy:
        yield proxy


@pytest.fixture
def read(server):
    """A function that joins a topic of `server`, and returns its `TopicReader`."""
    with contextlib.ExitStack() as stack:
        yield lambda topic, token=None: TopicReader(stack.enter_context(TopicReader.connect(server, token)), topic)
