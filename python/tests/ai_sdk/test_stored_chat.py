import asyncio
import contextlib
import copy
import itertools
import json
import queue
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
import time_machine
from api_proxy import PATIENCE
from chat_kit import Database, events, question, say
from loops import BackgroundLoop, NoLoop

from wingbeat import AnswerFailed, WingbeatError
from wingbeat.ai_sdk import stored_chat
from wingbeat.testing import FakeApi, FakeAsyncApi

OK = {"end": "ok", "reason": None}
CALL = {"type": "tool-input-available", "toolCallId": "c", "toolName": "pay", "input": {"sum": 5}}
RESULT = {"type": "tool-output-available", "toolCallId": "c", "output": "paid"}


class Backend:
    """Calls the routes of either kind of chat, and returns a status and a blocking body."""

    def __init__(self, api, loop):
        self.api = api
        self.loop = loop
        self.database = Database()
        self.errors = queue.SimpleQueue()
        self.options = {"load": self.database.load, "save": self.database.save, "on_error": self.errors.put}

    def start(self, route, *arguments):
        reply = self.loop.run(getattr(stored_chat(self.api, "t:1", **self.options), route), *arguments)
        return reply.status, self.loop.iterate(reply.body)

    def call(self, route, *arguments):
        status, body = self.start(route, *arguments)
        return status, b"".join(body)

    def answer(self, generate, body=None):
        """Returns the events and the stored message."""
        status, text = self.call("ask", body or question(), generate)
        assert status == 200
        return events(text), self.database.messages[-1]

    def decision(self, approved):
        """Lets the model ask for an approval, and returns the body with the user's decision."""
        _, stored = self.answer(
            lambda _: [CALL, {"type": "tool-approval-request", "toolCallId": "c", "approvalId": "p"}]
        )
        stored["parts"][0].update(state="approval-responded", approval={"id": "p", "approved": approved})
        return {"seen": stored["metadata"]["answer"], "message": stored}


@pytest.fixture(params=["Api", "AsyncApi"])
def backend(request):
    api, loop = (FakeApi(), NoLoop()) if request.param == "Api" else (FakeAsyncApi(), BackgroundLoop())
    with contextlib.closing(loop):
        yield Backend(api, loop)


@pytest.fixture
def gate():
    """An event for which a generator waits."""
    event = threading.Event()
    yield event
    event.set()


def read_until(body, text):
    while text not in next(body):
        pass


def test_the_response_the_topic_and_the_database_get_the_same_answer(backend):
    _, body = backend.call("ask", json.dumps(question()).encode(), lambda _: say("a", "b"))
    asked, stored = backend.database.messages
    assert events(body) == [
        {"type": "data-wingbeat", "data": {"answer": stored["metadata"]["answer"]}, "transient": True},
        {"type": "start", "messageId": stored["id"]},
        *say("a", "b"),
        {"type": "finish"},
    ]
    assert backend.api.streamed("t:1") == body.decode()
    assert asked == question()["messages"][0]
    assert stored["parts"] == [{"type": "text", "text": "ab", "state": "done"}]
    assert stored["metadata"]["ending"] == backend.api.ending("t:1") == OK
    assert uuid.UUID(stored["id"]).version == 4
    assert json.loads(backend.call("get")[1]) == [asked, stored]


@pytest.mark.parametrize(("failing", "commits"), [([2, 3], False), ([2], True), ([1], True)])
def test_an_answer_is_stored_although_a_save_fails_before_or_after_its_commit(backend, failing, commits):
    saves = itertools.count(1)

    def save(*arguments):
        if next(saves) not in failing:
            return backend.database.save(*arguments)
        if commits:
            backend.database.save(*arguments)
        raise OSError("the database is busy")

    backend.options["save"] = save
    _, stored = backend.answer(lambda _: say("a"))
    assert (stored["parts"][0]["text"], stored["metadata"]["ending"]) == ("a", OK)
    assert backend.errors.qsize() == len(failing)


def test_ten_copies_of_a_request_run_the_model_once(backend):
    turns = []
    with ThreadPoolExecutor(10) as threads:
        replies = threads.map(
            lambda _: backend.call("ask", question(), lambda it: turns.append(it) or say("a")), range(10)
        )
    assert sorted(replies)[1:] == [(409, b"wingbeat: the chat has changed")] * 9
    assert len(turns) == 1


def test_an_answer_gets_an_id_above_that_of_a_clock_that_is_ahead(backend):
    with time_machine.travel(4e9):
        _, first = backend.answer(lambda _: say("a"))
    _, second = backend.answer(lambda _: say("b"), question(seen=first["metadata"]["answer"], id="q2"))
    assert second["metadata"]["answer"] > first["metadata"]["answer"]
    assert second["metadata"]["ending"] == OK


