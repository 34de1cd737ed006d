"""Streams each job's answers with `AsyncApi`, as `backend.js` does. The arguments are the server's URL and API key."""

import asyncio
import json
import re
import sys
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any

from wingbeat import Api, AsyncApi

PROBE_SECONDS = 0.05
TICK_SECONDS = 0.01

api = AsyncApi(sys.argv[1], sys.argv[2])
blocking_api = Api(sys.argv[1], sys.argv[2])
respond_delays: list[float] = []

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
        yield image + word()


def blocking_model(job: dict[str, Any]) -> Iterator[str]:
    yield 'data: {"type":"start"}\n\n'
    time.sleep(job["thinkMs"] / 1000)
    yield 'data: {"type":"text-start"}\n\n'
    for _ in range(job["words"]):
        yield word()
        time.sleep(job["gapMs"] / 1000)


def word() -> str:
    return f'data: {{"type":"text-delta","id":"0123456789abcdef","delta":"{time.monotonic_ns() // 10_000}"}}\n\n'


class Stopwatch:
    """Adds the time until the model starts to the time that its first word takes to reach the body's reader."""

    def __init__(self) -> None:
        self._called_at = time.monotonic()
        self._start_seconds: float | None = None

    def handle_start(self) -> None:
        self._start_seconds = time.monotonic() - self._called_at

    def handle_chunk(self, chunk: bytes) -> None:
        if self._start_seconds is not None and (
            stamp := re.search(rb'"delta":"(\d+)"', chunk)
        ):
            respond_delays.append(
                (self._start_seconds + time.monotonic()) * 1000 - int(stamp[1]) / 100
            )
            self._start_seconds = None


async def respond(job: dict[str, Any], topic: str) -> None:
    async def chunks() -> AsyncIterator[str]:
        stopwatch.handle_start()
        async for chunk in model(job):
            yield chunk

    stopwatch = Stopwatch()
    async for chunk in api.respond(topic, chunks(), on_end=lambda _: None):
        stopwatch.handle_chunk(chunk)


def respond_blocking(job: dict[str, Any], topic: str) -> None:
    def chunks() -> Iterator[str]:
        stopwatch.handle_start()
        yield from blocking_model(job)

    stopwatch = Stopwatch()
    for chunk in blocking_api.respond(topic, chunks(), on_end=lambda _: None):
        stopwatch.handle_chunk(chunk)


async def answer(job: dict[str, Any], topic: str) -> None:
    match job.get("respond"):
        case "async":
            await respond(job, topic)
        case "blocking":
            await asyncio.to_thread(respond_blocking, job, topic)
        case _:
            await api.stream(
                await api.begin_answer(topic), model(job), on_end=lambda _: None
            )


async def probe(topic: str) -> None:
    """Stamps each broadcast with the time at which it was due."""
    while True:
        due_at = time.monotonic() + PROBE_SECONDS
        await asyncio.sleep(PROBE_SECONDS)
        await api.broadcast(topic, "probe", {"dueAt": due_at * 1000})


async def run(job: dict[str, Any]) -> None:
    async with asyncio.TaskGroup() as probes:
        probing = (
            probes.create_task(probe(job["probeTopic"]))
            if "probeTopic" in job
            else None
        )
        began_at = time.monotonic()
        async with asyncio.TaskGroup() as answers:
            for index, topic in enumerate(job["topics"]):
                # Even a sleep of no time takes a turn of the loop, so a busy process would fall behind the ramp.
                wait = (
                    began_at
                    + job["rampMs"] / 1000 * index / len(job["topics"])
                    - time.monotonic()
                )
                if wait > 0:
                    await asyncio.sleep(wait)
                answers.create_task(answer(job, topic))
        if probing:
            probing.cancel()


with asyncio.Runner() as runner:
    for line in sys.stdin:
        before = time.process_time()
        runner.run(run(json.loads(line)))
        print(
            json.dumps(
                {
                    "cpuMs": (time.process_time() - before) * 1000,
                    "respondDelays": respond_delays,
                }
            ),
            flush=True,
        )
        respond_delays.clear()
