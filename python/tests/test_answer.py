"""The splitting into pieces, without a server."""

import random

import pytest

from wingbeat import WingbeatError
from wingbeat._answer import MAX_BUFFER_BYTES, MAX_PIECE_BYTES, Answer

CHARACTERS = 'a \0"\\\né€\u2028\ufeff😀'


def take(answer, now=0):
    piece = answer.poll_piece(now)
    answer.handle_sent()
    return piece


def take_rest(answer):
    answer.finish("ok")
    pieces = [take(answer)]
    while "end" not in pieces[-1]:
        pieces.append(take(answer))
    return pieces


def random_chunks(dice, text):
    """Cuts a text anywhere, as bytes or as UTF-16 code units."""
    if dice.random() < 0.5:
        units = text.encode()
    else:
        units = text.replace("😀", "\ud83d\ude00")
    cuts = sorted(dice.randint(0, len(units)) for _ in range(dice.randint(0, 20)))
    return [units[start:end] for start, end in zip([0, *cuts], [*cuts, len(units)], strict=True)]


@pytest.mark.parametrize("seed", range(5))
def test_any_chunks_give_numbered_pieces_of_the_same_text(seed):
    dice = random.Random(seed)
    for _ in range(20):
        texts = ["".join(dice.choices(CHARACTERS, k=dice.choice([0, 1, 5, 20, 40_000]))) for _ in range(3)]
        answer = Answer()
        pieces = []
        for chunk in [chunk for text in texts for chunk in random_chunks(dice, text)]:
            answer.write(chunk)
            if dice.random() < 0.1:
                answer.poll_piece(0)  # An attempt that fails.
            if dice.random() < 0.2 and (piece := take(answer)):
                pieces.append(piece)
        pieces += take_rest(answer)

        assert "".join(piece["text"] for piece in pieces) == "".join(texts)
        assert [piece["n"] for piece in pieces] == list(range(len(pieces)))
        assert max(len(piece["text"].encode()) for piece in pieces) <= MAX_PIECE_BYTES


@pytest.mark.parametrize(
    ("chunks", "text"),
    [
        (["a\ud83d", "b"], "a\ufffdb"),
        (["\ude00a", "\ud83d"], "\ufffda\ufffd"),
        ([b"\xffa", b"\xe2\x82"], "\ufffda\ufffd"),
        ([b"\xe2", "a", b"b"], "\ufffdab"),
        (["\ud83d", b"a", "b"], "\ufffdab"),
        ([bytearray(b"\xe2"), "", memoryview(b"\x82\xac")], "€"),
    ],
)
def test_only_invalid_text_is_replaced(chunks, text):
    answer = Answer()
    for chunk in chunks:
        answer.write(chunk)
    assert take_rest(answer) == [{"n": 0, "text": text, "end": "ok"}]


def test_an_empty_piece_comes_first_and_after_ten_silent_seconds():
    answer = Answer()
    assert take(answer, 0) == {"n": 0, "text": ""}
    assert take(answer, 9.9) is None
    assert take(answer, 10) == {"n": 1, "text": ""}
    answer.write("a")
    assert take(answer, 15) == {"n": 2, "text": "a"}
    assert take(answer, 24.9) is None


def test_a_repeated_piece_stays_the_same():
    answer = Answer()
    answer.write("a")
    answer.poll_piece(0)
    answer.write("b")
    assert take_rest(answer) == [{"n": 0, "text": "a"}, {"n": 1, "text": "b", "end": "ok"}]


def test_a_full_buffer_leaves_a_hole():
    answer = Answer()
    answer.poll_piece(0)
    answer.write(bytes(MAX_BUFFER_BYTES))
    assert answer.error is None
    answer.write("a")
    answer.write("b")
    assert take_rest(answer) == [{"n": 0, "text": ""}, {"n": 2, "text": "", "end": "ok"}]
    assert answer.error.code == "too_large"


def test_after_a_refusal_only_empty_pieces_are_sent():
    answer = Answer()
    answer.poll_piece(0)
    answer.handle_refused(WingbeatError("refused"))
    answer.write("a")
    assert take(answer, 1) is None
    assert take(answer, 10) == {"n": 1, "text": ""}
