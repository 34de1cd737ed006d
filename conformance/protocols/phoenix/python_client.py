"""Tests the Python package phoenix-channels-python-client with the reference app, in both versions of the protocol.

The package supports only WebSockets, only text, and only joins without params. It joins and leaves by itself, but the
tests must build the messages that they push. In version 2 the package ignores messages without a join_ref as outdated,
so it receives no broadcasts, from any server.

Prints a line for each test and, last, how many passed and failed, which `cargo xtask` reads. Environment:
WINGBEAT_REFERENCE_APP names the app.
"""

import asyncio
import itertools
import logging
import os
import socket
import sys
import time
import traceback
import urllib.request

from phoenix_channels_python_client import PHXChannelsClient, PhoenixChannelsProtocolVersion, ReconnectPolicy
from phoenix_channels_python_client.exceptions import PHXConnectionError, PHXTopicError
from phoenix_channels_python_client.phx_messages import PHXEvent
from phoenix_channels_python_client.utils import make_message

V1 = PhoenixChannelsProtocolVersion.V1
V2 = PhoenixChannelsProtocolVersion.V2
PATIENCE = 60
AT_ONCE = ReconnectPolicy(
    base_delay_s=0.02,
    max_delay_s=0.02,
    rapid_first_min_delay_s=0,
    rapid_second_min_delay_s=0,
    rapid_cooldown_base_s=0,
    rapid_cooldown_step_s=0,
    rapid_suppress_disconnect_count=0,
)


