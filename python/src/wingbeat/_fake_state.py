"""The server's rule for the state of an answer, for the fakes. This file does no IO.

The cases in conformance/packages/sdk/answer-states.json keep both in sync. A fake has no clock, so no answer is ever lost.
"""

from collections.abc import Callable, Iterable
from typing import Any

from wingbeat._lifecycle import ID, MAX_REASON_BYTES, State


def _is_id(value: object) -> bool:
    return isinstance(value, str) and bool(ID.fullmatch(value))


_FIELDS: dict[str, Callable[[Any], bool]] = {
    "answer": _is_id,
    "attempt": _is_id,
    "continues": _is_id,
    "n": lambda value: type(value) is int and 0 <= value < 2**53,
    "text": lambda value: isinstance(value, str),
    "end": lambda value: value in ("ok", "stopped", "failed"),
    "reason": lambda value: isinstance(value, str) and len(value.encode(errors="replace")) <= MAX_REASON_BYTES,
}


def pieces_among(payloads: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the payloads with the exact shape of a piece, without their fields that are null."""
    known = (payload for payload in payloads if payload.keys() <= _FIELDS.keys())
    present = ({name: value for name, value in payload.items() if value is not None} for payload in known)
    return [fields for fields in present if _is_piece(fields)]


def state_after(pieces: Iterable[dict[str, Any]]) -> State | None:
    state = None
    for piece in pieces:
        answer = piece.get("answer", "")
        if state is None or answer > state.answer:
            state = State(answer)
        if answer == state.answer:
            state = _apply(state, piece)
    return state


def _is_piece(fields: dict[str, Any]) -> bool:
    if not all(_FIELDS[name](value) for name, value in fields.items()):
        return False
    if "n" in fields:
        return "text" in fields and ("end" in fields or "reason" not in fields)
    if fields.get("end") == "stopped":
        return fields.keys() <= {"answer", "end", "reason"}
    return fields.keys() - {"continues"} == {"answer"}


def _apply(state: State, piece: dict[str, Any]) -> State:
    if state.end == "ok":
        return state
    if "end" in piece and "n" not in piece:
        return state if state.end == "stopped" else state._replace(end="stopped", reason=piece.get("reason"))
    attempt = piece.get("attempt", "")
    if attempt < state.attempt:
        return state
    if attempt > state.attempt:
        state = state._replace(attempt=attempt) if state.end == "stopped" else State(state.answer, attempt)
    return state if state.end else state._replace(end=piece.get("end"), reason=piece.get("reason"))
