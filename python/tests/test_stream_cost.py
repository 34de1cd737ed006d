"""Many answers must leave the process time for its other work."""

import asyncio
import gc
import weakref

from wingbeat import AsyncApi


def test_an_answer_is_freed_without_the_garbage_collector(server):
    async def words():
        yield "Hello"

    async def main():
        async with AsyncApi(server.url, server.key) as api:
            task = asyncio.create_task(api.stream("answer:freed", words()))
            assert (await task)["end"] == "ok"
            return weakref.ref(task)

    gc.disable()
    try:
        assert asyncio.run(main())() is None
    finally:
        gc.enable()


def test_overlapping_answers_leave_no_task_behind(server):
    async def words(started, go):
        started.set()
        yield "Hello"
        await go.wait()

    async def main():
        async with AsyncApi(server.url, server.key) as api:
            for _ in range(2):
                events = [(asyncio.Event(), asyncio.Event()) for _ in range(3)]
                topics = [f"answer:overlap{index}" for index in range(3)]
                tasks = [asyncio.create_task(api.stream(t, words(*e))) for t, e in zip(topics, events, strict=True)]
                for started, _ in events:
                    await started.wait()
                events[0][1].set()
                assert (await tasks[0])["end"] == "ok"
                for topic, task in zip(topics[1:], tasks[1:], strict=True):
                    await api.stop_answer(topic)
                    assert (await task)["end"] == "stopped"
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())
