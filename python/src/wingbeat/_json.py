"""Writes JSON, and finds what not every client could read. This file does no IO."""

import json
import math
import re
from typing import TypeAlias
from uuid import UUID

Encoder: TypeAlias = type[json.JSONEncoder] | None

MAX_DEPTH = 100
TOO_DEEP = f"expected at most {MAX_DEPTH} levels of nesting, found more"

# The largest 64-bit float has this many digits.
_LONG_NUMBER = b"0" * 309
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_BRACES_AS_BRACKETS = bytes.maketrans(b"{}", b"[]")
_NO_STRUCTURE = bytes(byte for byte in range(256) if byte not in b'"[]{}')
_STRING = re.compile(rb'"[^"]*"')


class _UuidEncoder(json.JSONEncoder):
    def default(self, o: object) -> object:
        return str(o) if isinstance(o, UUID) else super().default(o)


def _create(encoder: type[json.JSONEncoder]) -> json.JSONEncoder:
    return encoder(allow_nan=False, ensure_ascii=False, separators=(",", ":"))


_DEFAULT_ENCODER = _create(_UuidEncoder)


def to_json(value: object, encoder: Encoder = None) -> bytes:
    """Raises ValueError for NaN and infinity, which JSON does not have."""
    encoded = (_create(encoder) if encoder else _DEFAULT_ENCODER).encode(value)
    # UTF-8 has no lone surrogates. Python's escape for them is also that of JSON.
    return encoded.encode(errors="backslashreplace")


def why_unreadable(encoded: bytes, outer_levels: int) -> str | None:
    """Returns the limit that a value exceeds, if any. The value is `outer_levels` deep within `encoded`."""
    if len(encoded) <= 2 * MAX_DEPTH:
        return None
    if _is_deeper(encoded, MAX_DEPTH + outer_levels):
        return TOO_DEEP
    if _LONG_NUMBER in encoded.translate(_DIGITS_AS_ZEROS):
        integers: list[str] = []
        json.loads(encoded, parse_int=integers.append)
        if any(math.isinf(float(integer)) for integer in integers):
            return "expected numbers that fit a 64-bit float, found a larger one"
    return None


def _is_deeper(encoded: bytes, levels: int) -> bool:
    """Works on the text, because walking the values would take longer than encoding them."""
    if b"\\" in encoded:
        encoded = encoded.replace(b"\\\\", b"").replace(b'\\"', b"")
    structure = encoded.translate(_BRACES_AS_BRACKETS, _NO_STRUCTURE)
    brackets = _STRING.sub(b"", structure.replace(b'""', b""))
    for _ in range(levels):
        if not brackets:
            break
        # Each round removes the innermost level.
        brackets = brackets.replace(b"[]", b"")
    return bool(brackets)
