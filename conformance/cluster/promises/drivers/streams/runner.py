"""Runs the streams of Python libraries, with the orders and notices of runner.js as lines of JSON.

The argument is a JSON object with the recipe of each library."""

import json
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

lifetimes: dict[int, int | None] = {}
output = threading.Lock()


def notify(stream: int, event: dict[str, Any] | None = None) -> None:
    with output:
        print(json.dumps([{"id": stream, "event": event}]), flush=True)


def run(subscribe: Callable[..., None], stream: int, url: str) -> None:
    is_first = True

    def token() -> int:
        nonlocal is_first
        lifetime = lifetimes[stream]
        if lifetime is None:
            sys.exit()  # The stream is closed. This ends only its thread.
        if not is_first:
            notify(stream)
        is_first = False
        return int(time.time() * 1000) + lifetime

    subscribe(url, token, lambda event: isinstance(event["payload"], str) or notify(stream, event))


def main(recipes: dict[str, str]) -> None:
    modules: dict[str, dict[str, Any]] = {library: {} for library in recipes}
    for library, code in recipes.items():
        exec(code, modules[library])  # noqa: S102
    for order in map(json.loads, sys.stdin):
        lifetimes[order["id"]] = order.get("lifetime")
        if order["type"] == "open":
            arguments = (modules[order["library"]]["subscribe"], order["id"], order["url"])
            threading.Thread(target=run, args=arguments, daemon=True).start()


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
