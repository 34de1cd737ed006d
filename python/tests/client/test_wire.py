"""Properties of the parser, on seeded random messages."""

import json
import random
from types import MappingProxyType
from uuid import uuid4

import pytest

from wingbeat.client._wire import Incoming, Outgoing, decode

SEEDS = range(3)
ROUNDS = 200


def any_text(rng):
    return "".join(rng.choices('a1:é"\\,[]\n\x00🦅', k=rng.randrange(1, 12)))


def any_json(rng, depth=3):
    if depth == 0 or rng.random() < 0.4:
        return rng.choice([None, True, -1, 10**400, rng.random(), any_text(rng)])
    if rng.random() < 0.3:
        return [any_json(rng, depth - 1) for _ in range(rng.randrange(7))]
    names = rng.sample(["status", "response", "reason", "retry_after_ms", any_text(rng)], 3)
    return {name: any_json(rng, depth - 1) for name in names}


def binary_frame(kind, fields, payload):
    encoded = [field.encode() for field in fields]
    return bytes([kind, *map(len, encoded)]) + b"".join(encoded) + payload


def any_frame(rng):
    """Returns a valid frame from a server, and its meaning."""
    join_ref, ref, topic, event = (any_text(rng) for _ in range(4))
    data = rng.randbytes(rng.randrange(8))
    text = Incoming(rng.choice([None, join_ref]), rng.choice([None, ref]), topic, event, any_json(rng))
    reply = Incoming(join_ref, ref, topic, "phx_reply", {"status": event, "response": data})
    return rng.choice(
        [
            (json.dumps(text), text),
            (json.dumps([*text, "a sixth item"]), text),
            (binary_frame(0, [join_ref, topic, event], data), Incoming(join_ref, None, topic, event, data)),
            (binary_frame(0, ["", topic, event], data), Incoming(None, None, topic, event, data)),
            (binary_frame(1, [join_ref, ref, topic, event], data), reply),
            (binary_frame(2, [topic, event], data), Incoming(None, None, topic, event, data)),
        ]
    )


@pytest.mark.parametrize("seed", SEEDS)
def test_a_valid_frame_is_decoded(seed):
    rng = random.Random(seed)
    for _ in range(ROUNDS):
        frame, meaning = any_frame(rng)
        assert decode(frame) == meaning


@pytest.mark.parametrize("seed", SEEDS)
def test_an_encoded_message_has_the_documented_form(seed):
    rng = random.Random(seed)
    for _ in range(ROUNDS):
        join_ref, ref, topic, event = fields = [any_text(rng) for _ in range(4)]
        payload = any_json(rng)
        assert json.loads(Outgoing(topic, event, payload).encode(join_ref, ref)) == [*fields, payload]
        data = rng.randbytes(rng.randrange(8))
        assert Outgoing(topic, event, data).encode(join_ref, ref) == binary_frame(0, fields, data)


@pytest.mark.parametrize("seed", SEEDS)
def test_any_frame_gives_a_usable_message_or_a_value_error(seed):
    rng = random.Random(seed)
    outcomes = set()
    for _ in range(ROUNDS * 5):
        frame, _ = any_frame(rng)
        start, end = sorted(rng.randrange(len(frame) + 1) for _ in range(2))
        noise = rng.randbytes(1) if isinstance(frame, bytes) else any_text(rng)
        candidates = [frame, frame[:start], frame[:start] + noise + frame[end:], json.dumps(any_json(rng))]
        try:
            message = decode(rng.choice(candidates))
        except ValueError:
            outcomes.add("refused")
            continue
        outcomes.add("decoded")
        assert all(isinstance(text, str) for text in (message.topic, message.event, message.reason))
        assert all(isinstance(ref, str | None) for ref in (message.join_ref, message.ref))
        assert message.retry_after is None or message.retry_after >= 0
    assert outcomes == {"refused", "decoded"}


@pytest.mark.parametrize(
    "frame",
    ["[" * 100_000, '"abcde"', '[1,2,"a","b",{}]', b"", b"\x02\x01", b"\x02\x01\x01a", b"\x02\x01\x00\xff"],
    ids=lambda frame: repr(frame[:20]),
)
def test_a_malformed_frame_is_refused(frame):
    with pytest.raises(ValueError):
        decode(frame)


def test_a_payload_may_have_the_types_that_api_takes():
    user = uuid4()
    frame = Outgoing("room:1", "shout", MappingProxyType({"user": user})).encode(None, "1")
    assert json.loads(frame) == [None, "1", "room:1", "shout", {"user": str(user)}]
