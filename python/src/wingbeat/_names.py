"""The server's rules for topics, events, IDs and lists (docs/openapi.yaml). This file does no IO.

Each check raises the error that the server would return. Limits that depend on a setting are left to the server.
"""

import re

from wingbeat._arguments import text
from wingbeat._error import WingbeatError

MAX_ITEMS = 1_000
_MAX_NAME_CHARACTERS = 1_024
_RESERVED_EVENT_PREFIXES = ("phx_", "chan_reply_")
_RESERVED_EVENTS = {
    "disconnect",
    "heartbeat",
    "presence_count",
    "presence_diff",
    "presence_state",
    "reauth",
    "wingbeat_dropped",
}
# Real topics can have a star within a name, or a UUID in braces.
_PATTERN = re.compile(r"\*\Z|\*:|\{[0-9a-fA-F-]*[^{}0-9a-fA-F-][^{}]*\}")


def invalid(field: str, why: str) -> WingbeatError:
    return WingbeatError(f"{field}: {why}; the call was never sent", code="invalid", status=400)


def check_count(field: str, count: int, items: str) -> None:
    if count > MAX_ITEMS:
        message = f"{field}: expected at most {MAX_ITEMS} {items}, found {count}; the call was never sent"
        raise WingbeatError(message, code="too_large", status=413)


def name(field: str, value: object) -> str:
    characters = text(field, value)
    if not 1 <= len(characters) <= _MAX_NAME_CHARACTERS:
        raise invalid(field, f"expected 1 to {_MAX_NAME_CHARACTERS} characters, found {len(characters)}")
    return characters


def topic(field: str, value: object) -> str:
    characters = name(field, value)
    if characters == "phoenix" or characters.startswith("phx_"):
        raise _reserved(field, characters)
    return characters


def single_topic(field: str, value: object) -> str:
    """Rejects a pattern, because a revocation would succeed and remove nobody."""
    characters = topic(field, value)
    if _PATTERN.search(characters):
        raise invalid(field, f'expected one topic, found the pattern "{characters}"')
    return characters


def event(field: str, value: object) -> str:
    characters = name(field, value)
    if characters in _RESERVED_EVENTS or characters.startswith(_RESERVED_EVENT_PREFIXES):
        raise _reserved(field, characters)
    return characters


def _reserved(field: str, characters: str) -> WingbeatError:
    return invalid(field, f'"{characters}" is reserved by the protocol')
