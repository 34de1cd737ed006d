"""Checks the types of arguments, and converts them to plain strings, lists and numbers. This file does no IO."""

import re
from collections.abc import Iterable, Mapping
from numbers import Integral
from typing import Any, TypeAlias
from uuid import UUID

User: TypeAlias = str | int | UUID
Users: TypeAlias = User | Iterable[User]
SessionId: TypeAlias = str | int | UUID
Topics: TypeAlias = str | Iterable[str]

# Half of a UTF-16 pair, which UTF-8 cannot encode.
SURROGATE = re.compile("[\ud800-\udfff]")


def wrong_type(name: str, expected: str, found: object) -> TypeError:
    """Names only the type of a value, because the value may be confidential."""
    kind = "None" if found is None else type(found).__name__
    if hasattr(found, "casefold") and not isinstance(found, str):
        kind = f"the lazy string {kind}; convert it with str()"
    return TypeError(f"{name}: expected {expected}, found {kind}")


def text(name: str, value: object) -> str:
    """Returns the characters of a string. `str(value)` would be the name of an enum's member."""
    if type(value) is str:
        return value
    if not isinstance(value, str):
        raise wrong_type(name, "a string", value)
    # The slice unwraps a proxy that only claims to be a string, such as Django's `SimpleLazyObject`.
    return str.__str__(value[:])


def texts(name: str, values: object) -> list[str]:
    return [text(name, value) for value in _one_or_many(values)]


def identifier(name: str, value: object) -> str:
    """Rejects other types, because `str(value)` of None or of a model would be the ID of nobody."""
    if isinstance(value, str):
        return text(name, value)
    if isinstance(value, int | Integral) and not isinstance(value, bool):
        # The numerator is the plain number, even of an enum's member.
        return str(value.numerator)
    if isinstance(value, UUID):
        return str(value)
    raise wrong_type(name, "an ID that is a string, an integer or a UUID", value)


def user_id(user: object) -> str:
    return identifier("user", user)


def user_ids(users: object) -> list[str]:
    return [user_id(user) for user in _one_or_many(users)]


def is_list(value: object) -> bool:
    """Whether a value stands for its items. Strings, mappings and flags can be iterated, but are single values."""
    # Django's lazy strings are not instances of `str`, but have its methods, as bytes do.
    is_single = hasattr(value, "startswith") or isinstance(value, (int, memoryview, Mapping))
    return not is_single and isinstance(value, Iterable)


def _one_or_many(values: Any) -> Iterable[object]:
    return values if is_list(values) else [values]


def seconds(name: str, value: object, most: float) -> float:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise wrong_type(name, "a number of seconds", value)
    if not 0 < value <= most:
        raise ValueError(f"{name}: expected more than 0 and at most {most:.0f} seconds, found {value.real}")
    return float(value)
