"""What each method of `Api` and `AsyncApi` does. This file does no IO, except for logging.

An operation is a generator that checks its arguments, yields each request, gets the body of its response, and returns
the method's result.
"""

import logging
import os
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass
from typing import Any, Literal, TypeAlias, TypeVar
from urllib.parse import quote, urlencode

from wingbeat import _names as names
from wingbeat._arguments import SURROGATE, identifier, is_list, texts, user_id, user_ids, wrong_type
from wingbeat._error import WingbeatError
from wingbeat._json import TOO_DEEP, Encoder, to_json, why_unreadable
from wingbeat._lifecycle import UNKNOWN_ID, State, Ticket, new_id, parse_states, parse_target, stop_reason

logger = logging.getLogger("wingbeat")

_MESSAGE_FIELDS = {"topic", "event", "payload"}

# Each lane has its own limit on concurrent calls, so a backlog in one holds up no call of another.
Lane: TypeAlias = Literal["removals", "tickets", "others"]


@dataclass(slots=True)
class Request:
    """A POST if it has a body, and otherwise a GET."""

    route: str
    query: str = ""
    body: bytes | None = None
    idempotency_key: str | None = None
    # A call stays in the lane of its first request.
    lane: Lane = "others"

    @property
    def method(self) -> str:
        return "GET" if self.body is None else "POST"

    @property
    def headers(self) -> dict[str, str]:
        headers = {}
        if self.body is not None:
            headers["Content-Type"] = "application/json"
        if self.idempotency_key:
            headers["Idempotency-Key"] = self.idempotency_key
        return headers

    @property
    def is_command(self) -> bool:
        """Whether it can change anything."""
        return self.body is not None and self.route != "answers"

    @property
    def is_removal(self) -> bool:
        return self.lane == "removals"


Result = TypeVar("Result")
Body: TypeAlias = dict[str, Any]
Operation: TypeAlias = Generator[Request, Body, Result]


def broadcast(topics: object, event: object, payload: object, encoder: Encoder) -> Operation[None]:
    body: Body
    if isinstance(topics, str):
        body = {"topic": names.topic("topic", topics)}
    else:
        body = {"topics": _checked("topics", texts("topics", topics), names.topic)}
    body["event"] = names.event("event", event)
    if payload is not None:
        body["payload"] = _payload("payload", payload, encoder)
    encoded = _encode("payload", body, encoder, outer_levels=1)
    if body.get("topics") != []:
        yield _publication("broadcast", encoded)


def batch(messages: Any, encoder: Encoder) -> Operation[None]:
    if not is_list(messages):
        raise wrong_type("messages", "a list of messages", messages)
    listed = [_message(message, index, encoder) for index, message in enumerate(messages)]
    names.check_count("messages", len(listed), "messages")
    if listed:
        yield _publication("batch", _encode("messages", {"messages": listed}, encoder, outer_levels=3))


def revoke(users: object) -> Operation[None]:
    if ids := _checked("ids", user_ids(users), names.name):
        yield from _revocation({"ids": ids})


def revoke_session(user: object, session: object) -> Operation[None]:
    session_id = names.name("session", identifier("session", session))
    yield from _revocation({"id": _id(user), "session": session_id})


def revoke_topics(users: object, topics: object) -> Operation[None]:
    ids = [names.name(f"ids[{index}]", user) for index, user in enumerate(user_ids(users))]
    listed = [names.single_topic(f"topics[{index}]", topic) for index, topic in enumerate(texts("topics", topics))]
    body = {"ids": list(dict.fromkeys(ids)), "topics": list(dict.fromkeys(listed))}
    pairs = len(body["ids"]) * len(body["topics"])
    names.check_count("topics", pairs, "pairs of id and topic")
    if pairs:
        yield from _revocation(body)


def disconnect(user: object) -> Operation[None]:
    yield Request("disconnect", body=to_json({"id": _id(user)}), lane="removals")


def kick(user: object, topic: object) -> Operation[None]:
    yield Request("kick", body=to_json({"id": _id(user), "topic": names.name("topic", topic)}), lane="removals")


def presence(topic: object) -> Operation[Body]:
    pages = yield from _pages("presence", {"topic": names.name("topic", topic)}, "presences", dict)
    return {user: entry for page in pages for user, entry in page.items()}


def online() -> Operation[set[str]]:
    pages = yield from _pages("online", {}, "users", list)
    return {user for page in pages for user in page}


def topic_info(topic: object) -> Operation[Body]:
    return (yield _get("topic", {"topic": names.topic("topic", topic)}))


def user_info(user: object) -> Operation[Body]:
    return (yield _get("user", {"id": _id(user)}))


