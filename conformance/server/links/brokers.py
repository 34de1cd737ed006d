"""At a steady rate, broadcasts to and from a distant broker wait for no acknowledgement of TCP.

A proxy cannot test this, because it acknowledges at once. So the broker and a near node run in one network namespace,
a distant node in the other, and the relay delays their packets. Arguments select brokers by name.
"""

import asyncio
import glob
import json
import os
import re
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack

from network import ROUND_TRIP_SECONDS, Namespace, Network
from program import Program, until

# `wingbeat serve` refuses a variable with this prefix that is no setting.
BINARY = os.environ.pop("WINGBEAT_BINARY")
API_KEY = "the-key-of-the-tests"
PORT = 5000
NODE_PORT = 4000

BROADCASTS = 200
BROADCASTS_PER_SECOND = 50

# The limits of the median delay, in round trips: from the distant node, and to it. The way itself takes 0.5, and
# Nagle's algorithm would add 0.5. On PostgreSQL, a node sends and polls in turns on one connection, one statement at a
# time. So a batch gathers for two round trips and then waits for a poll, and a receiver must ask for each batch.
MAX_DELAYS = {"nats": (0.8, 0.8), "redis": (0.8, 0.8), "postgres": (4.0, 2.0)}

# PostgreSQL refuses to run as root.
NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]


def find_server(broker: str) -> str | None:
    # Debian has the programs of PostgreSQL in a folder for each version.
    path = os.pathsep.join([os.environ["PATH"], "/usr/sbin", *glob.glob("/usr/lib/postgresql/*/bin")])
    return shutil.which(broker if broker == "postgres" else f"{broker}-server", path=path)


def prepare_broker(broker: str, server: str, address: str, folder: str) -> list[str]:
    """Returns the command that starts the broker."""
    if broker == "nats":
        return [server, "-a", address, "-p", str(PORT), "-js", "-sd", folder]
    if broker == "redis":
        return [server, "--bind", address, "--port", str(PORT), "--dir", folder, "--protected-mode", "no"]
    os.chown(folder, NOBODY, NOBODY)
    initdb = [
        os.path.join(os.path.dirname(os.path.realpath(server)), "initdb"),
        "-D",
        folder,
        "-U",
        "postgres",
        "--no-sync",
    ]
    subprocess.run([*AS_NOBODY, *initdb], cwd="/", check=True, capture_output=True)
    with open(os.path.join(folder, "pg_hba.conf"), "w") as rules:
        rules.write("host all all all trust\n")
    return [*AS_NOBODY, server, "-D", folder, "-h", address, "-p", str(PORT), "-k", "", "-F"]


async def start(programs: AsyncExitStack, host: Namespace, command: list[str], ready: str) -> Program:
    program = Program(host, command)
    programs.push_async_callback(program.stop)
    await until(f"{command[0]} is ready", lambda: re.search(ready, program.remarks) or program.ended_at)
    assert not program.ended_at, program.remarks
    return program


def post(host: Namespace, topic: str, number: int) -> socket.socket:
    """Broadcasts through the node on `host`, and does not wait for the response."""
    host.enter()
    body = json.dumps({"topic": topic, "event": "tick", "payload": {"text": f"#{number} "}})
    headers = f"Host: node\r\nAuthorization: Bearer {API_KEY}\r\nContent-Type: application/json\r\n"
    connection = socket.create_connection(("127.0.0.1", NODE_PORT))
    connection.sendall(f"POST /api/broadcast HTTP/1.1\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}".encode())
    return connection