class App:
    """The reference app. It listens on a free port, and on the same one again after a restart."""

    def __init__(self):
        # A bound socket keeps the port from other tests while the app is stopped. It does not listen, so the app can.
        self.held = socket.socket()
        self.held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.held.bind(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.held.getsockname()[1]}"

    async def start(self):
        self.process = await asyncio.create_subprocess_exec(
            os.environ["WINGBEAT_REFERENCE_APP"],
            "--listen",
            self.address,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
        async for line in self.process.stdout:
            if line.startswith(b"listening on "):
                return
        raise RuntimeError("the reference app ended before it listened")

    async def stop(self):
        self.process.kill()
        await self.process.wait()

    async def admin(self, path):
        request = urllib.request.Request(f"http://{self.address}/admin/{path}", method="POST")
        return (await asyncio.to_thread(lambda: urllib.request.urlopen(request).read())).decode()

    def client(self, version, params="", path="socket", **options):
        return PHXChannelsClient(
            f"ws://{self.address}/{path}/websocket?{params}",
            "no key",
            protocol_version=version,
            reconnect_policy=AT_ONCE,
            **options,
        )


class Room:
    """A topic that a client has joined, and the messages that it has received there."""

    refs = itertools.count(1000)

    def __init__(self, client, topic):
        self.client = client
        self.topic = topic
        self.heard = asyncio.Queue()

    @classmethod
    async def join(cls, client, topic):
        room = cls(client, topic)
        await client.subscribe_to_topic(topic, room.heard.put)
        return room

    async def push(self, event, payload):
        """Sends a push and returns its ref."""
        ref = str(next(self.refs))
        join_ref = self.client.get_current_subscriptions()[self.topic].join_ref
        message = make_message(event, self.topic, ref, payload, join_ref)
        await self.client.get_protocol_handler().send_message(self.client.connection, message)
        return ref

    async def answer(self, event, payload):
        """Sends a push and returns the reply, which must be the next message."""
        ref = await self.push(event, payload)
        message = await self.heard.get()
        assert (message.event, message.ref) == (PHXEvent.reply, ref), message
        return message.payload

    async def next(self):
        message = await self.heard.get()
        return message.event, message.payload

    async def joined_again(self):
        # The client does not report a rejoin, so the test asks repeatedly.
        while not self.client.is_topic_joined(self.topic):
            await asyncio.sleep(0.01)


def ok(response):
    return {"status": "ok", "response": response}


async def pushes_and_replies(app, version):
    async with app.client(version) as client:
        room = await Room.join(client, "room:replies")
        payload = {"hello": "wörld 🐦", "nested": {"n": [1, 2.5, None]}}
        assert await room.answer("echo", payload) == ok(payload)
        assert await room.answer("fail", {}) == {"status": "error", "response": {"reason": "no"}}
        assert await room.answer("later", {"n": 1}) == ok({"n": 1})
        await room.push("push_me", {"x": [1]})
        assert await room.next() == ("pushed", {"x": [1]})


async def many_topics(app, version):
    async with app.client(version) as client:
        rooms = [Room.join(client, f"room:many-{n}") for n in range(50)]
        for n, room in enumerate(await asyncio.gather(*rooms)):
            assert await room.answer("echo", {"n": n}) == ok({"n": n})


async def is_welcomed(app, version):
    async with app.client(version) as client:
        room = await Room.join(client, "room:welcome")
        assert await room.next() == ("welcome", {"topic": "room:welcome"})


async def broadcasts(app, version):
    async with app.client(version) as ann, app.client(version) as bob:
        rooms = [await Room.join(client, "room:both") for client in (ann, bob)]
        for n in range(10):
            await rooms[0].push("shout", {"n": n})
        await rooms[0].push("from", {"only": "others"})
        for room in rooms:
            for n in range(10):
                assert await room.next() == ("shout", {"n": n})
        assert await rooms[1].next() == ("from", {"only": "others"})
        await app.admin("broadcast?topic=room:both&event=news")
        for room in rooms:
            assert await room.next() == ("news", {"from": "server"})


async def leaves_and_joins_again(app, version):
    async with app.client(version) as client:
        await Room.join(client, "room:leave")
        await client.unsubscribe_from_topic("room:leave")
        assert not client.is_topic_joined("room:leave")
        again = await Room.join(client, "room:leave")
        assert await again.answer("echo", {"again": 1}) == ok({"again": 1})


async def refused_joins(app, version):
    # In version 2 the reply for an unknown topic has no join_ref, so the client ignores it.
    refused = {"room:deny": "unauthorized", "room:crashjoin": "join crashed"}
    if version == V1:
        refused["nosuch:1"] = "unmatched topic"
    async with app.client(version) as client:
        for topic, reason in refused.items():
            try:
                await Room.join(client, topic)
                raise AssertionError(f"{topic} was joined")
            except PHXTopicError as error:
                assert str(error) == reason, error
        assert await (await Room.join(client, "room:fine")).answer("echo", {}) == ok({})


async def refused_connection(app, version):
    try:
        async with app.client(version, "reject=1", auto_reconnect=False):
            raise AssertionError("it was let in")
    except PHXConnectionError as error:
        assert "403" in str(error), error


async def heartbeats(app, version):
    beats = asyncio.Queue()
    acknowledged = lambda: beats.put_nowait(None)
    async with app.client(
        version, heartbeat_interval_s=0.05, heartbeat_dead_threshold_s=5, on_heartbeat_ack=acknowledged
    ):
        for _ in range(3):
            await beats.get()


async def a_crash_is_followed_by_a_join(app, version):
    async with app.client(version) as client:
        room = await Room.join(client, "room:crash")
        neighbour = await Room.join(client, "room:neighbour")
        before = client.get_current_subscriptions()[room.topic].join_ref
        await room.push("crash", {})
        # A rejoin changes the join_ref.
        while client.get_current_subscriptions()[room.topic].join_ref == before:
            await asyncio.sleep(0.01)
        await room.joined_again()
        assert await room.answer("echo", {"back": 1}) == ok({"back": 1})
        assert await neighbour.answer("echo", {}) == ok({})


async def a_stop_loses_the_topic(app, version):
    lost = asyncio.Queue()

    async def on_topic_lost(topic, _):
        await lost.put(topic)

    async with app.client(version, on_topic_lost=on_topic_lost) as client:
        room = await Room.join(client, "room:stop")
        assert await room.answer("stop_reply", {}) == ok({"bye": True})
        assert await lost.get() == "room:stop"


async def comes_back(app, version, end):
    """The client reports the end of its connection, then reconnects and rejoins."""
    lost, back = asyncio.Event(), asyncio.Event()

    async def on_disconnect(_):
        lost.set()

    async def on_reconnect():
        back.set()

    uid = f"gone-{version}"
    async with app.client(version, f"uid={uid}", on_disconnect=on_disconnect, on_reconnect=on_reconnect) as client:
        room = await Room.join(client, "room:back")
        await end(uid)
        await lost.wait()
        await back.wait()
        await room.joined_again()
        assert await room.answer("echo", {"back": 1}) == ok({"back": 1})


async def the_server_disconnects(app, version):
    await comes_back(app, version, lambda uid: app.admin(f"disconnect?id=user_socket:{uid}"))


async def the_server_is_started_again(app, version):
    async def restart(_):
        await app.stop()
        await app.start()

    await comes_back(app, version, restart)


async def stays_until_its_socket_expires(app, version):
    """The client ignores the requests to renew."""
    lost = asyncio.Event()

    async def on_disconnect(_):
        lost.set()

    expiry_ms = int(time.time() * 1000) + 1500
    async with app.client(version, f"token={expiry_ms}", "expiring_socket", on_disconnect=on_disconnect) as client:
        room = await Room.join(client, "room:expiring")
        await lost.wait()
        assert time.time() * 1000 >= expiry_ms and room.heard.empty()


TESTS = [
    (pushes_and_replies, [V1, V2]),
    (many_topics, [V1, V2]),
    (is_welcomed, [V1, V2]),
    (broadcasts, [V1]),
    (leaves_and_joins_again, [V1, V2]),
    (refused_joins, [V1, V2]),
    (refused_connection, [V1, V2]),
    (heartbeats, [V1, V2]),
    (a_crash_is_followed_by_a_join, [V1, V2]),
    (a_stop_loses_the_topic, [V1, V2]),
    (the_server_disconnects, [V1, V2]),
    (the_server_is_started_again, [V1, V2]),
    (stays_until_its_socket_expires, [V1, V2]),
]


async def main():
    # The client logs expected events as errors. The tests report real faults themselves.
    logging.disable(logging.CRITICAL)
    app = App()
    await app.start()
    passed = failed = 0
    for test, versions in TESTS:
        for version in versions:
            name = f"python client {test.__name__}, version {version}"
            try:
                await asyncio.wait_for(test(app, version), PATIENCE)
                passed += 1
                print(f"ok      {name}", flush=True)
            except Exception:  # Whatever the error is, run the other tests.
                failed += 1
                print(f"FAILED  {name}\n{traceback.format_exc()}", flush=True)
    await app.stop()
    print(f"{passed} passed, {failed} failed")
    return failed


sys.exit(1 if asyncio.run(main()) else 0)
