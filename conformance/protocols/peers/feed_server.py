"""A feed with Python's websockets. `feed-server.js` describes what it does."""

import asyncio
import contextlib
import itertools
import logging
import time
from http import HTTPStatus

from websockets.asyncio.server import ServerConnection, serve
from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request, Response

INTERVAL_SECONDS = 0.05


def token_of(request: Request) -> str:
    return request.headers["Authorization"].removeprefix("Bearer ")


def has_expired(token: str) -> bool:
    return int(token.split("-")[1]) <= time.time() * 1000


def check_token(socket: ServerConnection, request: Request) -> Response | None:
    if has_expired(token_of(request)):
        return socket.respond(HTTPStatus.UNAUTHORIZED, "the token has expired")
    return None


async def feed(socket: ServerConnection) -> None:
    assert socket.request is not None
    token = token_of(socket.request)
    print(f"accepted {token}", flush=True)
    with contextlib.suppress(ConnectionClosed):
        if await socket.recv() != "subscribe EUR":
            return
        print(f"subscribed {token}", flush=True)
        for number in itertools.count():
            await asyncio.sleep(INTERVAL_SECONDS)
            await socket.send(f"{token} {number}")
            if has_expired(token):
                await socket.close(4001, "the token has expired")


async def main() -> None:
    # The library logs each connection that the proxy cuts.
    logging.disable()
    async with serve(feed, "127.0.0.1", 0, process_request=check_token) as server:
        print(f"listening {server.sockets[0].getsockname()[1]}", flush=True)
        await server.serve_forever()


asyncio.run(main())
