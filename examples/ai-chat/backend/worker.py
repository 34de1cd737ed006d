"""Writes one answer: asks the model, streams the text through Wingbeat, and stores it."""

import asyncio
import json
import logging
import os
import sqlite3
from collections.abc import AsyncGenerator
from contextlib import aclosing

from wingbeat import AsyncApi, WingbeatError

from . import model, store

SAVE_EVERY_SECONDS = 0.5
MAX_ANSWER_CHARACTERS = 100_000

api = AsyncApi(os.environ["WINGBEAT_URL"], os.environ["WINGBEAT_API_KEY"])
log = logging.getLogger(__name__)
running: set[asyncio.Task[None]] = set()


def start(user: str, chat: str, turn: store.Turn) -> None:
    task = asyncio.create_task(Worker(user, chat, turn).run())
    running.add(task)
    task.add_done_callback(running.discard)


async def shut_down() -> None:
    # Closing the API first makes the answers fail. A cancellation alone would look like a Stop to the pages.
    await api.close()
    for task in running:
        task.cancel()
    await asyncio.gather(*running, return_exceptions=True)


class Worker:
    def __init__(self, user: str, chat: str, turn: store.Turn) -> None:
        self.user = user
        self.chat = chat
        self.turn = turn
        self.is_stopped = False

    async def run(self) -> None:
        try:
            async with aclosing(self.events()) as events, asyncio.TaskGroup() as tasks:
                tasks.create_task(self.notify_tabs())
                streaming = tasks.create_task(api.stream(self.turn.topic, events))
                await self.watch(streaming)
        except Exception:
            log.exception("streaming the answer %s has failed", self.turn.topic)
        await self.notify_tabs()

    async def events(self) -> AsyncGenerator[str, None]:
        """Yields the answer in the AI SDK's format, and stores it before it ends."""
        turn = self.turn
        ending: store.Ending = "failed"
        try:
            yield event(type="start", messageId=turn.answer_id)
            yield event(type="text-start", id="text")
            turns = await asyncio.to_thread(store.load_turns, self.user, self.chat)
            async with aclosing(model.ask(turns)) as texts:
                async for text in texts:
                    if len(turn.answer) + len(text) > MAX_ANSWER_CHARACTERS:
                        raise model.Unfinished(f"expected at most {MAX_ANSWER_CHARACTERS} characters, but got more")
                    turn.answer += text
                    yield event(type="text-delta", id="text", delta=text)
            ending = "done"
        except (asyncio.CancelledError, GeneratorExit):
            # Without a Stop, the backend is shutting down.
            ending = "stopped" if self.is_stopped else "lost"
            raise
        finally:
            await asyncio.to_thread(store.finish, turn, ending)
        yield event(type="text-end", id="text")
        yield event(type="finish")

    async def watch(self, streaming: asyncio.Task[None]) -> None:
        """Saves the answer until it ends. Stop comes through the database, so any process can take that request."""
        while not streaming.done() and not self.is_stopped:
            await asyncio.wait([streaming], timeout=SAVE_EVERY_SECONDS)
            try:
                self.is_stopped = await asyncio.to_thread(store.save_progress, self.turn)
            except sqlite3.Error as error:
                # Raising would cancel the stream, which looks like a Stop to the pages. The next save catches up.
                log.warning("could not save the answer %s: %s", self.turn.topic, error)
        streaming.cancel()

    async def notify_tabs(self) -> None:
        """Makes the user's open tabs load the chat again. The answer continues even if this fails."""
        try:
            await api.broadcast(f"inbox:{self.user}", "changed", {"chat": self.chat})
        except WingbeatError as error:
            log.warning("could not notify the tabs: %s", error)


def event(**fields: str) -> str:
    return f"data: {json.dumps(fields)}\n\n"
