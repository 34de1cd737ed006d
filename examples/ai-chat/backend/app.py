"""The routes of a chat. The page's `useLiveChat` loads, asks and stops at `/api/chat/{chat}`."""

from asyncio import to_thread
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Literal

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import PlainTextResponse, StreamingResponse
from fastapi.staticfiles import StaticFiles
from pydantic import BaseModel, Field
from starlette.middleware.body_limit import RequestBodyLimitMiddleware
from wingbeat.ai_sdk import AsyncStoredChat, stored_chat

from . import login, model, store
from .login import User, api


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    store.create_tables()
    yield
    await api.close()


app = FastAPI(lifespan=lifespan)
# A decision about a tool comes with the whole answer that has asked for it.
app.add_middleware(RequestBodyLimitMiddleware, max_body_size=1_000_000)
app.include_router(login.router)

Id = Annotated[str, Field(pattern=r"^[A-Za-z0-9_-]{1,64}$")]


class Text(BaseModel):
    type: Literal["text"]
    text: Annotated[str, Field(min_length=1, max_length=4000)]


class Question(BaseModel):
    role: Literal["user"]
    id: Id
    parts: Annotated[list[Text], Field(min_length=1, max_length=1)]


class Decision(BaseModel):
    """`stored_chat` takes only the decisions from this message."""

    role: Literal["assistant"]
    id: str
    parts: list[dict[str, Any]]


class Ask(BaseModel):
    """The page sends only its last message. The others come from the database."""

    seen: str | None
    messages: Annotated[list[Question | Decision], Field(min_length=1, max_length=1)]


def open_chat(user: str, chat: str) -> AsyncStoredChat:
    return stored_chat(
        api,
        f"answer:{user}:{chat}",
        load=lambda: to_thread(store.load, user, chat),
        save=lambda version, messages: to_thread(store.save, user, chat, version, messages),
    )


@app.get("/api/chats")
def chats(user: User) -> list[dict[str, str]]:
    return store.list_chats(user)


@app.get("/api/chat/{chat}")
async def get(user: User, chat: Id) -> Response:
    return StreamingResponse(*await open_chat(user, chat).get())


@app.post("/api/chat/{chat}")
async def ask(user: User, chat: Id, body: Ask) -> Response:
    if body.messages[0].role == "user":
        await to_thread(store.count_question, user)
    return StreamingResponse(*await open_chat(user, chat).ask(body.model_dump(), partial(model.generate, user, chat)))


@app.delete("/api/chat/{chat}")
async def stop(user: User, chat: Id, body: dict[str, Any]) -> Response:
    return StreamingResponse(*await open_chat(user, chat).stop(body))


@app.exception_handler(store.LimitReached)
def limited(_: Request, error: store.LimitReached) -> Response:
    return PlainTextResponse(str(error), 429)


@app.exception_handler(RequestValidationError)
def invalid(_: Request, error: RequestValidationError) -> Response:
    """The default handler quotes the input, and fails if that has half of an emoji."""
    first = error.errors()[0]
    return PlainTextResponse(f"{'.'.join(map(str, first['loc']))}: {first['msg']}", 422)


app.mount("/", StaticFiles(directory=Path(__file__).parent.parent / "page/dist", html=True))
