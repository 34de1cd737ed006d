"""Carries out the commands of `../driver.js` with the Python package. The argument is `Api` or `AsyncApi`."""

import asyncio
import json
import os
import re
import sys
import time
import traceback
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import wingbeat
import wingbeat.testing

IS_ASYNC = sys.argv[1] == "AsyncApi"

# The values that JSON lacks.
SPECIAL: dict[str, Callable[[Any], Any]] = {
    "undefined": lambda _: None,
    "number": float,
    "set": set,
    "bytes": bytes.fromhex,
    "time": float,
    "repeat": lambda value: value[0] * value[1],
}

TOKEN_OPTIONS = {"lifetimeSeconds": "lifetime", "issuedAt": "issued_at"}

apis: dict[str, Any] = {}
streams: dict[str, "Steps"] = {}
bodies: dict[str, Any] = {}


class Steps:
    """The iterator of a stream. It blocks until the test feeds it a step."""

    def __init__(self) -> None:
        self.queue: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        self.loop = asyncio.get_running_loop()
        self.task = asyncio.current_task()
        self.log: list[Any] = []
        self.errors: list[str] = []
        self.is_babbling = False

    async def take(self) -> Any:
        """Returns the next chunk, `StopIteration` at the end, or `CancelledError`."""
        if self.is_babbling:
            return await asyncio.sleep(0.02, ".")
        command = await self.queue.get()
        self.queue.task_done()
        match command["step"]:
            case "raise":
                raise RuntimeError(command["chunk"])
            case "fail":
                raise wingbeat.AnswerFailed(command["chunk"])
            case "cancel" if IS_ASYNC and self.task:
                self.task.cancel()
                await asyncio.Event().wait()
            case "cancel":
                return asyncio.CancelledError
            case "babble":
                self.is_babbling = True
                return "."
            case "yield":
                return command.get("chunk")
        return StopIteration

    async def __aiter__(self) -> AsyncIterator[Any]:
        self.log.append("started")
        try:
            while (chunk := await self.take()) is not StopIteration:
                yield chunk
        finally:
            self.log.append("closed")

    def blocking(self) -> Iterator[Any]:
        self.log.append("started")
        try:
            while (
                chunk := asyncio.run_coroutine_threadsafe(
                    self.take(), self.loop
                ).result()
            ) is not StopIteration:
                if chunk is asyncio.CancelledError:
                    raise chunk
                yield chunk
        finally:
            self.log.append("closed")


def worker(command: dict[str, Any]) -> tuple[Any, dict[str, Any]]:
    """Returns the iterator and the options of `stream` or `respond`."""

    def on_end(ending: wingbeat.Ending) -> None:
        time.sleep(0.02)
        steps.log.append(ending)
        if command["onEnd"] == "raise":
            raise RuntimeError("the database is gone")

    steps = streams[command["stream"]] = Steps()
    options = (
        {"on_end": partial(asyncio.to_thread, on_end) if IS_ASYNC else on_end}
        if "onEnd" in command
        else {}
    )
    return steps if IS_ASYNC else steps.blocking(), options


async def stream(command: dict[str, Any]) -> Any:
    chunks, options = worker(command)
    try:
        return await call(
            command["api"], "stream", command["ticket"], chunks, **options
        )
    except asyncio.CancelledError:
        raise RuntimeError("canceled") from None


async def respond(command: dict[str, Any]) -> None:
    chunks, options = worker(command)
    options["on_error"] = lambda error: streams[command["stream"]].errors.append(
        str(error)
    )
    start = partial(apis[command["api"]].respond, command["ticket"], chunks, **options)
    bodies[command["stream"]] = start() if IS_ASYNC else await asyncio.to_thread(start)


async def read(body: Any) -> str | None:
    chunk = await (
        anext(body, None) if IS_ASYNC else asyncio.to_thread(next, body, None)
    )
    return chunk.decode() if chunk else None


