"""Checks the arguments of callers, and converts them to JSON. This file does no IO."""

import json
from collections.abc import Iterable, Mapping
from typing import Any, TypeAlias
from uuid import UUID

User: TypeAlias = str | int | UUID
Users: TypeAlias = User | Iterable[User]
Topics: TypeAlias = str | Iterable[str]


def wrong_type(name: str, expected: str, found: object) -> TypeError:
    """Names only the type of a value, because the value may be confidential."""
    return TypeError(f"{name}: expected {expected}, found {'None' if found is None else type(found).__name__}")


def text(name: str, value: object) -> str:
    if not isinstance(value, str):
        raise wrong_type(name, "a string", value)
    return value


def texts(name: str, values: object) -> list[str]:
    return [text(name, value) for value in _one_or_many(values)]


def user_id(user: object) -> str:
    """Refuses other types, because `str(user)` of None or of a model would be the id of nobody."""
    if isinstance(user, bool) or not isinstance(user, str | int | UUID):
        raise wrong_type("user", "an id that is a string, an integer or a UUID", user)
    if user == "":
        raise ValueError("user: expected an id, found an empty string")
    return user if isinstance(user, str) else str(user)


def user_ids(users: object) -> list[str]:
    return [user_id(user) for user in _one_or_many(users)]


def is_list(value: object) -> bool:
    """Whether a value stands for its items. Strings and mappings can be iterated, but are single values."""
    # Django's lazy strings are no instances of `str`, but have its methods, as bytes do.
    is_single = hasattr(value, "startswith") or isinstance(value, memoryview | Mapping)
    return isinstance(value, Iterable) and not is_single


def _one_or_many(values: Any) -> Iterable[object]:
    return values if is_list(values) else [values]


def seconds(name: str, value: object, most: float) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise wrong_type(name, "a number of seconds", value)
    if not 0 < value <= most:
        raise ValueError(f"{name}: expected more than 0 and at most {most:.0f} seconds, found {value}")
    return value


def single_secret(name: str, value: object) -> str:
    secret = text(name, value)
    if "," in secret:
        raise ValueError(f"{name}: expected one {name}, found a comma; only the server takes OLD,NEW, so pass NEW")
    return secret


class _Encoder(json.JSONEncoder):
    def default(self, o: object) -> object:
        return str(o) if isinstance(o, UUID) else super().default(o)


def to_json(value: object, encoder: type[json.JSONEncoder] | None = None) -> bytes:
    """Raises ValueError for NaN and infinity, which JSON does not have."""
    encoded = json.dumps(value, cls=encoder or _Encoder, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    # UTF-8 has no lone surrogates. Python's escape for them is also that of JSON.
    return encoded.encode(errors="backslashreplace")