@pytest.mark.parametrize("metadata", [b"NaN", b"1e999", b"9" * 400, b"[" * 200 + b"]" * 200, b"[" * 100_000, b"\xff"])
def test_a_body_that_could_not_be_loaded_again_is_rejected(backend, metadata):
    body = json.dumps(question()).encode().replace(b'"role"', b'"metadata": %b, "role"' % metadata)
    status, text = backend.call("ask", body, say)
    assert (status, backend.database.version) == (400, 0)
    assert text.startswith(b"wingbeat: expected")


def test_halves_of_an_emoji_are_joined_or_replaced(backend):
    backend.answer(lambda _: say("\ud83d", "\ude00", "\ud83d"), question("\ude00?"))
    assert [message["parts"][0]["text"] for message in backend.database.messages] == ["\ufffd?", "😀\ufffd"]


def test_the_application_cannot_change_what_it_has_yielded_or_the_own_metadata(backend):
    def generate(_):
        chunk = copy.deepcopy(CALL) | {"title": None}
        yield chunk
        chunk["input"]["sum"] = 6
        yield {"type": "finish", "finishReason": None, "messageMetadata": {"answer": "x", "ending": 1, "tokens": 2}}

    sent, stored = backend.answer(generate)
    assert sent[2] == CALL
    assert stored["parts"][0]["input"] == {"sum": 5}
    assert stored["metadata"].items() >= {"answer": sent[0]["data"]["answer"], "ending": OK, "tokens": 2}.items()


def test_an_approved_tool_is_stored_before_pages_see_its_result(backend, gate):
    def generate(turn):
        seen.append((turn.approved, turn.prompt()[1:]))
        yield from say("Paying")
        yield RESULT
        gate.wait(PATIENCE)
        seen.append([message["role"] for message in turn.prompt()])
        yield from say("Done")

    seen = []
    decision = backend.decision(True)
    _, body = backend.start("ask", decision, generate)
    read_until(body, b"paid")
    assert [part["state"] for part in backend.database.messages[-1]["parts"]] == ["output-available"]
    assert backend.call("ask", decision, generate)[0] == 409
    gate.set()
    assert events(b"".join(body))[0] == {"type": "start-step"}
    assert seen[0] == ([{"toolCallId": "c", "toolName": "pay", "input": {"sum": 5}}], [])
    assert seen[1] == ["user", "assistant", "tool", "assistant"]


def test_a_denied_tool_is_reported_to_the_page_and_the_model(backend):
    def generate(turn):
        assert turn.approved == []
        return say(turn.prompt()[-1]["content"])

    sent, stored = backend.answer(generate, backend.decision(False))
    assert sent[2] == {"type": "tool-output-denied", "toolCallId": "c"}
    assert stored["parts"][0]["state"] == "output-denied"
    assert stored["parts"][-1]["text"] == "The user did not approve this call."


def test_a_result_that_cannot_be_stored_early_is_stored_at_the_end(backend):
    def save(version, messages):
        if messages[-1]["parts"][0]["state"] == "output-available" and not messages[-1]["metadata"]["ending"]:
            raise OSError("the database is busy")
        return backend.database.save(version, messages)

    decision = backend.decision(True)
    backend.options["save"] = save
    _, stored = backend.answer(lambda _: [RESULT], decision)
    assert (stored["parts"][0]["output"], stored["metadata"]["ending"]) == ("paid", OK)
    assert isinstance(backend.errors.get_nowait(), OSError)


@pytest.mark.parametrize("is_down", [False, True])
def test_a_stop_stores_the_partial_text_and_closes_the_generator(backend, gate, is_down):
    def generate(_):
        try:
            yield from list(say("a"))[:-1]
            gate.wait(PATIENCE)
            yield {"type": "data-a", "data": 1, "transient": True}
            raise AssertionError("the generator has continued")
        finally:
            closed.set()

    closed = threading.Event()
    if is_down:
        backend.api.fail()
    _, body = backend.start("ask", question(), generate)
    answer = events(next(body))[0]["data"]["answer"]
    read_until(body, b"delta")
    assert backend.call("stop", {"answer": answer}) == (204, b"")
    gate.set()
    stored = backend.database.ended()
    assert stored["parts"] == [{"type": "text", "text": "a", "state": "done"}]
    assert stored["metadata"]["ending"] == {"end": "stopped", "reason": "user"}
    assert closed.wait(PATIENCE)


def test_a_stop_that_cannot_reach_another_process_must_be_repeated(backend):
    metadata = {"answer": "a" * 20, "ending": None, "deadline": 2**50}
    backend.database.save(0, [{"id": "a1", "role": "assistant", "parts": [], "metadata": metadata}])
    backend.api.fail(times=1)
    statuses = [backend.call("stop", {"answer": answer})[0] for answer in ("x", "b" * 20, "a" * 20, "a" * 20)]
    assert statuses == [400, 204, 503, 204]
    assert isinstance(backend.errors.get_nowait(), WingbeatError)
    assert backend.api.ending("t:1") == {"end": "stopped", "reason": "user"}