async def call(api: str, name: str, *args: Any, **options: Any) -> Any:
    method = getattr(
        apis[api], re.sub("[A-Z]", lambda capital: f"_{capital[0].lower()}", name)
    )
    return await (
        method(*args, **options)
        if IS_ASYNC
        else asyncio.to_thread(method, *args, **options)
    )


def use_fake(fake: wingbeat.testing.FakeApi, command: dict[str, Any]) -> Any:
    match command["action"]:
        case "messages":
            return fake.messages
        case "calls":
            return fake.calls
        case "streamed":
            return fake.streamed(command["topic"])
        case "ending":
            return fake.ending(command["topic"])
        case "reset":
            fake.reset()
        case "fail":
            fields = command.get("error")
            fake.fail(
                wingbeat.WingbeatError("the test's reason", **fields)
                if fields
                else None,
                command.get("times"),
            )
        case "setPresences":
            fake.presences[command["topic"]] = command["presences"]
        case "setOnline":
            fake.online_users = set(command["users"])
    return None


async def carry_out(command: dict[str, Any]) -> Any:
    match command["command"]:
        case "open" if command.get("fake"):
            apis[command["api"]] = getattr(wingbeat.testing, f"Fake{sys.argv[1]}")()
        case "open":
            options = (
                {"timeout": command["timeoutMs"] / 1000}
                if "timeoutMs" in command
                else {}
            )
            apis[command["api"]] = getattr(wingbeat, sys.argv[1])(
                command["url"], command.get("key"), **options
            )
        case "fake":
            return use_fake(apis[command["api"]], command)
        case "describe":
            api = apis[command["api"]]
            return f"{api!r} {api} {getattr(api, '__dict__', '')}"
        case "call" if command["name"] == "beginAnswer" and len(command["args"]) == 2:
            return await call(
                command["api"], "beginAnswer", command["args"][0], **command["args"][1]
            )
        case "call":
            return await call(command["api"], command["name"], *command["args"])
        case "sign":
            options = {
                TOKEN_OPTIONS.get(name, name): value
                for name, value in command["options"].items()
            }
            return wingbeat.sign_token(command["secret"], command["user"], **options)
        case "stream":
            return await stream(command)
        case "respond":
            await respond(command)
        case "read":
            return await read(bodies[command["stream"]])
        case "leave" if IS_ASYNC:
            await bodies[command["stream"]].aclose()
        case "leave":
            bodies[command["stream"]].close()
        case "errors":
            return streams[command["stream"]].errors
        case "log":
            return streams[command["stream"]].log
        case "feed":
            queue = streams[command["stream"]].queue
            queue.put_nowait(command)
            await queue.join()
    return None


def describe_error(error: Exception) -> dict[str, Any]:
    details = {
        "message": str(error),
        "report": "".join(traceback.format_exception(error)) + repr(error),
    }
    if not isinstance(error, wingbeat.WingbeatError):
        return {
            **details,
            "kind": "argument"
            if isinstance(error, TypeError | ValueError)
            else "other",
        }
    wait = None if error.retry_after is None else error.retry_after * 1000
    fields = {
        "code": error.code,
        "status": error.status,
        "retryAfterMs": wait,
        "maybeDone": error.maybe_done,
    }
    return {**details, **fields, "kind": "wingbeat"}


async def answer(line: str) -> None:
    command = json.loads(
        line,
        object_hook=lambda it: SPECIAL[it["$"]](it.get("value")) if "$" in it else it,
    )
    try:
        value = await carry_out(command)
        reply = {
            "value": {"$": "set", "value": sorted(value)}
            if isinstance(value, set)
            else value
        }
    except Exception as error:  # noqa: BLE001 - the test judges it
        reply = {"error": describe_error(error)}
    print(json.dumps({"id": command["id"], **reply}), flush=True)


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(400))
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            tasks.create_task(answer(line.decode()))
        # A stream's thread may still wait for a step.
        os._exit(0)


asyncio.run(main())
