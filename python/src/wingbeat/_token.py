"""Signs the tokens with which clients connect."""

import math
import time
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

import jwt

from wingbeat._arguments import User, seconds, single_secret, text, texts, to_json, user_id, wrong_type

_MIN_SECRET_BYTES = 32
_MAX_LIFETIME_SECONDS = 2**32
# The server refuses a token whose `iat` is further ahead of its clock.
_MAX_SECONDS_AHEAD = 60
_ARGUMENT_OF_CLAIM = {"sub": "user", "iat": "issued_at", "exp": "lifetime", "topics": "topics", "info": "info"}


def sign_token(
    secret: str | bytes,
    user: User,
    *,
    lifetime: float = 600,
    topics: Mapping[str, Iterable[str]] | None = None,
    info: Mapping[str, Any] | None = None,
    claims: Mapping[str, Any] | None = None,
    issued_at: float | datetime | None = None,
) -> str:
    """Sign a token with which a user's client connects.

        token = sign_token(os.environ["WINGBEAT_JWT_SECRET"], user.id, topics={"team:1": ["presence"]})

    Args:
        secret: The server's `--jwt-secret`, or the decoded bytes of its `--jwt-secret-base64`.
        user: The id of the user: a string, an integer or a UUID.
        lifetime: The seconds from `issued_at` until the token expires.
        topics: Maps topics or patterns to permissions: `join`, `presence` or `send`.
        info: What other users see in presence lists.
        claims: Further claims, such as `aud`, or those that the patterns of `--allow` name.
        issued_at: A datetime or the result of `time.time()`; the default is now. Take it before you read the user's
            permissions, so that a revocation in between also covers this token.

    Raises:
        TypeError, ValueError: An argument is invalid, or cannot be written as JSON.
    """
    key = secret if isinstance(secret, bytes) else single_secret("secret", secret).encode()
    if len(key) < _MIN_SECRET_BYTES:
        raise ValueError(f"secret: expected at least {_MIN_SECRET_BYTES} bytes, found {len(key)}")

    payload = _mapping("claims", {} if claims is None else claims)
    for claim, argument in _ARGUMENT_OF_CLAIM.items():
        if claim in payload:
            raise ValueError(f"claims: expected no {claim!r}; use the argument `{argument}` instead")
    payload["sub"] = user_id(user)
    payload["iat"] = int(_timestamp(issued_at))
    payload["exp"] = payload["iat"] + math.ceil(seconds("lifetime", lifetime, _MAX_LIFETIME_SECONDS))
    if topics is not None:
        granted = _mapping("topics", topics).items()
        payload["topics"] = {text("topics", topic): texts("permissions", names) for topic, names in granted}
    if info is not None:
        payload["info"] = _mapping("info", info)
    return jwt.PyJWS().encode(to_json(payload), jwt.Key.from_secret(key, "HS256"), "HS256")


def _mapping(name: str, value: object) -> dict[str, Any]:
    if not isinstance(value, Mapping):
        raise wrong_type(name, "a mapping", value)
    return dict(value)


def _timestamp(issued_at: float | datetime | None) -> float:
    now = time.time()
    if issued_at is None:
        return now
    timestamp = issued_at.timestamp() if isinstance(issued_at, datetime) else issued_at
    return seconds("issued_at", timestamp, now + _MAX_SECONDS_AHEAD)
