import asyncio
import contextlib
import threading

import pytest
from api_proxy import PATIENCE, response

from wingbeat import AnswerFailed, Api, AsyncApi, WingbeatError


@pytest.fixture(params=["Api", "AsyncApi"])
def stream(request, server):
    """Streams an ordinary iterator with either client."""
    if request.param == "Api":
        return Api(server.url, server.key, timeout=60).stream
    return lambda topic, chunks: asyncio.run(AsyncApi(server.url, server.key, timeout=60).stream(topic, chunks))


async def words(*chunks, after=None):
    if after:
        await after()
    for chunk in chunks:
        yield chunk


def batches(api_proxy):
    return [request for request in api_proxy.requests if request.path == "/api/batch"]


def next_batch(api_proxy):
    while api_proxy.next_request().path != "/api/batch":
        pass


def test_text_is_sent_while_the_iterator_blocks(stream, read):
    reader = read("t:1")

    def chunks():
        assert reader.next("piece")["text"] == ""
        yield "a€".encode()[:2]
        assert reader.next("piece")["text"] == "a"
        yield "a€".encode()[2:]

    stream("t:1", chunks())
    assert read("t:1").answer() == ("a€", "ok")


def test_an_exception_ends_the_answer_and_stays_in_the_backend(stream, read):
    def chunks():
        yield "a"
        raise LookupError("confidential")

    with pytest.raises(LookupError):
        stream("t:1", chunks())
    assert read("t:1").answer() == ("a", "failed")
    assert "confidential" not in str(read("t:1").pieces())


def test_a_chunk_that_is_no_text_fails_the_answer(stream, read):
    with pytest.raises(TypeError, match="expected strings or bytes, found None"):
        stream("t:1", ["a", None, "b"])
    assert read("t:1").answer() == ("a", "failed")


def test_an_error_outside_the_iterator_closes_it_before_on_end(server):
    def chunks():
        try:
            yield None
        finally:
            steps.append("closed")

    async def async_chunks():
        with contextlib.closing(chunks()) as iterator:
            for chunk in iterator:
                yield chunk

    steps = []
    with pytest.raises(TypeError):
        Api(server.url, server.key).stream("t:1", chunks(), on_end=lambda _: steps.append("stored"))
    with pytest.raises(TypeError):
        api = AsyncApi(server.url, server.key)
        asyncio.run(api.stream("t:2", async_chunks(), on_end=lambda _: steps.append("stored")))
    assert steps == ["closed", "stored"] * 2


@pytest.mark.parametrize(
    ("errors", "reason"),
    [
        ([AnswerFailed("quota")], "quota"),
        ([OSError(), ExceptionGroup("inner", [AnswerFailed("quota"), AnswerFailed("busy")])], "quota"),
        ([OSError()], "error"),
    ],
)
def test_a_task_group_keeps_the_reason_of_a_failure(api, errors, reason):
    def chunks():
        yield "a"
        raise ExceptionGroup("tools", errors)

    endings = []
    with pytest.raises(ExceptionGroup):
        api.stream("t:1", chunks(), on_end=endings.append)
    assert endings == [{"end": "failed", "reason": reason}]


def test_an_async_iterator_needs_the_async_client(api):
    with pytest.raises(TypeError, match="AsyncApi"):
        api.stream("t:1", words())


def test_a_chunk_of_two_mebibytes_arrives_whole(api, read):
    text = "😀a€" * 2**18
    api.stream("t:1", [text])
    assert read("t:1").answer() == (text, "ok")


def test_cancelling_ends_the_iterator_and_then_the_answer(server, read):
    steps = []

    async def chunks():
        try:
            yield "a"
            await asyncio.Future()
        finally:
            steps.append("stored")

    async def main():
        api = AsyncApi(server.url, server.key, timeout=60)
        task = asyncio.create_task(api.stream("t:1", chunks()))
        await asyncio.to_thread(read("t:1").until, "a")
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert steps == ["stored"]

    asyncio.run(main())
    assert read("t:1").answer() == ("a", "failed")


@pytest.mark.parametrize("ending", ["return", "exception"])
def test_the_end_of_the_event_loop_fails_a_running_answer(server, read, ending):
    async def chunks():
        yield "a"
        await asyncio.Future()

    async def main():
        tasks.append(asyncio.create_task(AsyncApi(server.url, server.key, timeout=60).stream("t:1", chunks())))
        await asyncio.to_thread(read("t:1").until, "a")
        if ending == "exception":
            raise LookupError

    tasks = []
    with contextlib.suppress(LookupError):
        asyncio.run(main())
    assert tasks[0].cancelled()
    assert read("t:1").answer() == ("a", "failed")


