import json
import logging
import math
import pickle
import socket
import ssl
import subprocess
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from enum import Enum, IntFlag
from types import MappingProxyType
from uuid import uuid4

import pytest
from api_proxy import response
from clients import failure

from wingbeat import Api, AsyncApi, WingbeatError

KEY = "a-key-that-must-stay-secret"


class LazyText:
    """Like Django's lazy strings, it is no `str`, but has the methods of one, and yields its characters."""

    def __init__(self, text):
        self._text = text

    def __getattr__(self, name):
        return getattr(self._text, name)

    def __iter__(self):
        return iter(self._text)


@pytest.mark.parametrize("call", [("revoke", 7), ("revoke_session", 7, uuid4()), ("revoke_topics", 7, "t:1")])
def test_a_revocation_that_is_not_stored_logs_an_error(server, api_proxy, open_api, caplog, call):
    name, *arguments = call
    revoke = getattr(open_api(api_proxy.url, server.key, timeout=60), name)
    api_proxy.intercept = lambda request: response(200, b"{}")
    revoke(*arguments)
    assert caplog.record_tuples == []

    api_proxy.intercept = lambda request: response(200, b'{"stored": false, "message": "a restart would undo it"}')
    revoke(*arguments)
    assert caplog.record_tuples == [("wingbeat", logging.ERROR, "/api/revoke: a restart would undo it")]
    assert len(api_proxy.requests) == 2


def test_ids_and_lists_may_have_pythons_types(server, api_proxy):
    user = uuid4()
    api = Api(api_proxy.url, server.key, timeout=60)
    api.kick(user, "t:1")
    api.revoke(id for id in [user, 7, "ann"])
    api.broadcast({"t:1": 0, "t:2": 0}.keys(), "e", MappingProxyType({"id": user}))
    api.batch(MappingProxyType({"topic": "t:1", "event": "e"}) for _ in range(1))
    assert [request.json for request in api_proxy.requests] == [
        {"id": str(user), "topic": "t:1"},
        {"ids": [str(user), "7", "ann"]},
        {"topics": ["t:1", "t:2"], "event": "e", "payload": {"id": str(user)}},
        {"messages": [{"topic": "t:1", "event": "e"}]},
    ]


def test_subclasses_and_enums_stand_for_their_values(open_api, server, api_proxy):
    topic = Enum("Topic", {"ONE": "t:1"}, type=str).ONE
    name = Enum("Name", {"ANN": "ann"}, type=str).ANN
    number = Enum("Number", {"SEVEN": 7}, type=int).SEVEN
    api = open_api(api_proxy.url, server.key, timeout=60)
    api.kick(number, topic)
    api.revoke(IntFlag("Flags", {"A": 1, "B": 2})(3))
    api.broadcast([topic], name)
    api.user_info(number)
    api.user_info(name)
    api.presence(topic)
    assert [request.json if request.body else request.path for request in api_proxy.requests] == [
        {"id": "7", "topic": "t:1"},
        {"ids": ["3"]},
        {"topics": ["t:1"], "event": "ann"},
        "/api/user?id=7",
        "/api/user?id=ann",
        "/api/presence?topic=t%3A1",
    ]


def test_the_error_for_a_lazy_string_names_the_fix(api):
    with pytest.raises(TypeError, match=r"found the lazy string LazyText; convert it with str\(\)"):
        api.broadcast("t:1", LazyText("e"))


def test_a_string_is_not_a_list(server, api_proxy):
    Api(api_proxy.url, server.key, timeout=60).revoke_topics("123", "t:12")
    assert api_proxy.next_request().json == {"ids": ["123"], "topics": ["t:12"]}


def test_invalid_arguments_and_empty_lists_send_nothing(server, api_proxy):
    api = Api(api_proxy.url, server.key, timeout=60)
    for call, *arguments in [
        (api.revoke_topics, 7, None),
        (api.revoke_topics, 7, [None]),
        (api.revoke_topics, [], None),
        (api.revoke, None),
        (api.revoke, b"12"),
        (api.revoke, memoryview(b"12")),
        (api.revoke, LazyText("12")),
        (api.broadcast, LazyText("t:1"), "e"),
        (api.revoke, {"id": 7}),
        (api.revoke, [True]),
        (api.disconnect, [7]),
        (api.disconnect, 7.0),
        (api.kick, 7, None),
        (api.presence, None),
        (api.broadcast, None, "e"),
        (api.broadcast, "t:1", {"text": "the event is missing"}),
        (api.broadcast, "t:1", "e", {"day": date.min}),
        (api.batch, {"topic": "t:1", "event": "e"}),
        (api.batch, [("t:1", "e")]),
        (api.stream, "t:1", "text"),
        (api.stream, None, []),
    ]:
        with pytest.raises(TypeError):
            call(*arguments)
    for number in [math.nan, math.inf]:
        with pytest.raises(ValueError, match="JSON"):
            api.broadcast("t:1", "e", {"deep": [number]})
    api.revoke_topics(7, iter([]))
    api.revoke_topics(set(), "t:1")
    api.revoke(())
    api.broadcast([], "e")
    api.batch(iter([]))
    assert api_proxy.requests == []


