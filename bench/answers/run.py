"""Streams many answers at once from one Python process, and measures what that adds to a model's own delay.

Each chunk carries the time at which the model produced it. The readers compare that with the time of its arrival.
"""

import argparse
import asyncio
import multiprocessing
import os
import random
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from multiprocessing.connection import Connection
from typing import Any
from urllib.parse import urlsplit

import readers
from wingbeat import AsyncApi

KEY = "the-api-key-of-the-benchmark"
MAX_P99_MS = 250
PATIENCE_SECONDS = 60


@dataclass(frozen=True)
class Server:
    address: str
    metrics_address: str

    def metric(self, name: str) -> float:
        """Returns the sum of a metric over all its labels."""
        connection = HTTPConnection(self.metrics_address, timeout=10)
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
        connection.close()
        values = [float(line.split()[-1]) for line in lines if line.startswith(f"wingbeat_channels_{name}")]
        if not values:
            sys.exit(f"expected the metric {name}, found none")
        return sum(values)


@contextmanager
def serve(binary: str) -> Iterator[Server]:
    # The server refuses variables of its prefix that are not settings, such as WINGBEAT_BINARY.
    env = {name: value for name, value in os.environ.items() if not name.startswith("WINGBEAT_")}
    env |= {"WINGBEAT_API_KEY": KEY, "RUST_LOG": "warn"}
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        metrics_address = f"127.0.0.1:{reservation.getsockname()[1]}"
        command = [binary, "serve", "--listen", "127.0.0.1:0", "--metrics", metrics_address]
        command += ["--public", "answer:*", "--history", "answer:*=10000/15m/256MiB"]
        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as process:
            try:
                line = next((line for line in process.stdout or [] if line.startswith("listening on ")), None)
                if line is None:
                    sys.exit("the server ended before it listened")
                yield Server(urlsplit(line.split()[2]).netloc, metrics_address)
            finally:
                process.kill()


async def model(options: argparse.Namespace) -> AsyncIterator[str]:
    """Stamps each chunk with the time at which it was due, so a sender that falls behind shows as delay."""
    start = time.monotonic() + random.random() / options.rate
    for index in range(options.rate * options.seconds):
        due = start + index / options.rate
        await asyncio.sleep(due - time.monotonic())
        yield readers.chunk(due)


async def send(server: Server, topics: list[str], options: argparse.Namespace) -> None:
    async with AsyncApi(f"http://{server.address}", KEY) as api:
        await asyncio.gather(*(api.stream(topic, model(options)) for topic in topics))


def receive(reports: Connection) -> Any:
    if not reports.poll(PATIENCE_SECONDS):
        sys.exit(f"expected a report of the readers within {PATIENCE_SECONDS} s, received none")
    return reports.recv()


def measure(server: Server, options: argparse.Namespace) -> None:
    topics = [f"answer:{user}:{random.randbytes(16).hex()}" for user in range(options.answers)]
    processes = multiprocessing.get_context("spawn")
    reports, readers_end = processes.Pipe(duplex=False)
    processes.Process(target=readers.run, args=(server.address, topics, readers_end), daemon=True).start()
    readers_end.close()
    receive(reports)

    began = time.monotonic()
    cpu_before = time.process_time()
    asyncio.run(send(server, topics, options))
    seconds = time.monotonic() - began
    cpu_share = (time.process_time() - cpu_before) / seconds

    delays: list[float] = receive(reports)
    expected = options.answers * options.rate * options.seconds
    if len(delays) != expected:
        sys.exit(f"expected {expected} chunks, received {len(delays)}")
    # Metrics are up to about a second old.
    time.sleep(2)
    history_bytes = server.metric("history_bytes")
    percentiles = statistics.quantiles([delay * 1000 for delay in delays], n=100, method="inclusive")

    print(f"{options.answers} answers of {options.seconds} s, each with {options.rate} chunks a second")
    print(f"received     {len(delays)} chunks of {len(readers.chunk(0))} bytes")
    print(f"added delay  p50 {percentiles[49]:.0f} ms, p99 {percentiles[98]:.0f} ms (target: at most {MAX_P99_MS} ms)")
    print(f"API calls    {server.metric('api_calls_total') / seconds:.1f} a second")
    per_second = history_bytes / (options.answers * options.seconds)
    print(f"history      {history_bytes / 2**20:.1f} MiB, or {per_second / 1000:.1f} KB for each second of answer")
    print(f"sender's CPU {cpu_share:.0%} of a core, including the simulated model")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--answers", type=positive, default=500, help="answers at once (default: 500)")
    parser.add_argument("--rate", type=positive, default=50, help="chunks a second in each answer (default: 50)")
    parser.add_argument("--seconds", type=positive, default=20, help="the length of an answer (default: 20)")
    options = parser.parse_args()
    binary = os.environ.get("WINGBEAT_BINARY") or sys.exit("expected the path of the server in WINGBEAT_BINARY")
    with serve(binary) as server:
        measure(server, options)


if __name__ == "__main__":
    main()
