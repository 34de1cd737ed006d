"""The session cookie, and the tokens with which a page connects to Wingbeat."""

import asyncio
import hashlib
import logging
import os
import secrets
from typing import Annotated, Literal

from fastapi import APIRouter, Body, Cookie, Depends, Header, HTTPException, Response
from wingbeat import AsyncApi, WingbeatError, sign_token

from . import model, store

JWT_SECRET = os.environ["WINGBEAT_JWT_SECRET"]
SOCKET_URL = os.environ["WINGBEAT_SOCKET_URL"]

api = AsyncApi(os.environ["WINGBEAT_URL"], os.environ["WINGBEAT_API_KEY"])
router = APIRouter(prefix="/api")
Session = Annotated[str, Cookie(alias="ai_chat_session")]


def session_user(session: Session = "") -> str | None:
    with store.transaction() as db:
        row = db.execute("SELECT user FROM sessions WHERE token = ?", (session,)).fetchone()
    return row[0] if row else None


SessionUser = Annotated[str | None, Depends(session_user)]


def current_user(user: SessionUser, x_user: Annotated[str, Header()] = "") -> str:
    # All tabs share the cookie, so each request names the user that its tab shows. An old tab then cannot act for
    # whoever has logged in since. Other sites cannot send this header, which also prevents request forgery.
    if user != x_user:
        raise HTTPException(401)
    return x_user


User = Annotated[str, Depends(current_user)]


def session_id(session: str) -> str:
    # The page can read its token, so the token must not contain the cookie's secret. The hash of a random secret is a
    # random ID of this login.
    return hashlib.sha256(session.encode()).hexdigest()[:32]


@router.get("/session")
def describe_session(user: SessionUser) -> dict[str, str | None]:
    return {"user": user, "socketUrl": SOCKET_URL, "model": model.NAME}


@router.post("/login", status_code=204)
def log_in(user: Annotated[Literal["ann", "bob"], Body(embed=True)], response: Response) -> None:
    # FAKE LOGIN: check a password here, or ask your identity provider. With TLS, also pass `secure=True` below.
    session = secrets.token_hex(32)
    with store.transaction() as db:
        db.execute("INSERT INTO sessions VALUES (?, ?)", (session, user))
    response.set_cookie("ai_chat_session", session, httponly=True, samesite="lax")


@router.post("/logout", status_code=204)
async def log_out(user: User, session: Session) -> None:
    def end_session() -> None:
        with store.transaction() as db:
            db.execute("DELETE FROM sessions WHERE token = ?", (session,))

    # In this order, the tabs that Wingbeat disconnects cannot get a new token.
    await asyncio.to_thread(end_session)
    try:
        await api.revoke_session(user, session_id(session))
    except WingbeatError as error:
        logging.getLogger(__name__).error("a session has ended, but its tokens work until they expire: %s", error)


@router.post("/token")
def token(user: User, session: Session) -> dict[str, str]:
    return {"id": user, "token": sign_token(JWT_SECRET, user, session=session_id(session))}
