"""Signs the tokens with which clients connect."""

import binascii
import hmac
import math
import time
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from wingbeat._arguments import SURROGATE, SessionId, User, identifier, seconds, text, texts, wrong_type
from wingbeat._json import to_json, why_unreadable
from wingbeat._secret import hides_arguments, secret_text

_MIN_SECRET_BYTES = 32
_MAX_LIFETIME_SECONDS = 2**32
# The server rejects a token that exceeds one of these limits.
_MAX_SECONDS_AHEAD = 60
_MAX_ID_BYTES = 255
_MAX_INFO_BYTES = 4_096
_MAX_TOPICS = 100
# In base64, this fills the 16 KiB that the server allows for a request's URL and headers.
_MAX_CLAIMS_BYTES = 12_288
_PERMISSIONS = {"join", "watch", "presence", "send"}
_ARGUMENT_OF_CLAIM = {"sub": "user", "iat": "issued_at", "exp": "lifetime", "topics": "topics", "info": "info"}
_URL_SAFE = bytes.maketrans(b"+/", b"-_")


@hides_arguments
def sign_token(
    secret: str | bytes,
    user: User,
    *,
    session: SessionId | None = None,
    lifetime: float = 600,
    topics: Mapping[str, Iterable[str]] | None = None,
    patterns: Mapping[str, Iterable[str]] | None = None,
    info: Mapping[str, Any] | None = None,
    claims: Mapping[str, Any] | None = None,
    issued_at: float | datetime | None = None,
) -> str:
    """Sign a token that a user's client can connect with. This doesn't make a request to the server.

        token = sign_token(os.environ["WINGBEAT_JWT_SECRET"], user.id, topics={"team:1": ["presence"]})

    Args:
        secret: The server's `--jwt-secret`, or the decoded bytes of its `--jwt-secret-base64`. A string's trailing line
            ending is ignored.
        user: The user's ID, as a string, an integer or a UUID.
        session: The ID of the user's login session, which `Api.revoke_session` logs out. Generate a random value at
            each login. Never pass the session cookie's secret, because the page can read the token.
        lifetime: The number of seconds from `issued_at` until the token expires. The default is 600.
        topics: The permissions for each topic, by its exact name. The permissions are `join`, `watch`, `presence` and
            `send`. A name that contains `*` or `{sub}` raises an error.
        patterns: The permissions for each pattern, such as `doc:*` or `inbox:{sub}`. Never build a pattern from user
            input.
        info: The data that other users see in presence lists.
        claims: Additional claims, such as `aud` or any claims used in the server's `--allow` patterns.
        issued_at: The signing time, as a `datetime` or the result of `time.time()`. The default is now. Record this
            time before you look up the user's permissions, so that a revocation during the lookup also covers this
            token. A naive `datetime` is read as local time.

    Raises:
        TypeError, ValueError: An argument is invalid or can't be written as JSON, or the token would exceed the
            server's limits.
    """
    key = secret if isinstance(secret, bytes) else secret_text("secret", secret).encode()
    if len(key) < _MIN_SECRET_BYTES:
        raise ValueError(f"secret: expected at least {_MIN_SECRET_BYTES} bytes, found {len(key)}")

    payload = {} if claims is None else _further_claims(claims)
    payload["sub"] = _id("user", user)
    if session is not None:
        if "sid" in payload:
            raise ValueError("claims: expected no 'sid', because the argument `session` sets it")
        payload["sid"] = _id("session", session)
    payload["iat"] = int(_timestamp(issued_at))
    payload["exp"] = payload["iat"] + math.ceil(seconds("lifetime", lifetime, _MAX_LIFETIME_SECONDS))
    if topics is not None or patterns is not None:
        payload["topics"] = _rules(topics, patterns)
    if info is not None:
        payload["info"] = _info(info)

    encoded = to_json(payload)
    if len(encoded) > _MAX_CLAIMS_BYTES:
        raise ValueError(f"expected topics, info and claims of at most {_MAX_CLAIMS_BYTES} bytes, found {len(encoded)}")
    if why := why_unreadable(encoded, outer_levels=1):
        raise ValueError(f"info or claims: {why}")

    # RFC 7515 §7.1
    signed = _HEADER + b"." + _base64url(encoded)
    return (signed + b"." + _base64url(hmac.digest(key, signed, "sha256"))).decode()


