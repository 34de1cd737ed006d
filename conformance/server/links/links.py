"""Our servers and clients, with default options, end a lost link and keep a peer that is only slow.

Each case has its own server, client and link, and all cases run at the same time. Arguments select the cases whose
names contain one of them.
"""

import asyncio
import os
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass

from network import Link, Network
from program import Program, until

LINKS = os.environ["WINGBEAT_LINKS"]
BINARY = os.environ["WINGBEAT_BINARY"]

# Of a feed that is not quiet; see `src/bin/links/feed.rs`.
MESSAGES_PER_SECOND = 10

RECEIVERS = [
    ("receiver", "handler"),
    ("persistent", "loop"),
    ("callbacks", "handler"),
    ("upgraded", "loop"),
    ("connect", "handler"),
    ("join", "channel"),
]
SENDERS = ["sender", "uploader"]


@dataclass
class Connection:
    link: Link
    server: Program
    client: Program
    # The one of the two that receives the feed.
    reader: Program
    started_at: float

    async def keep_until(self, what: str, holds: Callable[[], object]) -> None:
        await until(what, lambda: holds() or self.server.ended_at or self.client.ended_at)
        assert not self.server.ended_at, f"the server has ended before {what}"
        assert not self.client.ended_at, f"the client has ended before {what}"

    async def catch_up(self) -> str:
        """Waits for a message that is not sent yet, and checks that none before it is missing."""
        numbers = self.reader.numbers
        count = (time.monotonic() - self.started_at + 2) * MESSAGES_PER_SECOND
        await self.keep_until("the reader has caught up", lambda: len(numbers) > count)
        assert numbers == list(range(1, len(numbers) + 1)), "a message is missing"
        return f"{len(numbers)} messages"


async def both_sides_end_a_lost_link(connection: Connection) -> str:
    server = connection.server
    client = connection.client
    connection.link.is_up = False
    lost_at = time.monotonic()
    # The client `closer` waits for this.
    client.process.stdin.close()
    await until("both sides end", lambda: server.ended_at and client.ended_at, 120)
    assert min(server.ended_at, client.ended_at) - lost_at > 30, "a side has ended for another reason"
    return f"server {server.ended_at - lost_at:.0f} s, client {client.ended_at - lost_at:.0f} s"


async def both_sides_outlast_an_outage(connection: Connection) -> str:
    connection.link.is_up = False
    await asyncio.sleep(30)
    connection.link.is_up = True
    # By then, a side that took the link for lost has ended.
    await asyncio.sleep(90)
    return await connection.catch_up()


async def a_reader_with_a_closed_window_is_kept(connection: Connection) -> str:
    connection.reader.process.send_signal(signal.SIGSTOP)
    await connection.keep_until("the window is closed", lambda: connection.link.has_seen_closed_window)
    await asyncio.sleep(240)
    connection.reader.process.send_signal(signal.SIGCONT)
    return await connection.catch_up()


async def a_busy_server_is_kept(connection: Connection) -> str:
    connection.server.process.send_signal(signal.SIGSTOP)
    await asyncio.sleep(120)
    assert not connection.client.ended_at, "the client has ended while the server was busy"
    connection.server.process.send_signal(signal.SIGCONT)
    return await connection.catch_up()


@dataclass
class Case:
    scenario: Callable[[Connection], Awaitable[str]]
    client: str
    server: str
    # Of the server's feed.
    pace: str
    scheme: str

    def __str__(self) -> str:
        return f"{self.scenario.__name__}: {self.client}, {self.pace} {self.server}, {self.scheme}"

    def client_command(self, address: str) -> list[str]:
        url = f"{self.scheme}://{address}/{self.server}" + ("" if self.server == "channel" else "/websocket")
        options = ["--insecure", "--linger", "infinity"]
        if self.client == "connect":
            return [BINARY, "connect", *options, url]
        if self.client == "join":
            return [BINARY, "join", *options, "--rejoin-timeout", "0", url, "feed"]
        return [LINKS, "connect", self.client, url]

    async def run(self, network: Network, starts: asyncio.Semaphore) -> bool:
        link = network.add_link()
        address = f"{link.address}:4000"
        programs: dict[str, Program] = {}
        try:
            async with starts:
                tls = ["--tls"] if self.scheme == "wss" else []
                server = programs["server"] = Program(network.servers, [LINKS, "serve", address, self.pace, *tls])
                await until("the server listens", lambda: "listening on" in server.remarks)
                client = programs["client"] = Program(network.clients, self.client_command(address))
                reader = server if self.client in SENDERS else client
                connection = Connection(link, server, client, reader, time.monotonic())
                await connection.keep_until("the first message", lambda: reader.numbers)
            # TCP measures the round trip meanwhile, and a quiet feed has nothing left to acknowledge.
            await asyncio.sleep(3)
            print(f"ok     {self} ({await self.scenario(connection)})", flush=True)
            return True
        except AssertionError as error:
            remarks = {name: program.remarks for name, program in programs.items()}
            print(f"FAILED {self}: {error}; {remarks}", flush=True)
            return False
        finally:
            for program in programs.values():
                await program.stop()


def cases(scheme: str) -> Iterator[Case]:
    for server in ["handler", "loop"]:
        yield Case(a_reader_with_a_closed_window_is_kept, "receiver", server, "busy", scheme)
    yield Case(a_reader_with_a_closed_window_is_kept, "uploader", "handler", "quiet", scheme)
    for scenario in [both_sides_outlast_an_outage, a_busy_server_is_kept]:
        for client, server in RECEIVERS:
            yield Case(scenario, client, server, "busy", scheme)
        for client in SENDERS:
            yield Case(scenario, client, "handler", "quiet", scheme)
    for client, server in [*RECEIVERS, ("channels", "channel")]:
        for pace in ["quiet", "busy"]:
            yield Case(both_sides_end_a_lost_link, client, server, pace, scheme)
    for client in [*SENDERS, "closer"]:
        yield Case(both_sides_end_a_lost_link, client, "handler", "quiet", scheme)


async def main(words: list[str]) -> int:
    chosen = [case for case in [*cases("ws"), *cases("wss")] if not words or any(word in str(case) for word in words)]
    try:
        network = Network()
    except (PermissionError, FileNotFoundError) as error:
        print(f"cannot make network namespaces with TUN devices: {error}")
        print(f"0 passed, 0 failed, {len(chosen)} skipped")
        return 0
    relay = asyncio.create_task(network.relay())
    # If all programs started at once, a small machine could exceed their timeouts for connecting.
    starts = asyncio.Semaphore(10)
    results = await asyncio.gather(*(case.run(network, starts) for case in chosen))
    assert relay.cancel(), f"the relay has failed: {relay.exception()!r}"
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main(sys.argv[1:])))
