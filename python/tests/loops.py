"""Lets a blocking test use async code whose tasks keep running between its calls."""

import asyncio
import inspect
import threading

from api_proxy import PATIENCE


class BackgroundLoop:
    def __init__(self):
        started = threading.Event()

        async def main():
            self._loop = asyncio.get_running_loop()
            self._closed = asyncio.Event()
            started.set()
            await self._closed.wait()

        self._thread = threading.Thread(target=asyncio.run, args=[main()])
        self._thread.start()
        started.wait()

    def run(self, function, *arguments, **options):
        async def call():
            result = function(*arguments, **options)
            return await result if inspect.isawaitable(result) else result

        return asyncio.run_coroutine_threadsafe(call(), self._loop).result(PATIENCE)

    def iterate(self, body):
        while (chunk := self.run(anext, body, None)) is not None:
            yield chunk

    def close(self):
        self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()


class NoLoop:
    def run(self, function, *arguments, **options):
        return function(*arguments, **options)

    def iterate(self, body):
        return body

    def close(self):
        pass