def _base64url(data: bytes) -> bytes:
    return binascii.b2a_base64(data).translate(_URL_SAFE, b"=\n")


_HEADER = _base64url(b'{"alg":"HS256","typ":"JWT"}')


def _mapping(name: str, value: object) -> dict[str, Any]:
    if not isinstance(value, (dict, Mapping)):
        raise wrong_type(name, "a mapping", value)
    return dict(value)


def _further_claims(claims: object) -> dict[str, Any]:
    further = _mapping("claims", claims)
    for claim, argument in _ARGUMENT_OF_CLAIM.items():
        if claim in further:
            raise ValueError(f"claims: expected no {claim!r}; use the argument `{argument}` instead")
    not_before = further.get("nbf")
    if isinstance(not_before, bool) or not isinstance(not_before, int | float | None):
        raise wrong_type("claims", "nbf as a number of seconds since 1970", not_before)
    return further


def _id(argument: str, value: object) -> str:
    characters = identifier(argument, value)
    _check_name(argument, characters)
    size = len(characters.encode())
    if size > _MAX_ID_BYTES:
        raise ValueError(f"{argument}: expected an ID of at most {_MAX_ID_BYTES} bytes, found {size}")
    return characters


def _info(info: object) -> dict[str, Any]:
    fields = _mapping("info", info)
    encoded = to_json(fields)
    if len(encoded) > _MAX_INFO_BYTES:
        raise ValueError(f"info: expected at most {_MAX_INFO_BYTES} bytes of JSON, found {len(encoded)}")
    return fields


def _rules(topics: object, patterns: object) -> dict[str, list[str]]:
    """The server reads each key as a pattern. Without a star or `{sub}`, a pattern matches only itself."""
    rules: dict[str, list[str]] = {}
    if topics is not None:
        _add_rules(rules, "topics", topics, _check_exact_name)
    if patterns is not None:
        _add_rules(rules, "patterns", patterns, _check_pattern)
    if len(rules) > _MAX_TOPICS:
        raise ValueError(f"topics: expected at most {_MAX_TOPICS} topics and patterns, found {len(rules)}")
    return rules


def _add_rules(rules: dict[str, list[str]], name: str, granted: object, check: Callable[[str], None]) -> None:
    for key, value in _mapping(name, granted).items():
        topic = text(name, key)
        _check_name(name, topic)
        check(topic)
        permissions = texts("permissions", value)
        for permission in permissions:
            if permission not in _PERMISSIONS:
                raise ValueError(f"{name}: expected the permission join, watch, presence or send, found {permission!r}")
        rules[topic] = list(dict.fromkeys(rules[topic] + permissions)) if topic in rules else permissions


def _check_name(argument: str, name: str) -> None:
    if not name:
        raise ValueError(f"{argument}: expected at least one character, found an empty string")
    if SURROGATE.search(name):
        raise ValueError(f"{argument}: expected valid Unicode, found a lone surrogate")


def _check_exact_name(topic: str) -> None:
    if "*" in topic or "{sub}" in topic:
        raise ValueError(f"topics: expected an exact name, found {topic!r}; pass a pattern in `patterns` instead")


def _check_pattern(pattern: str) -> None:
    if "*" in pattern[:-1]:
        raise ValueError(f"patterns: expected a star only at the end, as in doc:*, found {pattern!r}")
    if pattern == "{sub}" or any("{sub}" in segment and segment != "{sub}" for segment in pattern.split(":")):
        raise ValueError(f"patterns: expected {{sub}} as its own segment, as in inbox:{{sub}}, found {pattern!r}")


def _timestamp(issued_at: float | datetime | None) -> float:
    now = time.time()
    if issued_at is None:
        return now
    if not isinstance(issued_at, datetime):
        return seconds("issued_at", issued_at, now + _MAX_SECONDS_AHEAD)
    timestamp = issued_at.timestamp()
    # As local time, the result of `utcnow()` is off by hours, so the token would be expired or not yet valid.
    if issued_at.utcoffset() is None and abs(issued_at.replace(tzinfo=UTC).timestamp() - now) < abs(timestamp - now):
        raise ValueError("issued_at: expected a time zone, found a naive datetime in UTC; use datetime.now(UTC)")
    return seconds("issued_at", timestamp, now + _MAX_SECONDS_AHEAD)
