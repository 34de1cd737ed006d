"""No secret reaches an error tracker, which records the variables of each frame and follows chained exceptions."""

import asyncio
import secrets
import signal
import socket
import threading
import traceback
from datetime import date

import pytest
import sentry_sdk
from api_proxy import response
from sentry_sdk.transport import Transport

from wingbeat import Api, AsyncApi, sign_token
from wingbeat.client import Socket
from wingbeat.testing import FakeApi

SECRET = secrets.token_hex(16)


class Recorder(Transport):
    report = ""

    def capture_envelope(self, envelope):
        self.report += envelope.serialize().decode()


def assert_hidden(call):
    with pytest.raises(BaseException) as caught:
        call()
    recorder = Recorder()
    client = sentry_sdk.Client(dsn="http://key@127.0.0.1/1", transport=recorder, default_integrations=False)
    client.capture_event(*sentry_sdk.utils.event_from_exception(caught.value, client.options))
    assert '"vars"' in recorder.report
    assert SECRET not in recorder.report

    error = caught.value
    while error:
        assert SECRET not in repr(error) + repr(vars(error))
        frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_globals is not globals()]
        assert SECRET not in repr([frame.f_locals for frame in frames])
        error = error.__cause__ or error.__context__
    return caught.value


@pytest.mark.parametrize(
    "call",
    [
        lambda: sign_token(SECRET, None),
        lambda: sign_token(SECRET.encode(), None),
        lambda: sign_token(7, SECRET),
        lambda: sign_token(f"{SECRET}\udcff", 7),
        lambda: sign_token(SECRET, 7, info={"since": date.min}),
        lambda: sign_token(secret=SECRET, user=7, expires_in=60),
        lambda: Api("127.0.0.1:4000", SECRET),
        lambda: Api(SECRET, "http://127.0.0.1"),
        lambda: Api(f"http://127.0.0.1:{SECRET}", "key"),
        lambda: Api("http://127.0.0.1", f"{SECRET},{SECRET}"),
        lambda: AsyncApi("http://127.0.0.1", key=SECRET, timeout=0),
        lambda: FakeApi("http://127.0.0.1", SECRET, encoder=1),
        lambda: Socket(f"http://127.0.0.1/socket?token={SECRET}"),
        lambda: Socket("ws://127.0.0.1/socket", token=SECRET),
    ],
)
def test_an_invalid_argument(call):
    assert isinstance(assert_hidden(call), TypeError | ValueError)


@pytest.mark.parametrize(
    "intercept",
    [
        lambda _: None,
        lambda request: response(500, str(request.headers).encode()),
        lambda request: [f"{request.headers}\r\n\r\n".encode()],
    ],
    ids=["wrong key", "page with the headers", "no HTTP"],
)
def test_a_failed_call(open_api, api_proxy, intercept):
    api_proxy.intercept = intercept
    api = open_api(api_proxy.url, SECRET, timeout=0.3)
    assert_hidden(lambda: api.broadcast("t:1", "e"))
    assert_hidden(lambda: api.stream("t:1", ["a"]))


def test_a_signal_that_interrupts_a_request(api_proxy):
    """Celery's time limits and gunicorn's worker timeout raise an exception wherever the main thread is."""

    def interrupt(_):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        return api_proxy.closed.wait() and [b""]

    api_proxy.intercept = interrupt
    previous = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        api = Api(api_proxy.url, SECRET, timeout=60)
        assert isinstance(assert_hidden(lambda: api.broadcast("t:1", "e")), KeyboardInterrupt)
    finally:
        signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize("call", [lambda api: api.broadcast("t:1", "e"), lambda api: api.online()], ids=["POST", "GET"])
def test_an_interrupt_while_an_event_loop_writes_the_key(api_proxy, monkeypatch, call):
    def interrupt_at_the_key(write):
        def checked(sock, data, *rest):
            if sock.family != socket.AF_INET:
                return write(sock, data, *rest)
            del data
            raise KeyboardInterrupt

        return checked

    for name in ["send", "sendmsg"]:
        monkeypatch.setattr(socket.socket, name, interrupt_at_the_key(getattr(socket.socket, name)))
    api = AsyncApi(api_proxy.url, SECRET, timeout=60)
    assert isinstance(assert_hidden(lambda: asyncio.run(call(api))), KeyboardInterrupt)
