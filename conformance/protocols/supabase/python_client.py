"""Tests the Python package `realtime`, which speaks protocol 1, with the Supabase app.

Prints a line for each test and, last, how many passed and failed, which `cargo xtask` reads. Environment:
WINGBEAT_SUPABASE_APP names the app.
"""

import asyncio
import logging
import os
import sys
import urllib.request

from realtime import AsyncRealtimeClient

KEY = "sb_publishable_conformance"
SECRET = "a secret of the conformance tests, long enough"


def post(url, path, body, media_type):
    """Broadcasts through HTTP."""
    request = urllib.request.Request(f"{url}/api/broadcast/{path}", body, {"apikey": KEY, "content-type": media_type})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10).close()


async def subscribe(channel):
    """Joins, and returns a function that checks that the channel has heard a broadcast without an interruption."""
    states, heard = [], asyncio.Queue()
    await channel.on_broadcast("e", heard.put_nowait).subscribe(lambda state, _: states.append(state.value))

    async def hears(url):
        post(url, channel.topic.removeprefix("realtime:") + "/events/e", b'{"n":1}', "application/json")
        assert (await heard.get())["payload"] == {"n": 1}
        assert states == ["SUBSCRIBED"], states

    return hears


async def test_broadcasts_and_presence(url, client):
    channel = client.channel("room", {"config": {"broadcast": {"self": True}, "presence": {"key": "ada"}}})
    own, joined = asyncio.Queue(), asyncio.Queue()
    channel.on_broadcast("own", own.put_nowait).on_presence_join(lambda key, *_: joined.put_nowait(key))
    hears = await subscribe(channel)
    await channel.send_broadcast("own", {"n": 2})
    await channel.track({"at": 1})
    assert (await own.get())["payload"] == {"n": 2}
    assert await joined.get() == "ada"
    await hears(url)


async def test_a_topic_with_history(url, client):
    hears = await subscribe(client.channel("kept:a"))
    await hears(url)


async def test_the_channel_stays_after_a_broadcast_of_bytes(url, client):
    hears = await subscribe(client.channel("bytes"))
    post(url, "bytes/events/e", b"\x00\xff", "application/octet-stream")
    await hears(url)


async def test_the_channel_stays_without_postgres_changes(url, client):
    hears = await subscribe(client.channel("changes").on_postgres_changes("*", print, schema="public"))
    await hears(url)


async def test_the_channel_stays_after_a_refused_broadcast(url, client):
    channel = client.channel("large", {"config": {"broadcast": {"self": True}}})
    own = asyncio.Queue()
    hears = await subscribe(channel.on_broadcast("own", own.put_nowait))
    await channel.send_broadcast("own", {"text": "x" * 300_000})
    await channel.send_broadcast("own", {})
    assert (await own.get())["payload"] == {}
    await hears(url)


async def run(test, url):
    client = AsyncRealtimeClient(url, KEY)
    try:
        await asyncio.wait_for(test(url, client), 20)
    finally:
        await client.close()


async def main():
    # The package logs each warning of the server as an error.
    logging.disable(logging.ERROR)
    app = await asyncio.create_subprocess_exec(
        os.environ["WINGBEAT_SUPABASE_APP"], "--jwt-secret", SECRET, "--api-key", KEY, stdout=asyncio.subprocess.PIPE
    )
    tests = {name: test for name, test in globals().items() if name.startswith("test_")}
    try:
        url = f"http://{(await app.stdout.readline()).decode().split()[-1]}/realtime/v1"
        errors = await asyncio.gather(*(run(test, url) for test in tests.values()), return_exceptions=True)
    finally:
        app.kill()
        await app.wait()
    for name, error in zip(tests, errors):
        print(f"ok {name}" if error is None else f"FAILED {name}: {error!r}")
    passed = errors.count(None)
    print(f"{passed} passed, {len(tests) - passed} failed")
    return passed == len(tests)


sys.exit(0 if asyncio.run(main()) else 1)
