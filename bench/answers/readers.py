"""The pages: one WebSocket for each answer, in a process of their own."""

import asyncio
import re
import time
from contextlib import AsyncExitStack
from multiprocessing.connection import Connection

from wingbeat.client import Socket

# All processes of a machine share the monotonic clock.
_STAMP = re.compile(r'"delta":"([0-9.]+)"')


def chunk(produced_at: float) -> str:
    """An event as the AI SDK streams it. The time takes the place of the word, and the id has a typical length."""
    return f'data: {{"type":"text-delta","id":"0123456789abcdef","delta":"{produced_at:014.4f}"}}\n\n'


def run(address: str, topics: list[str], reports: Connection) -> None:
    """Reports once when all pages have joined, and then the delay of every chunk in seconds."""
    asyncio.run(_read_all(address, topics, reports))


async def _read_all(address: str, topics: list[str], reports: Connection) -> None:
    async with AsyncExitStack() as stack:
        sockets = []
        for topic in topics:
            socket = await stack.enter_async_context(Socket(f"ws://{address}/socket"))
            socket.join(topic, history=True)
            while (await anext(socket)).event != "phx_history":
                pass
            sockets.append(socket)
        reports.send("joined")
        answers = await asyncio.gather(*(_read(socket) for socket in sockets))
        reports.send([delay for delays in answers for delay in delays])


async def _read(socket: Socket) -> list[float]:
    delays: list[float] = []
    next_number = 0
    async for message in socket:
        now = time.monotonic()
        if message.event != "piece" or message.payload["n"] < next_number:
            continue
        if message.payload["n"] > next_number:
            raise RuntimeError(f"expected piece {next_number}, received {message.payload['n']}")
        next_number += 1
        delays += (now - float(stamp) for stamp in _STAMP.findall(message.payload["text"]))
        if "end" in message.payload:
            break
    return delays