def test_the_encoder_writes_payloads(server, read):
    class Encoder(json.JSONEncoder):
        def default(self, o):
            return o.isoformat()

    api = Api(server.url, server.key, timeout=60, encoder=Encoder)
    api.broadcast("t:1", "e", {"day": date(2026, 1, 2)})
    api.batch([{"topic": "t:1", "event": "e", "payload": {"day": date(2026, 1, 3)}}])
    reader = read("t:1")
    assert [reader.next("e"), reader.next("e")] == [{"day": "2026-01-02"}, {"day": "2026-01-03"}]


def test_a_lone_surrogate_does_not_fail_a_broadcast(api, read):
    api.broadcast("t:1", "e", {"text": "cut \ud83d"})
    assert read("t:1").next("e") == {"text": "cut \ud83d"}


@pytest.mark.parametrize("topic", ["t:a b&after=%41+#é", "t:cut \ud83d"], ids=ascii)
def test_a_topic_stays_text_in_a_url(open_api, server, topic):
    api = open_api(server.url, server.key, timeout=60)
    api.broadcast(topic, "e")
    assert api.topic_info(topic)["history"]["messages"] == 1


@pytest.mark.parametrize(("path", "expected"), [("/", "/api/kick"), ("/live/", "/live/api/kick")])
def test_the_url_may_have_a_path(open_api, api_proxy, path, expected):
    api_proxy.intercept = lambda _: response(200, b"{}")
    open_api(api_proxy.url + path, KEY, timeout=60).kick(7, "t:1")
    assert api_proxy.next_request().path == expected


def test_the_key_goes_to_no_proxy_of_the_environment(open_api, server, api_proxy, monkeypatch):
    for name in ["http_proxy", "HTTP_PROXY", "ALL_PROXY"]:
        monkeypatch.setenv(name, api_proxy.url)
    for name in ["no_proxy", "NO_PROXY"]:
        monkeypatch.delenv(name, raising=False)
    open_api(server.url, server.key, timeout=60).broadcast("t:1", "e")
    assert api_proxy.requests == []


def test_calls_share_a_connection_until_the_api_is_closed(server, api_proxy):
    with Api(api_proxy.url, server.key, timeout=60) as api:
        api.broadcast("t:1", "e")
        failure(api.online)
        api.presence("t:1")
    api.presence("t:1")
    first, second, third, after_closing = (request.client_port for request in api_proxy.requests)
    assert first == second == third != after_closing


def test_threads_that_share_an_api_get_their_own_responses(api):
    def last_events(thread):
        api.broadcast(f"t:{thread}", f"e{thread}")
        return {api.topic_info(f"t:{thread}")["history"]["last_event"] for _ in range(20)}

    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(last_events, range(8))) == [{f"e{thread}"} for thread in range(8)]


@pytest.mark.parametrize(
    "start", [b"HTTP/1.1 200 OK\r\nSlow: ", b"HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n"], ids=["head", "body"]
)
def test_the_timeout_ends_a_response_that_drips(open_api, api_proxy, start):
    def drip(_):
        yield start
        while not api_proxy.closed.wait(0.02):
            yield b" "

    api_proxy.intercept = drip
    assert failure(open_api(api_proxy.url, KEY, timeout=0.3).broadcast, "t:1", "e").code == "timeout"


def test_the_timeout_ends_a_request_that_nobody_reads(open_api):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        api = open_api(f"http://127.0.0.1:{listener.getsockname()[1]}", KEY, timeout=0.3)
        assert failure(api.broadcast, "t:1", "e", {"text": "x" * 2**24}).code == "timeout"


def test_the_timeout_ends_the_lookup_of_a_name(open_api, server, monkeypatch):
    test_ended = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: test_ended.wait() and [])
    error = failure(open_api(f"http://localhost:{server.port}", KEY, timeout=0.1).broadcast, "t:1", "e")
    test_ended.set()
    assert (error.code, error.maybe_done) == ("timeout", False)


def test_the_retry_skips_a_dead_address_of_the_host(server, monkeypatch):
    dead, alive = ("127.0.0.1", 1), ("127.0.0.1", server.port)
    connect = socket.socket.connect

    def connect_unless_dead(sock, address):
        if address == dead:
            threading.Event().wait(sock.gettimeout())
            raise TimeoutError
        connect(sock, address)

    addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address in (dead, alive)]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: addresses)
    monkeypatch.setattr(socket.socket, "connect", connect_unless_dead)
    Api(f"http://localhost:{server.port}", server.key, timeout=8).broadcast("t:1", "e")


def test_the_timeout_ends_a_list_without_a_last_page(open_api, api_proxy):
    api_proxy.intercept = lambda _: response(200, b'{"users": ["7"], "next": "7"}')
    assert failure(open_api(api_proxy.url, KEY, timeout=0.2).online).code == "timeout"