def test_cancelling_twice_still_ends_the_answer_and_closes_a_blocked_iterator(server, read):
    may_go_on, is_closed = threading.Event(), threading.Event()

    def blocking():
        try:
            yield "a"
            may_go_on.wait(PATIENCE)
            yield "b"
            pytest.fail("the iterator was not closed")
        except GeneratorExit:
            is_closed.set()

    async def main():
        task = asyncio.create_task(AsyncApi(server.url, server.key, timeout=60).stream("t:1", chunks))
        await asyncio.to_thread(read("t:1").until, "a")
        while task.cancel():
            await asyncio.sleep(0)

    chunks = blocking()
    asyncio.run(main())
    assert read("t:1").answer() == ("a", "failed")
    may_go_on.set()
    assert is_closed.wait(PATIENCE)


def test_closing_fails_a_running_answer(api, read):
    def chunks():
        yield "a"
        api.close()
        assert read("t:1").answer() == ("a", "failed")
        yield "b"

    with pytest.raises(WingbeatError, match="closed"):
        api.stream("t:1", chunks())


def test_many_answers_share_threads_and_few_calls(server, api_proxy, read):
    count = 1_500

    async def main():
        api = AsyncApi(api_proxy.url, server.key, timeout=60)
        threads_before = set(threading.enumerate())
        all_started = asyncio.Barrier(count + 1)
        streams = [api.stream(f"t:{n}", words(str(n), after=all_started.wait)) for n in range(count)]
        running = asyncio.gather(*streams)
        await all_started.wait()
        names = {thread.name for thread in set(threading.enumerate()) - threads_before}
        expected = {"wingbeat-streams", "wingbeat-states", "wingbeat-request"}
        assert {name for name in names if name.startswith("wingbeat")} <= expected
        await running

    asyncio.run(main())
    sizes = [len(request.json["messages"]) for request in batches(api_proxy)]
    assert 100 < max(sizes) <= 1_000
    assert not any("Idempotency-Key" in request.headers for request in api_proxy.requests)
    for n in [0, 999, count - 1]:
        assert read(f"t:{n}").answer() == (str(n), "ok")


def stream_together(api_proxy, key, texts):
    """Streams one text to each topic, so that their pieces share batches. Returns the errors."""

    async def chunks(text, written):
        yield text
        await written.wait()

    async def main():
        api = AsyncApi(api_proxy.url, key, timeout=60)
        first = asyncio.create_task(api.stream("t:first", words()))
        await asyncio.to_thread(next_batch, api_proxy)
        written = asyncio.Barrier(len(texts) + 1)
        streams = [asyncio.create_task(api.stream(topic, chunks(text, written))) for topic, text in texts.items()]
        await written.wait()
        all_written.set()
        await first
        results = zip(texts, await asyncio.gather(*streams, return_exceptions=True), strict=True)
        return {topic: result for topic, result in results if isinstance(result, Exception)}

    all_written = threading.Event()
    intercept = api_proxy.intercept
    api_proxy.intercept = lambda request: (request.path == "/api/answers" or all_written.wait()) and intercept(request)
    return asyncio.run(main())


def test_batches_are_limited_by_their_escaped_size(server, api_proxy, read):
    text = "\0" * 2**15
    errors = stream_together(api_proxy, server.key, {f"t:{n}": text for n in range(4)})
    assert errors == {}
    assert 6 * 2**15 < max(len(request.body) for request in api_proxy.requests) <= 256 * 2**10
    assert read("t:3").answer() == (text, "ok")


@pytest.mark.parametrize("status", [403, 413])
def test_a_refused_answer_harms_no_other(server, api_proxy, read, status):
    api_proxy.intercept = lambda request: response(status) if len(request.body) > 10_000 else None
    texts = {"t:1": "one", "t:3": "three", "t:large": "x" * 40_000, "t:5": "five"}
    errors = stream_together(api_proxy, server.key, texts)
    statuses = {topic: error.status for topic, error in errors.items()}
    assert statuses == {"t:large": status}
    for topic in ["t:1", "t:3", "t:5"]:
        assert read(topic).answer() == (texts[topic], "ok")
    [last] = read("t:large").pieces()
    assert last["end"] == "ok"
    assert last["n"] > 0


def test_an_answer_outlasts_an_outage_that_is_longer_than_the_timeout(server, api_proxy, read):
    def chunks():
        next_batch(api_proxy)
        yield "a"
        for _ in range(3):  # The three pauses take at least 0.35 s.
            next_batch(api_proxy)
        yield "b"
        api_proxy.intercept = lambda _: None
        read("t:1").until("b")

    api_proxy.intercept = lambda _: response(502)
    with contextlib.suppress(WingbeatError):  # On a busy machine, the last piece may miss so short a timeout.
        Api(api_proxy.url, server.key, timeout=0.3).stream("t:1", chunks())


