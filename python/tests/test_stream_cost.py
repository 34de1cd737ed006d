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
