"""The routes. `/api/chat` and `/api/chat/{chat}/stream` are those that `useChat` calls by default."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Annotated, Literal

from fastapi import Depends, FastAPI, Header, HTTPException, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse, PlainTextResponse
from fastapi.staticfiles import StaticFiles
from pydantic import BaseModel, Field
from starlette.middleware.body_limit import RequestBodyLimitMiddleware
from wingbeat import sign_token

from . import model, store, worker

JWT_SECRET = os.environ["WINGBEAT_JWT_SECRET"]
SOCKET_URL = os.environ["WINGBEAT_SOCKET_URL"]


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    store.create_tables()
    yield
    await worker.shut_down()


app = FastAPI(lifespan=lifespan)
app.add_middleware(RequestBodyLimitMiddleware, max_body_size=100_000)


def current_user(x_fake_user: Annotated[str, Header()] = "") -> str:
    # FAKE LOGIN: anybody can send this header. Take the user from your session instead.
    if x_fake_user not in ("ann", "bob"):
        raise HTTPException(401)
    return x_fake_user


User = Annotated[str, Depends(current_user)]
Id = Annotated[str, Field(pattern=r"^[A-Za-z0-9_-]{1,64}$")]


class TextPart(BaseModel):
    type: Literal["text"]
    text: Annotated[str, Field(min_length=1, max_length=4000)]


class Question(BaseModel):
    id: Id
    role: Literal["user"]
    parts: tuple[TextPart]


class ChatRequest(BaseModel):
    """Holds only the new question. Earlier messages come from the database, where a page cannot forge them."""

    id: Id
    messages: tuple[Question]


@app.get("/api/session")
def session(user: User) -> dict[str, str]:
    return {"user": user, "socketUrl": SOCKET_URL, "model": model.NAME}


@app.post("/api/token")
def token(user: User) -> dict[str, str]:
    return {"id": user, "token": sign_token(JWT_SECRET, user)}


@app.get("/api/chats")
def chats(user: User) -> list[dict[str, str]]:
    return store.list_chats(user)


@app.get("/api/chat/{chat}")
def messages(user: User, chat: Id) -> list[dict[str, object]]:
    """Returns the stored chat as the AI SDK's messages. The text of a running answer comes from its stream."""
    found: list[dict[str, object]] = []
    for turn in store.load_turns(user, chat):
        question = [{"type": "text", "text": turn.question}]
        answer = [] if turn.state == "running" else [{"type": "text", "text": turn.answer}]
        found.append({"id": turn.id, "role": "user", "parts": question})
        found.append({"id": turn.answer_id, "role": "assistant", "parts": answer, "metadata": {"state": turn.state}})
    return found


@app.post("/api/chat")
async def ask(user: User, request: ChatRequest) -> Response:
    question = request.messages[0]
    turn = await asyncio.to_thread(store.add_turn, user, request.id, question.id, question.parts[0].text)
    worker.start(user, request.id, turn)
    return JSONResponse({"topic": turn.topic}, 202)


@app.get("/api/chat/{chat}/stream")
def resume(user: User, chat: Id) -> Response:
    turns = store.load_turns(user, chat)
    if turns and turns[-1].state == "running":
        return JSONResponse({"topic": turns[-1].topic}, 202)
    return Response(status_code=204)


@app.post("/api/chat/{chat}/{question}/stop", status_code=204)
def stop(user: User, chat: Id, question: Id) -> None:
    store.request_stop(user, chat, question)


# `useChat` makes the body of a failed response its error message, so errors are plain text.
@app.exception_handler(store.Refused)
def refused(_: Request, error: store.Refused) -> Response:
    return PlainTextResponse(str(error), 409)


@app.exception_handler(RequestValidationError)
def invalid(_: Request, error: RequestValidationError) -> Response:
    first = error.errors()[0]
    return PlainTextResponse(f"{'.'.join(map(str, first['loc']))}: {first['msg']}", 422)


app.mount("/", StaticFiles(directory=Path(__file__).parent.parent / "page/dist", html=True))
