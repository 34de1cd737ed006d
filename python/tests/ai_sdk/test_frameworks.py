"""`respond` and `stored_chat` behind real web servers."""

import contextlib
import http.client
import json
import subprocess
import sys
import time
from pathlib import Path

import pytest
from api_proxy import PATIENCE
from chat_kit import events, question

APPS = Path(__file__).parent.parent / "web_apps.py"
STACKS = ["FastAPI ASGI AsyncApi", "Django ASGI AsyncApi", "Django WSGI Api", "Flask WSGI Api"]


class App:
    def __init__(self, process):
        self.process = process
        self.port = int(process.stdout.readline() or pytest.fail(process.stderr.read()))

    def request(self, method, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        connection.request(method, "/", body and json.dumps(body), {"Connection": "close"})
        return connection.getresponse()

    def ask(self):
        """Returns the response, once it has the first word, and the answer's ID."""
        response = self.request("POST", question())
        assert response.headers["Content-Type"].startswith("text/event-stream")
        [opening] = events(response.readline() + b"\n")
        assert any(b"first" in line for line in response)
        return response, opening["data"]["answer"]

    def let_the_model_continue(self):
        print(file=self.process.stdin, flush=True)

    def ended(self):
        while not (message := json.load(self.request("GET"))[-1])["metadata"]["ending"]:
            time.sleep(0.01)
        return message["metadata"]["ending"]["end"], message["parts"][-1]["text"]


@contextlib.contextmanager
def serving(stack):
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-B", APPS, *stack.split()], text=True, **pipes) as process:
        try:
            yield App(process)
        finally:
            process.kill()


@pytest.fixture(params=STACKS)
def app(request):
    with serving(request.param) as app:
        yield app


def test_the_first_word_arrives_before_the_answer_is_complete(app):
    response, _ = app.ask()
    assert app.request("POST", question()).status == 409
    app.let_the_model_continue()
    assert b"second" in response.read()
    assert app.ended() == ("ok", "second")


def test_the_answer_continues_when_its_client_leaves(app):
    response, _ = app.ask()
    response.close()
    assert app.request("GET").status == 200
    app.let_the_model_continue()
    assert app.ended() == ("ok", "second")


def test_a_stop_ends_the_response(app):
    response, answer = app.ask()
    assert app.request("DELETE", {"answer": answer}).status == 204
    app.let_the_model_continue()
    assert b"second" not in response.read()
    assert app.ended()[0] == "stopped"


@pytest.mark.parametrize(
    ("stack", "advice"),
    [("Django WSGI AsyncApi", "under WSGI, use Api"), ("FastAPI ASGI Api", "found an event loop; use AsyncApi")],
)
def test_the_wrong_class_for_a_server_names_the_right_one(stack, advice):
    with serving(stack) as app:
        app.let_the_model_continue()
        assert app.request("POST", question()).status == 500
        assert any(advice in line for line in app.process.stderr)