def test_without_a_server_the_iterator_finishes_before_the_error(server):
    server.stop()
    chunks = iter(["a", "b"])
    with pytest.raises(WingbeatError) as caught:
        Api(server.url, server.key, timeout=0.2).stream("t:1", chunks)
    assert list(chunks) == []
    assert not caught.value.maybe_done


def test_a_long_retry_after_does_not_hold_up_the_error(server, api_proxy):
    api_proxy.intercept = lambda _: response(503, headers="Retry-After: 3600\r\n")
    with pytest.raises(WingbeatError):
        Api(api_proxy.url, server.key, timeout=0.5).stream("t:1", ["a"])
    assert len(batches(api_proxy)) <= 1


def run_cut_short(server, read, cut, chunks=None):
    """Streams a model that stalls after one word, and returns what `on_end` got."""

    async def stalling():
        yield "a"
        await asyncio.Future()

    async def on_end(ending):
        await asyncio.sleep(0)
        endings.append(ending)

    async def main():
        api = AsyncApi(server.url, server.key, timeout=60)
        has_word = asyncio.to_thread(read("t:1").until, "a")
        await cut(api.stream("t:1", chunks or stalling(), on_end=on_end), has_word)

    endings = []
    asyncio.run(main())
    assert read("t:1").answer() == ("a", "failed")
    return endings


async def with_timeout(streaming, has_word):
    async def expire():
        await has_word
        limit.reschedule(0)

    with pytest.raises(TimeoutError):
        async with asyncio.timeout(None) as limit:
            expiring = asyncio.create_task(expire())
            await streaming
    await expiring


async def with_task_group(streaming, has_word):
    with pytest.raises(ExceptionGroup):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(streaming)
            await has_word
            raise OSError("the database is gone")


async def with_end_of_loop(streaming, has_word):
    task = asyncio.create_task(streaming)
    await has_word
    assert not task.done()


@pytest.mark.parametrize("cut", [with_timeout, with_task_group, with_end_of_loop])
@pytest.mark.parametrize("iterator", ["stalls", "swallows the cancellation"])
def test_each_kind_of_cancellation_fails_the_answer_after_on_end(server, read, cut, iterator):
    async def swallowing():
        yield "a"
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Future()

    chunks = None if iterator == "stalls" else swallowing()
    assert run_cut_short(server, read, cut, chunks) == [{"end": "failed", "reason": "cancelled"}]


def test_stop_leaves_the_callers_task_uncanceled(server):
    async def chunks():
        yield "a"
        await api.stop_answer(ticket)
        await asyncio.Future()

    async def main():
        assert await api.stream(ticket, chunks()) == {"end": "stopped", "reason": "user"}
        assert not asyncio.current_task().cancelling()

    api = AsyncApi(server.url, server.key, timeout=60)
    ticket = asyncio.run(api.begin_answer("t:1"))
    asyncio.run(main())


async def survive_a_failed_tool():
    """Before Python 3.13, this leaves the task's `cancelling()` at 1."""

    async def tool():
        raise OSError

    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as tools:
            tools.create_task(tool())


@pytest.mark.parametrize("cause", ["stop", "question", "close", "cancellation"])
@pytest.mark.parametrize("writes_after_the_tool", [False, True])
def test_an_iterator_that_has_survived_a_failed_tool_is_still_interrupted(server, cause, writes_after_the_tool):
    async def chunks():
        yield "a"
        await survive_a_failed_tool()
        if writes_after_the_tool:
            yield "b"
        try:
            is_waiting.set()
            await asyncio.Future()
        finally:
            is_closed.set()

    async def main():
        streaming = asyncio.create_task(api.stream(await api.begin_answer("t:1"), chunks()))
        await is_waiting.wait()
        causes = {"stop": api.stop_answer, "question": api.begin_answer, "close": lambda _: api.close()}
        if cause in causes:
            await causes[cause]("t:1")
        else:
            streaming.cancel()
        await asyncio.wait_for(is_closed.wait(), PATIENCE / 2)
        await asyncio.gather(streaming, return_exceptions=True)

    api = AsyncApi(server.url, server.key, timeout=60)
    is_waiting = asyncio.Event()
    is_closed = asyncio.Event()
    asyncio.run(main())


def test_the_end_of_the_event_loop_lets_the_iterator_clean_up(server, read):
    async def chunks():
        try:
            yield "a"
            await asyncio.Future()
        finally:
            for _ in range(10):
                await asyncio.sleep(0)
            steps.append("cleaned up")

    steps = []
    run_cut_short(server, read, with_end_of_loop, chunks())
    assert steps == ["cleaned up"]


def test_an_async_on_end_needs_the_async_client(api, read):
    async def save(ending):
        pass

    with pytest.raises(TypeError, match="AsyncApi"):
        api.stream("t:1", ["a"], on_end=save)
    assert read("t:1").answer() == ("a", "failed")