class ProviderError(Exception):
    status_code = 429


@pytest.mark.parametrize(
    ("failure", "reason", "reported"),
    [
        (AnswerFailed("quota"), "quota", None),
        (ExceptionGroup("SECRET", [AnswerFailed("quota")]), "quota", ExceptionGroup),
        (ProviderError("SECRET"), "busy", ProviderError),
        (TimeoutError("SECRET"), "model", TimeoutError),
        ({"type": "error", "errorText": "SECRET"}, "model", None),
        ("SECRET", "error", TypeError),
        ({"type": "text", "text": "SECRET"}, "error", ValueError),
        ({"type": "text-delta", "id": "other", "delta": "SECRET"}, "error", ValueError),
        ({"type": "data-a", "data": {"SECRET"}}, "error", TypeError),
    ],
)
def test_a_failure_keeps_the_text_and_gives_pages_only_a_reason(backend, failure, reason, reported):
    def generate(_):
        yield from say("a")
        if isinstance(failure, Exception):
            raise failure
        yield failure

    sent, stored = backend.answer(generate)
    assert sent[-1] == {"type": "error", "errorText": "An error occurred."}
    assert stored["metadata"]["ending"] == backend.api.ending("t:1") == {"end": "failed", "reason": reason}
    assert stored["parts"][0]["text"] == "a"
    assert "SECRET" not in f"{sent} {stored}"
    if reported:
        assert type(backend.errors.get(timeout=PATIENCE)) is reported


def test_an_endless_answer_ends_at_its_time_limit(backend):
    backend.options["max_seconds"] = 0.01
    _, stored = backend.answer(lambda _: iter(lambda: {"type": "data-a", "id": "a", "data": 1}, None))
    assert stored["metadata"]["ending"] == {"end": "failed", "reason": "timeout"}


def test_rows_get_only_what_has_changed(backend):
    def save_changes(version, messages, changes):
        saved.append(([message["role"] for message in changes.changed], changes.removed))
        return backend.database.save(version, messages)

    saved = []
    backend.options |= {"save": None, "save_changes": save_changes}
    _, first = backend.answer(lambda _: say("a"))
    backend.answer(lambda _: say("b"), question(seen=first["metadata"]["answer"]))
    assert saved == [
        (["user", "assistant"], []),
        (["assistant"], []),
        (["assistant"], [first["id"]]),
        (["assistant"], []),
    ]


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"save": None}, "either save or save_changes"),
        ({"save_changes": print}, "either save or save_changes"),
        ({"save": lambda *_: None}, "save: expected True or False"),
        ({"save": lambda *_: False}, "expected save to succeed"),
        ({"load": lambda: (0, "[]")}, "load: expected a version and a list"),
        ({"max_seconds": 0}, "max_seconds: expected more than 0"),
    ],
)
def test_a_mistake_in_the_options_names_its_cause(backend, options, error):
    backend.options |= options
    with pytest.raises((TypeError, ValueError, RuntimeError), match=error):
        backend.call("ask", question(), say)


def test_an_async_view_cannot_ask_a_blocking_chat():
    async def view():
        stored_chat(FakeApi(), "t:1", load=database.load, save=database.save).ask(question(), say)

    database = Database()
    with pytest.raises(RuntimeError, match="use AsyncApi"):
        asyncio.run(view())
    assert database.version == 0


@pytest.mark.parametrize("reason", ["user", "timeout"])
def test_an_async_generator_that_waits_is_canceled(reason):
    async def generate(_):
        try:
            waits.set()
            await asyncio.Event().wait()
            yield
        finally:
            steps.append("closed")

    async def main():
        limit = {"max_seconds": 0.01} if reason == "timeout" else {}
        chat = stored_chat(FakeAsyncApi(), "t:1", load=database.load, save=database.save, **limit)
        reply = await chat.ask(question(), generate)
        await waits.wait()
        if reason == "user":
            await chat.stop({"answer": database.messages[-1]["metadata"]["answer"]})
        return [chunk async for chunk in reply.body]

    database, steps, waits = Database(), [], asyncio.Event()
    assert len(asyncio.run(main())) == 1
    assert (steps, database.ended()["metadata"]["ending"]["reason"]) == (["closed"], reason)


def test_a_question_is_answered_even_if_its_request_is_canceled_while_it_is_stored():
    async def main():
        async def save(version, messages):
            view.cancel()
            return await asyncio.to_thread(database.save, version, messages)

        chat = stored_chat(FakeAsyncApi(), "t:1", load=database.load, save=save)
        view = asyncio.create_task(chat.ask(question(), lambda _: say("a")))
        return await asyncio.to_thread(database.ended)

    database = Database()
    assert asyncio.run(main())["metadata"]["ending"] == OK
