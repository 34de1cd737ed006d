"""The tickets, IDs, states and endings of answers."""

import contextlib
import os
import re
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, NotRequired, TypeAlias, TypedDict

from wingbeat import _names as names
from wingbeat._arguments import SURROGATE, text, wrong_type
from wingbeat._error import AnswerFailed, WingbeatError

MAX_REASON_BYTES = 256
ID = re.compile("[0-9a-f]{20}")
_OPTIONAL_ID = re.compile(f"{ID.pattern}|")
# Stands for an earlier answer that the server has forgotten.
UNKNOWN_ID = "0" * 20

End: TypeAlias = Literal["ok", "stopped", "failed"]


class Ticket(TypedDict):
    """Identifies one answer. It's plain JSON, so you can return it to the page and pass it through a job queue."""

    topic: str
    answer: str
    continues: NotRequired[str]


class Ending(TypedDict):
    """How an answer ended. Only `ok` means that its text is complete."""

    end: End
    reason: str | None


class State(NamedTuple):
    """The highest answer of a topic, and its highest attempt. A missing ID is empty."""

    answer: str
    attempt: str = ""
    end: End | None = None
    reason: str | None = None


@dataclass(frozen=True)
class Target:
    """A checked ticket, or a topic without an answer."""

    topic: str
    answer: str | None = None
    continues: str | None = None


def parse_target(value: object) -> Target:
    if isinstance(value, str):
        return Target(names.topic("topic", value))
    if not isinstance(value, Mapping):
        raise wrong_type("ticket", "a ticket from begin_answer, or a topic as a string", value)
    topic = names.topic("ticket.topic", value.get("topic"))
    answer = _id("ticket.answer", value.get("answer"))
    if value.get("continues") is None:
        return Target(topic, answer)
    return Target(topic, answer, _id("ticket.continues", value["continues"]))


def parse_states(response: Mapping[str, Any], count: int) -> list[State | None]:
    answers = response.get("answers")
    if isinstance(answers, list) and len(answers) == count:
        with contextlib.suppress(KeyError, TypeError, ValueError):
            return [None if it is None else _state(it) for it in answers]
    raise WingbeatError("/api/answers: expected a state for each topic, found other JSON", status=200)


def new_id(above: str) -> str:
    """Returns the time in milliseconds and a random number. The ID exceeds `above` even if this clock is behind."""
    milliseconds = max(time.time_ns() // 1_000_000, int(above[:12] or "0", 16) + 1)
    return f"{milliseconds:012x}{os.urandom(4).hex()}"


def stop_reason(value: object) -> str:
    reason = SURROGATE.sub("\ufffd", text("reason", value))
    if (size := len(reason.encode())) > MAX_REASON_BYTES:
        raise names.invalid("reason", f"expected at most {MAX_REASON_BYTES} bytes, found {size}")
    return reason


def failure_reason(error: BaseException) -> str:
    """Pages learn nothing about an error that was not meant for them, because its text may be confidential."""
    # A `TaskGroup` wraps the errors of its tasks.
    while isinstance(error, BaseExceptionGroup) and (failures := error.subgroup(AnswerFailed)):
        error = failures.exceptions[0]
    if isinstance(error, AnswerFailed):
        # The server would not take a longer reason for the end of an answer.
        return SURROGATE.sub("\ufffd", error.reason).encode()[:MAX_REASON_BYTES].decode(errors="ignore")
    return "error" if isinstance(error, Exception) else "cancelled"


def _id(field: str, value: object) -> str:
    characters = text(field, value)
    if not ID.fullmatch(characters):
        raise names.invalid(field, "expected an ID from begin_answer, found other text")
    return characters


def _state(fields: Any) -> State:
    """A busy process calls this 10,000 times per second."""
    answer = fields["answer"]
    attempt = fields["attempt"]
    if not (_OPTIONAL_ID.fullmatch(answer) and _OPTIONAL_ID.fullmatch(attempt)):
        raise ValueError
    return State(answer, attempt, fields.get("end"), fields.get("reason"))
