"""Does what `burst.js` does. The arguments are `Api` or `AsyncApi`, a URL and a key."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor

from wingbeat import Api, AsyncApi

KIND, URL, KEY = sys.argv[1:]
USERS = range(250)
PAYLOADS = [{"n": n} for n in range(10_000)]


def with_threads() -> None:
    api = Api(URL, KEY)
    with ThreadPoolExecutor(500) as threads:
        revocations = [threads.submit(api.revoke, user) for user in USERS]
        broadcasts = [threads.submit(api.broadcast, "news:1", "news", payload) for payload in PAYLOADS]
    for call in revocations + broadcasts:
        call.result()


async def with_tasks() -> None:
    api = AsyncApi(URL, KEY)
    revocations = [api.revoke(user) for user in USERS]
    broadcasts = [api.broadcast("news:1", "news", payload) for payload in PAYLOADS]
    await asyncio.gather(*revocations, *broadcasts)


if KIND == "Api":
    with_threads()
else:
    asyncio.run(with_tasks())
