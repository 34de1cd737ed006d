"""The messages of the Phoenix channel protocol, version 2 (docs/protocol.md). This file does no IO."""

import itertools
import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from .._json import to_json

SOCKET_TOPIC = "phoenix"
"""The topic of messages about the connection itself."""

# The first byte of a binary frame.
_PUSH = 0
_REPLY = 1
_BROADCAST = 2

_BINARY_FIELDS = {
    _PUSH: ("join_ref", "topic", "event"),
    _REPLY: ("join_ref", "ref", "topic", "status"),
    _BROADCAST: ("topic", "event"),
}

_MAX_BINARY_FIELD_BYTES = 255

TOO_MANY_CHANNELS = "too many channels joined"

# The reasons that say nothing about a token. After `revoked`, the server also closes the channel, which counts as a new
# revocation.
_TEMPORARY_REASONS = {
    TOO_MANY_CHANNELS,
    "busy",
    "closed",
    "internal error",
    "join crashed",
    "join timeout",
    "no answer",
    "not ready",
    "not saved",
    "rate_limited",
    "reauth crashed",
    "reauth timeout",
    "revoked",
    "room busy",
    "room crashed",
    "room unavailable",
    "token_expired",
    "too many presences",
    "too many rooms",
    "unavailable",
}

_refs = itertools.count(1)


def new_ref() -> str:
    return str(next(_refs))


def field(payload: object, name: str) -> Any:
    """Returns a field of a payload, or None. A payload can be any JSON, or bytes."""
    return payload.get(name) if isinstance(payload, dict) else None


class Incoming(NamedTuple):
    """A message from the server."""

    join_ref: str | None
    ref: str | None
    topic: str
    event: str
    payload: Any

    @property
    def is_ok(self) -> bool:
        """Whether this reply reports a success."""
        return bool(field(self.payload, "status") == "ok")

    @property
    def response(self) -> Any:
        """The content of this reply."""
        return field(self.payload, "response")

    @property
    def reason(self) -> str:
        """Why this reply refuses its request. If the server gives no reason, this is the status."""
        reason = field(self.response, "reason")
        return reason if isinstance(reason, str) else str(field(self.payload, "status"))

    @property
    def retry_after(self) -> float | None:
        """The seconds for which this reply asks the client to wait."""
        millis = field(self.response, "retry_after_ms")
        return millis / 1000 if isinstance(millis, int) and 0 <= millis < 2**64 else None

    @property
    def is_temporary(self) -> bool:
        """Whether the join or renewal that this reply refuses may succeed later with the same token."""
        return self.retry_after is not None or self.reason in _TEMPORARY_REASONS


def decode(frame: str | bytes) -> Incoming:
    """Parses a frame from the server. Raises ValueError if it is malformed."""
    if isinstance(frame, bytes):
        return _decode_binary(frame)
    try:
        items = json.loads(frame)
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None
    match items:
        case [str() | None as join_ref, str() | None as ref, str(topic), str(event), payload, *_]:
            return Incoming(join_ref, ref, topic, event, payload)
    raise ValueError("expected [join_ref, ref, topic, event, payload]")


def _decode_binary(frame: bytes) -> Incoming:
    if not frame or frame[0] not in _BINARY_FIELDS:
        raise ValueError("expected a binary frame that begins with 0, 1 or 2")
    names = _BINARY_FIELDS[frame[0]]
    start = 1 + len(names)
    lengths = frame[1:start]
    if len(frame) < start + sum(lengths):
        raise ValueError("the binary frame ends within its header")
    fields = {}
    for name, length in zip(names, lengths, strict=True):
        fields[name] = frame[start : start + length].decode()
        start += length

    join_ref = fields.get("join_ref") or None
    if frame[0] == _REPLY:
        reply = {"status": fields["status"], "response": frame[start:]}
        return Incoming(join_ref, fields["ref"] or None, fields["topic"], "phx_reply", reply)
    return Incoming(join_ref, None, fields["topic"], fields["event"], frame[start:])


class Outgoing:
    """A message without its refs. It is serialized at once, so a bad payload fails in the caller's code."""

    def __init__(self, topic: str, event: str, payload: object) -> None:
        for name, value in (("topic", topic), ("event", event)):
            if not isinstance(value, str):
                raise TypeError(f"expected a string as the {name}, got {type(value).__name__}")
        self.topic = topic
        self.event = event
        self._is_binary = isinstance(payload, bytes | bytearray | memoryview)
        if isinstance(payload, bytes | bytearray | memoryview):
            longest = max(len(topic.encode()), len(event.encode()))
            if longest > _MAX_BINARY_FIELD_BYTES:
                raise ValueError(f"expected a topic and an event of up to 255 bytes for binary data, got {longest}")
            self._body = bytes(payload)
        else:
            self._body = to_json([topic, event, dict(payload) if isinstance(payload, Mapping) else payload])

    @property
    def size_bytes(self) -> int:
        return len(self._body)

    def encode(self, join_ref: str | None, ref: str | None) -> str | bytes:
        if self._is_binary:
            fields = [text.encode() for text in (join_ref or "", ref or "", self.topic, self.event)]
            return b"".join([bytes([_PUSH, *map(len, fields)]), *fields, self._body])
        return (to_json([join_ref, ref])[:-1] + b"," + self._body[1:]).decode()