def test_a_response_has_a_size_limit(open_api, api_proxy):
    def flood(_):
        yield b"HTTP/1.1 200 OK\r\n\r\n"
        while True:
            yield b" " * 2**20

    api_proxy.intercept = flood
    assert "at most 16777216 bytes" in str(failure(open_api(api_proxy.url, KEY, timeout=60).online))


def test_the_json_of_another_program_is_no_list(api_proxy):
    api_proxy.intercept = lambda _: response(200, b'{"status": "up"}')
    assert "expected a page" in str(failure(Api(api_proxy.url, KEY, timeout=60).online))


def test_a_body_that_a_proxy_refuses_before_its_end_gets_the_proxys_status(open_api):
    def refuse():
        with listener.accept()[0] as connection:
            connection.recv(1)
            connection.sendall(*response(413))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=refuse, daemon=True).start()
        api = open_api(f"http://127.0.0.1:{listener.getsockname()[1]}", KEY, timeout=20)
        assert failure(api.broadcast, "t:1", "e", {"text": "x" * 2**24}).status == 413


@pytest.fixture
def tls_server(serve, tmp_path):
    certificate, key = str(tmp_path / "certificate.pem"), str(tmp_path / "key.pem")
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test"
    names = ["-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*request.split(), *names, "-out", certificate, "-keyout", key], check=True, capture_output=True)
    server = serve("--tls-cert", certificate, "--tls-key", key)
    return server, certificate


def test_connections_share_the_certificates_which_are_slow_to_load(tls_server, monkeypatch):
    server, certificate = tls_server
    monkeypatch.setenv("SSL_CERT_FILE", certificate)
    loads = []
    load = ssl.SSLContext.load_default_certs
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda *given: loads.append(1) or load(*given))
    api = Api(f"https://{server.address}", server.key, timeout=60)
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(api.presence, ["t:1"] * 8))
    api.close()
    api.presence("t:1")
    assert len(loads) == 1


def test_a_certificate_error_is_not_retried(open_api, tls_server, monkeypatch):
    server, certificate = tls_server
    connects = []
    connect = socket.socket.connect

    def count(sock, address):
        # An attempt that an earlier test has abandoned may still connect to its own server.
        if address[1] == server.port:
            connects.append(address)
        connect(sock, address)

    monkeypatch.setattr(socket.socket, "connect", count)

    api = open_api(f"https://{server.address}", server.key, timeout=60)
    error = failure(api.broadcast, "t:1", "e")
    assert "certificate" in str(error)
    assert (error.code, error.maybe_done, len(connects)) == ("connection", False, 1)

    monkeypatch.setenv("SSL_CERT_FILE", certificate)
    api = open_api(f"https://{server.address}", server.key, timeout=60)
    api.broadcast("t:1", "e", {"text": "x" * 100_000})
    api.broadcast("t:1", "e")
    assert len(connects) == 2
    assert "mismatch" in str(failure(open_api(f"https://localhost:{server.port}", server.key, timeout=60).online))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"key": f"{KEY},{KEY}"}, "OLD,NEW"),
        ({"key": f"{KEY}\n{KEY}"}, "line break"),
        ({"key": f"{KEY} \n"}, "found a space"),
        ({"key": ""}, "found none"),
        ({"key": None}, "found None"),
        ({"url": KEY}, "expected http://HOST"),
        ({"url": None}, "found None"),
        ({"url": "ws://127.0.0.1/socket"}, "expected http://HOST"),
        ({"url": f"http://127.0.0.1:{KEY}"}, "expected http://HOST"),
        ({"url": f"http://me:{KEY}@127.0.0.1"}, "found a user"),
        ({"timeout": 61}, "at most 60"),
        ({"timeout": None}, "found None"),
        ({"encoder": json.JSONEncoder()}, "a subclass"),
    ],
)
def test_an_invalid_setting_is_refused_without_the_key(arguments, message):
    with pytest.raises((TypeError, ValueError), match=message) as caught:
        Api(**{"url": "http://127.0.0.1", "key": KEY, **arguments})
    assert KEY not in "".join(traceback.format_exception(caught.value))


def test_a_repr_shows_only_the_url():
    assert repr(AsyncApi("http://127.0.0.1:4000/", KEY)) == "AsyncApi('http://127.0.0.1:4000')"


def test_an_error_can_be_pickled_for_a_task_queue(api):
    error = failure(api.broadcast, "t:1", "phx_reserved")
    copy = pickle.loads(pickle.dumps(error))
    assert (str(copy), copy.code, copy.status) == (str(error), "invalid", 400)


def test_an_error_can_be_rebuilt_from_its_arguments_as_celery_does():
    error = WingbeatError("lost", code="timeout", status=504, retry_after=1)
    error.maybe_done = True
    copy = WingbeatError(*json.loads(json.dumps(error.args)))
    assert (str(copy), vars(copy)) == ("lost", vars(error))
