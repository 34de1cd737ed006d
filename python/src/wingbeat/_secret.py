"""Reads secrets and API keys, and keeps them from error trackers, which record the variables of each frame."""

import functools
import re
import traceback
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from wingbeat._arguments import SURROGATE, text

_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")


class Hidden(str):
    """A string whose `repr` does not show it."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<hidden>"


def hides_arguments(function: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
    """Erases the variables of a failed call from its traceback. All go, because a caller may swap two arguments."""

    @functools.wraps(function)
    def call(*arguments: _Parameters.args, **keywords: _Parameters.kwargs) -> _Result:
        try:
            return function(*arguments, **keywords)
        except BaseException as error:
            del arguments, keywords
            traceback.clear_frames(error.__traceback__)
            raise

    return call


def secret_text(name: str, value: object) -> str:
    """Removes a file's byte order mark, line ending and blank lines, as the server does for its `_FILE` variables."""
    lines = [line for line in re.split("[\r\n]", text(name, value).removeprefix("\ufeff")) if line.strip()]
    if len(lines) > 1:
        raise ValueError(f"{name}: expected one line, found a line break")
    secret = lines[0] if lines else ""
    if secret != secret.strip():
        raise ValueError(f"{name}: expected only the {name}, found a space at its start or end")
    if "," in secret:
        raise ValueError(f"{name}: expected one {name}, found a comma; only the server takes OLD,NEW, so pass NEW")
    # The repr of a UnicodeEncodeError would show the secret.
    if SURROGATE.search(secret):
        raise ValueError(f"{name}: expected text, found bytes that are not UTF-8")
    return secret
