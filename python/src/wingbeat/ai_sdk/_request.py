"""Checks the bodies that a page sends, and keeps only the fields that the rules may use. This file does no IO."""

import json
import re
from typing import Any

from wingbeat._json import MAX_DEPTH, to_json, why_unreadable
from wingbeat._lifecycle import ID
from wingbeat.ai_sdk._message import Message, Part, well_formed

_MESSAGE_ID = re.compile("[!-~]{1,128}")
_ABSOLUTE_URL = re.compile(r"(?!https?:/*\Z)[a-z][a-z0-9+.-]*:", re.IGNORECASE)


class BadRequest(Exception):
    """Its message is the body of a 400. It never repeats the page's text."""

    def __init__(self, expected: str) -> None:
        super().__init__(f"wingbeat: expected {expected}")


def parse_ask(body: object) -> tuple[str | None, Message]:
    """Returns `seen` and the last message of a POST. The database has the other messages."""
    fields = _object(body)
    seen = fields.get("seen", "")
    _expect(
        seen is None or _is_id(seen), "`seen` as an answer's ID or null; useLiveChat adds it to the request's `body`"
    )
    message = fields.get("message")
    if message is None and isinstance(messages := fields.get("messages"), list) and messages:
        message = messages[-1]
    if not isinstance(message, dict):
        raise BadRequest("a message in `message`, or at the end of `messages`")
    return seen, _message(_storable(message))


def parse_stop(body: object) -> str:
    """Returns the answer that a DELETE names."""
    answer: str = _object(body).get("answer", "")
    _expect(_is_id(answer), "`answer` as an answer's ID")
    return answer


def _object(body: object) -> dict[str, Any]:
    try:
        value = json.loads(body) if isinstance(body, bytes | bytearray) else body
    except (ValueError, RecursionError):
        value = None
    if not isinstance(value, dict):
        raise BadRequest("a JSON object as the body")
    return value


def _storable(message: Message) -> Message:
    """Python's parser takes values that would make each later load of the chat fail, such as NaN."""
    try:
        if why_unreadable(to_json(message), 0) is None:
            return well_formed(message)
    except (ValueError, RecursionError):
        pass
    raise BadRequest(f"a message with finite numbers, and at most {MAX_DEPTH} levels of nesting")


def _message(message: Message) -> Message:
    match message.get("id"):
        case str(message_id) if _MESSAGE_ID.fullmatch(message_id):
            pass
        case _:
            raise BadRequest("the message's `id` as 1 to 128 visible ASCII characters")
    role = message.get("role")
    _expect(role in ("user", "assistant"), 'the message\'s `role` as "user" or "assistant"')
    parts = message.get("parts")
    if not isinstance(parts, list) or not all(isinstance(it, dict) and _is_text(it.get("type")) for it in parts):
        raise BadRequest("the message's `parts` as a list of objects with a `type`")
    if role == "assistant":
        replies = [_reply(part) for part in parts if _is_text(part.get("toolCallId"))]
        return {"id": message_id, "role": role, "parts": replies}

    parts = [_question_part(part) for part in parts]
    _expect(any(part["type"] != "text" or part["text"].strip() for part in parts), "a question that isn't empty")
    return {"id": message_id, "role": role, "parts": parts, **_present(message, "metadata")}


def _question_part(part: Part) -> Part:
    """Drops `providerMetadata`, through which a page could set the provider's options."""
    kind = part["type"]
    if kind == "text":
        _expect(_is_text(part.get("text")), "a text part's `text` as a string")
        return _present(part, "type", "text")
    if kind == "file":
        _expect(_is_text(part.get("mediaType")), "a file part's `mediaType` as a string")
        # With any other URL, the provider would reject all later questions of the chat.
        _expect(
            _is_text(part.get("url")) and _ABSOLUTE_URL.match(part["url"]), "a file part's `url` as an absolute URL"
        )
        _expect(isinstance(part.get("filename"), str | None), "a file part's `filename` as a string")
        return _present(part, "type", "mediaType", "url", "filename")
    _expect(kind.startswith("data-"), "only text, file and data parts in a question")
    _expect(isinstance(part.get("id"), str | None), "a data part's `id` as a string")
    return {**_present(part, "type", "id"), "data": part.get("data")}


def _reply(part: Part) -> Part:
    """Checks the fields of a decision or of a tool's result."""
    if part.get("state") == "approval-responded":
        match part.get("approval"):
            case {"id": str(), "approved": bool(), **others}:
                _expect(isinstance(others.get("reason"), str | None), "a decision's `reason` as a string")
            case _:
                raise BadRequest("a decision's `approval` with a string `id` and a boolean `approved`")
    if part.get("state") == "output-error":
        _expect(_is_text(part.get("errorText")), "a failed tool's `errorText` as a string")
    return part


def _present(fields: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: fields[name] for name in names if fields.get(name) is not None}


def _is_text(value: object) -> bool:
    return isinstance(value, str)


def _is_id(value: object) -> bool:
    return isinstance(value, str) and bool(ID.fullmatch(value))


def _expect(condition: object, what: str) -> None:
    if not condition:
        raise BadRequest(what)
