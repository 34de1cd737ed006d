"""Streams each job's answers with `AsyncApi`, as `backend.js` does. The arguments are the server's URL and API key."""

import asyncio
import json
import sys
import time
from collections.abc import AsyncIterator
from typing import Any

from wingbeat import AsyncApi

PROBE_SECONDS = 0.05
TICK_SECONDS = 0.01

api = AsyncApi(sys.argv[1], sys.argv[2])

# The answers that go on at the same tick share a timer, as in `model.js`. A timer for each word would take a core.
ticks: dict[int, asyncio.Future[None]] = {}


def later(seconds: float) -> asyncio.Future[None]:
    loop = asyncio.get_running_loop()
    tick = round((loop.time() + seconds) / TICK_SECONDS)
    if tick not in ticks:
        ticks[tick] = loop.create_future()
        loop.call_at(tick * TICK_SECONDS, lambda: ticks.pop(tick).set_result(None))
    return ticks[tick]


async def model(job: dict[str, Any]) -> AsyncIterator[str]:
    image = f"data: {'x' * job['imageBytes']}\n\n" if "imageBytes" in job else ""
    yield 'data: {"type":"start"}\n\n'
    await asyncio.sleep(job["thinkMs"] / 1000)
    yield 'data: {"type":"text-start"}\n\n'
    for index in range(job["words"]):
        if index:
            await later(job["gapMs"] / 1000)
        stamp = time.monotonic_ns() // 10_000
        yield f'{image}data: {{"type":"text-delta","id":"0123456789abcdef","delta":"{stamp}"}}\n\n'


async def answer(job: dict[str, Any], topic: str) -> None:
    await api.stream(await api.begin_answer(topic), model(job), on_end=lambda _: None)


async def probe(topic: str) -> None:
    """Stamps each broadcast with the time at which it was due."""
    while True:
        due_at = time.monotonic() + PROBE_SECONDS
        await asyncio.sleep(PROBE_SECONDS)
        await api.broadcast(topic, "probe", {"dueAt": due_at * 1000})


async def run(job: dict[str, Any]) -> None:
    async with asyncio.TaskGroup() as probes:
        probing = probes.create_task(probe(job["probeTopic"])) if "probeTopic" in job else None
        began_at = time.monotonic()
        async with asyncio.TaskGroup() as answers:
            for index, topic in enumerate(job["topics"]):
                # Even a sleep of no time takes a turn of the loop, so a busy process would fall behind the ramp.
                wait = began_at + job["rampMs"] / 1000 * index / len(job["topics"]) - time.monotonic()
                if wait > 0:
                    await asyncio.sleep(wait)
                answers.create_task(answer(job, topic))
        if probing:
            probing.cancel()


with asyncio.Runner() as runner:
    for line in sys.stdin:
        before = time.process_time()
        runner.run(run(json.loads(line)))
        print(json.dumps({"cpuMs": (time.process_time() - before) * 1000}), flush=True)