async def median_delay(programs: AsyncExitStack, source: Namespace, target: Namespace, topic: str) -> float:
    """Returns the median time from a call of the API to the member on the other node, in round trips."""
    url = f"ws://127.0.0.1:{NODE_PORT}/socket"
    member = await start(programs, target, [BINARY, "join", "--linger", "infinity", url, topic], "phx_join ok")
    # A new node still prepares its connections.
    sent_at = {0: time.monotonic()}
    programs.enter_context(post(source, topic, 0))
    await until("the first broadcast arrives", lambda: member.numbers)
    for number in range(1, BROADCASTS):
        sent_at[number] = time.monotonic()
        programs.enter_context(post(source, topic, number))
        await asyncio.sleep(1 / BROADCASTS_PER_SECOND)
    await until("all broadcasts arrive", lambda: len(member.numbers) >= BROADCASTS)
    assert sorted(member.numbers) == list(sent_at), "a broadcast has arrived twice"
    delays = [at - sent_at[number] for number, at in zip(member.numbers, member.arrivals, strict=True)]
    return statistics.median(delays) / ROUND_TRIP_SECONDS


async def check_keepalive(host: Namespace) -> None:
    """Checks that the kernel will probe each connection to the broker within half a minute."""
    host.enter()
    unseen = None
    command = ["ss", "--no-header", "--tcp", "--numeric", "--options", "state", "established", f"dport = :{PORT}"]

    # While output waits for its acknowledgement, `ss` shows another timer.
    def have_all_shown_keepalive() -> bool:
        nonlocal unseen
        lines = subprocess.run(command, check=True, capture_output=True, text=True).stdout.splitlines()
        assert lines, "the node has no connection to the broker"
        timers = {line.split()[2]: line for line in lines}
        unseen = [at for at in unseen or timers if not re.search(r"keepalive,[\d.]+(sec|ms)", timers.get(at, ""))]
        return not unseen

    await until("each connection has keepalive", have_all_shown_keepalive, 30)


async def check(network: Network, broker: str, server: str) -> str:
    address = network.add_link().address
    async with AsyncExitStack() as programs:
        command = prepare_broker(broker, server, address, programs.enter_context(tempfile.TemporaryDirectory()))
        await start(programs, network.servers, command, "(?i)is ready|ready to accept")
        url = f"{broker}://{'postgres@' if broker == 'postgres' else ''}{address}:{PORT}"
        node = [BINARY, "serve", "--listen", f"127.0.0.1:{NODE_PORT}", "--public", "feed:*"]
        node += ["--api-key", API_KEY, f"--{broker}", url]
        for host in [network.servers, network.clients]:
            await start(programs, host, node, "(?s)(?=.*is connected).*listening on")
        outward = await median_delay(programs, network.clients, network.servers, "feed:out")
        inward = await median_delay(programs, network.servers, network.clients, "feed:in")
        result = f"{outward:.2f} round trips from the distant node, {inward:.2f} to it"
        max_outward, max_inward = MAX_DELAYS[broker]
        assert outward < max_outward, f"{result}; expected less than {max_outward} from it"
        assert inward < max_inward, f"{result}; expected less than {max_inward} to it"
        if broker != "nats":
            await check_keepalive(network.clients)
        return result


async def main(words: list[str]) -> int:
    brokers = words or list(MAX_DELAYS)
    try:
        network = Network()
    except (PermissionError, FileNotFoundError) as error:
        print(f"cannot make network namespaces with TUN devices: {error}")
        print(f"0 passed, 0 failed, {len(brokers)} skipped")
        return 0
    relay = asyncio.create_task(network.relay())
    results = []
    for broker in brokers:
        server = find_server(broker)
        if not server:
            print(f"skipped {broker}: it is not installed")
            continue
        try:
            print(f"ok     steady broadcasts on {broker} ({await check(network, broker, server)})", flush=True)
            results.append(True)
        except AssertionError as error:
            print(f"FAILED steady broadcasts on {broker}: {error}", flush=True)
            results.append(False)
    assert relay.cancel(), f"the relay has failed: {relay.exception()!r}"
    print(f"{results.count(True)} passed, {results.count(False)} failed, {len(brokers) - len(results)} skipped")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main(sys.argv[1:])))
