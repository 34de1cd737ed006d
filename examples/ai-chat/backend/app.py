"""The routes of a chat. `useChat` calls `/api/chat/{chat}/stream` by default."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Annotated
from weakref import WeakValueDictionary

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse, PlainTextResponse
from fastapi.staticfiles import StaticFiles
from pydantic import BaseModel, Field
from starlette.middleware.body_limit import RequestBodyLimitMiddleware
from wingbeat import Ticket, WingbeatError

from . import login, store, worker
from .login import User
from .worker import api


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    store.create_tables()
    yield
    await api.close()


app = FastAPI(lifespan=lifespan)
app.add_middleware(RequestBodyLimitMiddleware, max_body_size=100_000)
app.include_router(login.router)

Id = Annotated[str, Field(pattern=r"^[A-Za-z0-9_-]{1,64}$")]
# Without these, two copies of a question that reach this process together would both call the model.
locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()


class Question(BaseModel):
    """Earlier messages come from the database, where a page cannot forge them."""

    chat: Id
    id: Id
    text: Annotated[str, Field(min_length=1, max_length=4000)]


class Decision(BaseModel):
    chat: Id
    id: Id
    approved: bool


@app.get("/api/chats")
def chats(user: User) -> list[dict[str, str]]:
    return store.list_chats(user)


@app.get("/api/chat/{chat}")
def messages(user: User, chat: Id) -> list[dict[str, object]]:
    """Returns the stored chat as the AI SDK's messages. The text of a running answer comes from its stream."""
    found: list[dict[str, object]] = []
    for turn in store.load_turns(user, chat):
        answer = {"id": worker.message_id(turn), "parts": turn["parts"], "metadata": {"ending": turn["ending"]}}
        found.append({"role": "user", "id": turn["id"], "parts": [{"type": "text", "text": turn["question"]}]})
        found.append({"role": "assistant", **answer})
    return found


@app.post("/api/chat", status_code=204)
async def ask(user: User, question: Question) -> None:
    topic = f"answer:{user}:{question.chat}"
    async with locks.setdefault(topic, asyncio.Lock()):
        is_answering = await api.find_answer(topic) is not None
        turns = await asyncio.to_thread(store.add_question, user, question.chat, question.id, question.text, is_answering)
        if turns:
            worker.start(await api.begin_answer(topic), user, question.chat, turns)


@app.post("/api/decision", status_code=202, response_model=None)
async def decide(user: User, decision: Decision) -> Ticket:
    turns = await asyncio.to_thread(store.add_decision, user, decision.chat, decision.id, decision.approved)
    try:
        ticket = await api.begin_answer(f"answer:{user}:{decision.chat}", continues=True)
    except WingbeatError:
        await asyncio.to_thread(store.undo_decision, user, decision.chat, turns[-1])
        raise
    worker.start(ticket, user, decision.chat, turns)
    return ticket


@app.get("/api/chat/{chat}/stream")
async def resume(user: User, chat: Id) -> Response:
    ticket = await api.find_answer(f"answer:{user}:{chat}")
    return JSONResponse(ticket, 202) if ticket else Response(status_code=204)


@app.post("/api/chat/{chat}/stop", status_code=204)
async def stop(user: User, chat: Id) -> None:
    await api.stop_answer(f"answer:{user}:{chat}")


@app.exception_handler(store.Rejected)
def rejected(_: Request, error: store.Rejected) -> Response:
    """The page retries after a 429, and shows the text of a 409 to the user."""
    if isinstance(error, store.Busy):
        return Response(status_code=429, headers={"retry-after": "1"})
    return PlainTextResponse(str(error), 409)


@app.exception_handler(RequestValidationError)
def invalid(_: Request, error: RequestValidationError) -> Response:
    """The default handler quotes the input, and fails if that has half of an emoji."""
    first = error.errors()[0]
    return PlainTextResponse(f"{'.'.join(map(str, first['loc']))}: {first['msg']}", 422)


@app.exception_handler(WingbeatError)
def unavailable(_: Request, error: WingbeatError) -> Response:
    logging.getLogger(__name__).error("a call to Wingbeat has failed: %s", error)
    return Response(status_code=503)


app.mount("/", StaticFiles(directory=Path(__file__).parent.parent / "page/dist", html=True))
