"""Times the calls of one Python library for `run.js`. The arguments are the library's name and the server's URL."""

import asyncio
import json
import sys
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

# Only this folder's virtual environment has the other libraries, and the type check runs without it.
import cent  # type: ignore[import-not-found]
import pusher  # type: ignore[import-not-found]
import wingbeat

Calls = dict[str, Callable[..., Any]]

LIBRARY, URL = sys.argv[1:]
SECRET = "the-secret-of-the-benchmark-has-32-bytes"


def wingbeat_calls(api: wingbeat.Api | wingbeat.AsyncApi) -> Calls:
    return {
        "broadcast": api.broadcast,
        "broadcastToMany": api.broadcast,
        "batch": api.batch,
        "disconnect": api.disconnect,
        "kick": api.kick,
        "revoke": api.revoke,
        "revokeTopics": api.revoke_topics,
        "presence": api.presence,
        "online": api.online,
        "topicInfo": api.topic_info,
        "userInfo": api.user_info,
        "stream": api.stream,
    }


def sign(user: str, options: dict[str, Any]) -> str:
    return wingbeat.sign_token(SECRET, user, **options)


def pusher_calls() -> Calls:
    address = urlsplit(URL)
    client = pusher.Pusher("1", "key", SECRET, ssl=False, host=address.hostname, port=address.port, timeout=60)

    def batch(messages: list[dict[str, Any]]) -> Any:
        # The library replaces each event's data with its JSON, so every call needs new objects.
        events = [{"channel": it["topic"], "name": it["event"], "data": it["payload"]} for it in messages]
        return client.trigger_batch(events)

    return {
        "broadcast": client.trigger,
        "broadcastToMany": client.trigger,
        "batch": batch,
        "disconnect": client.terminate_user_connections,
        "topicInfo": client.channel_info,
    }


def cent_calls(client: Any) -> Calls:
    def batch(messages: list[dict[str, Any]]) -> Any:
        requests = [cent.PublishRequest(channel=it["topic"], data=it["payload"]) for it in messages]
        return client.batch(cent.BatchRequest(requests=requests))

    return {
        "broadcast": lambda topic, _, data: client.publish(cent.PublishRequest(channel=topic, data=data)),
        "broadcastToMany": lambda topics, _, data: client.broadcast(cent.BroadcastRequest(channels=topics, data=data)),
        "batch": batch,
        "disconnect": lambda user: client.disconnect(cent.DisconnectRequest(user=user)),
        "kick": lambda user, topic: client.unsubscribe(cent.UnsubscribeRequest(user=user, channel=topic)),
        "presence": lambda topic: client.presence(cent.PresenceRequest(channel=topic)),
        "topicInfo": lambda topic: client.presence_stats(cent.PresenceStatsRequest(channel=topic)),
    }


SYNCHRONOUS: dict[str, Callable[[], Calls]] = {
    "Api": lambda: {**wingbeat_calls(wingbeat.Api(URL, SECRET, timeout=60)), "sign": sign},
    "pusher": pusher_calls,
    "cent": lambda: cent_calls(cent.Client(f"{URL}/centrifugo", SECRET, timeout=60)),
}

# Pusher's backend for asyncio opens a connection for each call, so it is never the fastest.
ASYNCHRONOUS: dict[str, Callable[[], Calls]] = {
    "AsyncApi": lambda: wingbeat_calls(wingbeat.AsyncApi(URL, SECRET, timeout=60)),
    "cent.AsyncClient": lambda: cent_calls(cent.AsyncClient(f"{URL}/centrifugo", SECRET, timeout=60)),
}


def keep_calling(call: Callable[..., Any], args: list[Any], end: float) -> int:
    """Returns the number of calls, which is at least one."""
    count = 0
    while count == 0 or time.monotonic() < end:
        call(*args)
        count += 1
    return count


async def keep_awaiting(call: Callable[..., Any], args: list[Any], end: float) -> int:
    count = 0
    while count == 0 or time.monotonic() < end:
        await call(*args)
        count += 1
    return count


async def await_concurrently(call: Callable[..., Any], turn: dict[str, Any], end: float) -> int:
    return sum(await asyncio.gather(*(keep_awaiting(call, turn["args"], end) for _ in range(turn["concurrency"]))))


def measure(calls: Calls, turn: dict[str, Any], loop: asyncio.AbstractEventLoop) -> float | None:
    call = calls.get(turn["call"])
    if call is None or (LIBRARY in SYNCHRONOUS and turn["concurrency"] > 1):
        return None
    end = time.monotonic() + turn["milliseconds"] / 1000
    before = time.process_time()
    if LIBRARY in SYNCHRONOUS:
        count = keep_calling(call, turn["args"], end)
    else:
        count = loop.run_until_complete(await_concurrently(call, turn, end))
    return (time.process_time() - before) * 1e6 / count


async def load() -> Calls:
    """`cent.AsyncClient` can only be created on a running loop."""
    return (SYNCHRONOUS | ASYNCHRONOUS)[LIBRARY]()


def main() -> None:
    loop = asyncio.new_event_loop()
    calls = loop.run_until_complete(load())
    for line in sys.stdin:
        print(json.dumps(measure(calls, json.loads(line), loop)), flush=True)


main()
