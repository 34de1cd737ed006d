"""Runs a program in a network namespace, and reads what it prints."""

import asyncio
import re
import time
from collections.abc import Callable
from subprocess import PIPE, STDOUT, Popen

from network import Namespace

# Only ends a wait that hangs.
PATIENCE_SECONDS = 90


class Program:
    """A server or a client. It prints each message that it receives, and exits when its connection has ended."""

    def __init__(self, host: Namespace, command: list[str]) -> None:
        host.enter()
        self.process = Popen(command, stdin=PIPE, stdout=PIPE, stderr=STDOUT)
        self.numbers: list[int] = []
        # When each of the numbers has arrived.
        self.arrivals: list[float] = []
        self.remarks = ""
        self.ended_at: float | None = None
        self.reading = asyncio.create_task(self.read())

    async def read(self) -> None:
        lines = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(lines)
        await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, self.process.stdout)
        async for line in lines:
            if number := re.search(rb"#(\d+) ", line):
                self.numbers.append(int(number[1]))
                self.arrivals.append(time.monotonic())
            else:
                self.remarks += line.decode()
        self.ended_at = time.monotonic()

    async def stop(self) -> None:
        self.process.kill()
        await self.reading
        self.process.wait()


async def until(what: str, holds: Callable[[], object], seconds: float = PATIENCE_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < deadline, f"expected within {seconds} s that {what}"
        await asyncio.sleep(0.2)
