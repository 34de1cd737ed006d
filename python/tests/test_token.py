import json
import math
import time
from datetime import UTC, datetime
from uuid import uuid4
from zoneinfo import ZoneInfo

import jwt
import pytest
import time_machine

from wingbeat import sign_token

SECRET = "a-secret-of-more-than-thirty-two-bytes"


def claims_of(token, secret=SECRET):
    return jwt.decode(token, jwt.Key.load(secret, "HS256"), ["HS256"], options={"verify_exp": False})


def test_the_server_accepts_a_token_for_a_uuid(server, api, read):
    user = uuid4()
    token = sign_token(server.secret, user, topics={"room:1": "presence"}, info={"team": user, "name": "Zoë"})
    read("room:1", token).next("presence_state")
    [meta] = api.presence("room:1")[str(user)]["metas"]
    assert (meta["team"], meta["name"]) == (str(user), "Zoë")


@pytest.mark.parametrize("issued_at", [1_700_000_000.9, datetime.fromtimestamp(1_700_000_000.9, UTC)])
def test_a_token_is_never_dated_later_than_asked(issued_at):
    token = sign_token(SECRET, 7, lifetime=30, issued_at=issued_at, claims={"org": 1})
    assert claims_of(token) == {"sub": "7", "iat": 1_700_000_000, "exp": 1_700_000_030, "org": 1}


def test_a_token_lasts_ten_minutes_from_now():
    before = int(time.time())
    claims = claims_of(sign_token(SECRET, "ann"))
    assert before <= claims["iat"] <= time.time()
    assert claims["exp"] == claims["iat"] + 600


def test_a_session_may_be_a_uuid():
    session = uuid4()
    assert claims_of(sign_token(SECRET, 7, session=session))["sid"] == str(session)


def test_topics_and_patterns_share_one_claim():
    token = sign_token(SECRET, 7, topics={"a:{1}": "join", "b": "join"}, patterns={"c:*": "join", "b": "send"})
    assert claims_of(token)["topics"] == {"a:{1}": ["join"], "b": ["join", "send"], "c:*": ["join"]}


@pytest.mark.parametrize("text", [f"{SECRET}\n", f"{SECRET}\r\n", f"\ufeff{SECRET}\r\n\r\n", f"\n{SECRET}\n \n"])
def test_a_secret_may_be_the_text_of_a_file(text):
    assert claims_of(sign_token(text, 7))["sub"] == "7"


@pytest.mark.parametrize("zone", ["Asia/Tokyo", "America/Chicago"])
def test_a_naive_datetime_is_local_time_unless_it_comes_from_utcnow(zone):
    now = datetime(2026, 1, 2, tzinfo=ZoneInfo(zone))
    with time_machine.travel(now, tick=False):
        assert claims_of(sign_token(SECRET, 7, issued_at=now.replace(tzinfo=None)))["iat"] == now.timestamp()
        with pytest.raises(ValueError, match=r"naive datetime in UTC; use datetime\.now\(UTC\)"):
            sign_token(SECRET, 7, issued_at=now.astimezone(UTC).replace(tzinfo=None))


def test_a_decoded_secret_may_contain_a_comma():
    secret = bytes(range(64))
    assert claims_of(sign_token(secret, 7), secret)["sub"] == "7"


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"secret": f"{SECRET},{SECRET}"}, ValueError, "OLD,NEW"),
        ({"secret": SECRET[:31]}, ValueError, "at least 32 bytes, found 31"),
        ({"secret": None}, TypeError, "secret: expected a string, found None"),
        ({"user": None}, TypeError, "found None"),
        ({"user": True}, TypeError, "found bool"),
        ({"user": ""}, ValueError, "empty"),
        ({"lifetime": 0}, ValueError, "lifetime"),
        ({"lifetime": math.nan}, ValueError, "lifetime"),
        ({"lifetime": math.inf}, ValueError, "lifetime"),
        ({"issued_at": time.time() * 1000}, ValueError, "issued_at"),
        ({"topics": ["room:1"]}, TypeError, "topics: expected a mapping, found list"),
        ({"topics": {"room:1": None}}, TypeError, "permissions"),
        ({"topics": {"group:*": ["join"]}}, ValueError, "`patterns`"),
        ({"topics": {"group:{sub}": ["join"]}}, ValueError, "`patterns`"),
        ({"topics": {"room:1": ["write"]}}, ValueError, "join, watch, presence or send"),
        ({"topics": {f"room:{n}": "join" for n in range(101)}}, ValueError, "at most 100"),
        ({"patterns": {"*:room": ["join"]}}, ValueError, "only at the end"),
        ({"patterns": {"room-{sub}": ["join"]}}, ValueError, "its own segment"),
        ({"user": "é" * 128}, ValueError, "at most 255 bytes"),
        ({"user": "\ud83d"}, ValueError, "lone surrogate"),
        ({"secret": f" {SECRET}"}, ValueError, "found a space"),
        ({"info": {"text": "x" * 4096}}, ValueError, "at most 4096 bytes"),
        ({"info": {"score": math.nan}}, ValueError, "JSON"),
        ({"info": {"score": 10**400}}, ValueError, "64-bit float"),
        ({"info": {"list": json.loads("[" * 150 + "]" * 150)}}, ValueError, "levels of nesting"),
        ({"topics": {f"{n}:{'x' * 150}": "join" for n in range(100)}}, ValueError, "at most 12288 bytes"),
        ({"claims": {"nbf": "2026-01-02"}}, TypeError, "nbf as a number"),
        ({"claims": {"sub": "admin"}}, ValueError, "use the argument `user`"),
    ],
)
def test_an_invalid_argument_is_refused_without_the_secret(arguments, error, message):
    with pytest.raises(error, match=message) as caught:
        sign_token(**{"secret": SECRET, "user": 7, **arguments})
    assert SECRET[:31] not in str(caught.value)