def begin_answer(topic: object, continues: object) -> Operation[Ticket]:
    name = names.topic("topic", topic)
    if not isinstance(continues, bool):
        raise wrong_type("continues", "True or False", continues)
    [state] = yield from answer_states([name], "tickets")
    current = state.answer if state else ""
    ticket = Ticket(topic=name, answer=new_id(above=current))
    if continues:
        ticket["continues"] = current or UNKNOWN_ID
    yield from broadcast(name, "piece", {field: value for field, value in ticket.items() if field != "topic"}, None)
    return ticket


def find_answer(topic: object) -> Operation[Ticket | None]:
    name = names.topic("topic", topic)
    [state] = yield from answer_states([name], "tickets")
    return Ticket(topic=name, answer=state.answer) if state and state.answer and not state.end else None


def stop_answer(ticket: object, reason: object) -> Operation[None]:
    target = parse_target(ticket)
    checked_reason = stop_reason(reason)
    answer = target.answer
    if answer is None:
        [state] = yield from answer_states([target.topic])
        # A failed answer is stopped too, because its job may still run or be retried.
        if state and state.end not in ("ok", "stopped"):
            answer = state.answer
    if answer:
        stop = {"answer": answer, "end": "stopped", "reason": checked_reason}
        yield from broadcast(target.topic, "piece", stop, None)


def answer_states(topics: list[str], lane: Lane = "others") -> Operation[list[State | None]]:
    response = yield Request("answers", body=to_json({"topics": topics}), lane=lane)
    return parse_states(response, len(topics))


def pieces(body: bytes) -> Operation[None]:
    """Sends a batch of pieces. They need no idempotency key, because pages drop repeats."""
    yield Request("batch", body=body)


def _revocation(body: Body) -> Operation[None]:
    response = yield Request("revoke", body=to_json(body), lane="removals")
    # This raises no error, because the revocation is in effect and a retry would not store it.
    if response.get("stored") is False:
        logger.error("/api/revoke: %s", response.get("message", "the revocation was not stored"))


def _id(user: object) -> str:
    return names.name("id", user_id(user))


def _checked(field: str, items: list[str], check: Callable[[str, object], str]) -> list[str]:
    names.check_count(field, len(items), field)
    return [check(f"{field}[{index}]", item) for index, item in enumerate(items)]


def _message(message: object, index: int, encoder: Encoder) -> Body:
    field = f"messages[{index}]"
    if not isinstance(message, (dict, Mapping)):
        raise wrong_type(field, "a mapping with topic, event and payload", message)
    if not _MESSAGE_FIELDS.issuperset(message):
        unknown = next(key for key in message if key not in _MESSAGE_FIELDS)
        raise names.invalid(f"{field}.{unknown}", "unknown field, expected only topic, event, payload")
    checked: Body = {
        "topic": names.topic(field + ".topic", message.get("topic")),
        "event": names.event(field + ".event", message.get("event")),
    }
    if (payload := message.get("payload")) is not None:
        checked["payload"] = _payload(field + ".payload", payload, encoder)
    return checked


def _payload(field: str, payload: object, encoder: Encoder) -> object:
    if type(payload) is dict:
        return payload
    if isinstance(payload, Mapping):
        return dict(payload)
    # The encoder may know how to write another type as an object. The server reads an empty list as an empty object.
    encoded = _encode(field, payload, encoder, outer_levels=0)
    if not encoded.startswith((b"{", b"[]", b"null")):
        raise names.invalid(field, f"expected an object, found {type(payload).__name__}")
    return payload


def _encode(field: str, value: object, encoder: Encoder, *, outer_levels: int) -> bytes:
    try:
        encoded = to_json(value, encoder)
    except RecursionError:
        raise names.invalid(field, TOO_DEEP) from None
    if why := why_unreadable(encoded, outer_levels):
        raise names.invalid(field, why)
    return encoded


def _publication(route: str, body: bytes) -> Request:
    # Tests often give `uuid4` or `random` a fixed value, and the server would then drop messages as repeats.
    return Request(route, body=body, idempotency_key=os.urandom(16).hex())


def _get(route: str, query: dict[str, str]) -> Request:
    # In JSON, the server reads a lone surrogate as U+FFFD. A URL has no escape for it.
    valid = {name: SURROGATE.sub("\ufffd", value) for name, value in query.items()}
    return Request(route, f"?{urlencode(valid, quote_via=quote)}" if query else "")


def _pages(route: str, query: dict[str, str], field: str, kind: type) -> Operation[list[Any]]:
    pages = []
    while True:
        page = yield _get(route, query)
        if not isinstance(page.get(field), kind):
            raise WingbeatError(f"/api/{route}: expected a page with `{field}`, found other JSON", status=200)
        pages.append(page[field])
        if page.get("next") is None:
            return pages
        query = {**query, "after": str(page["next"])}
