import math
import time
from datetime import UTC, datetime
from uuid import uuid4

import jwt
import pytest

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
        ({"info": {"score": math.nan}}, ValueError, "JSON"),
        ({"claims": {"sub": "admin"}}, ValueError, "use the argument `user`"),
    ],
)
def test_an_invalid_argument_is_refused_without_the_secret(arguments, error, message):
    with pytest.raises(error, match=message) as caught:
        sign_token(**{"secret": SECRET, "user": 7, **arguments})
    assert SECRET[:31] not in str(caught.value)
