"""The Python client, driven by the checker. Each input line is a command, and each output line a report.

`script.js` defines both. This driver takes the commands of the scenarios: `join` and `push`.
"""

import asyncio
import json
import logging
import sys
from typing import Any

from wingbeat import WingbeatError
from wingbeat.client import Message, Socket
from wingbeat.client._inbox import Kind

EVENTS = ("shout", "said", "added")
"""The broadcasts of the reference app in a plain topic, a history and a room."""

MAX_COMMAND_BYTES = 1 << 20


def report(kind: str, **fields: object) -> None:
    print(json.dumps({"type": kind, **fields}), flush=True)


def report_message(message: Message, topics: list[str]) -> None:
    topic = message.topic
    match message.event, message.payload:
        case "phx_close", {"code": code} if topic == "phoenix":
            report("close", code=code)
            for each in topics:
                report("error", topic=each)
        case "phx_reply", {"status": "ok", "response": response}:
            report("join", topic=topic, items=response.get("items"))
        case "phx_reply", {"response": response}:
            report("refusal", topic=topic, reason=response.get("reason"))
        case "phx_error", _:
            report("error", topic=topic)
        case "phx_history", {"state": "gap"}:
            report("gap", topic=topic)
        case "driver_reply", fields:
            report("reply", topic=topic, **fields)
        case event, payload if event in EVENTS:
            report("message", topic=topic, n=payload["n"], length=payload.get("length"))


def push(socket: Socket, command: dict[str, Any]) -> None:
    def queue_reply(result: asyncio.Future[Any]) -> None:
        try:
            fields = {"length": result.result().get("length")}
        except WingbeatError as error:
            if error.code in ("timeout", "connection"):
                return
            fields = {"refusal": error.code}
        # The judge needs the order in which messages have arrived, so a reply must not overtake queued broadcasts.
        frame = [None, None, command["topic"], "driver_reply", {"n": command["payload"]["n"], **fields}]
        socket._inbox.offer(Kind.NOTICE, json.dumps(frame))

    result = socket.push(command["topic"], command["event"], command["payload"], timeout=command["timeout"] / 1000)
    result.add_done_callback(queue_reply)


async def run_commands(socket: Socket, topics: list[str]) -> None:
    lines = asyncio.StreamReader(MAX_COMMAND_BYTES)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        command = json.loads(line)
        if command["type"] == "join":
            topics.append(command["topic"])
            socket.join(command["topic"], history=command["hasHistory"])
        elif command["type"] == "push":
            push(socket, command)
        else:
            raise ValueError(f"expected the command join or push, got {command['type']}")


async def report_messages(socket: Socket, topics: list[str]) -> None:
    async for message in socket:
        report_message(message, topics)


async def main() -> None:
    topics: list[str] = []
    async with asyncio.TaskGroup() as group, Socket(sys.argv[1]) as socket:
        group.create_task(report_messages(socket, topics))
        await run_commands(socket, topics)


# The scenarios cause faults on purpose, and the client would warn of each.
logging.basicConfig(level=logging.ERROR)
asyncio.run(main())
