"""The splitting into pieces, without a server."""

import random

import pytest

from wingbeat import WingbeatError
from wingbeat._answer import MAX_BUFFER_BYTES, MAX_PIECE_BYTES, Answer

CHARACTERS = 'a \0"\\\né€\u2028\ufeff😀'


def started():
    answer = Answer()
    answer.start("a" * 20, "b" * 20, None)
    return answer


def take(answer, now=0):
    piece = answer.take_piece(now)
    return piece and {field: value for field, value in piece.items() if field not in ("answer", "attempt")}


def take_rest(answer):
    answer.finish({"end": "ok", "reason": None})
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
        answer = started()
        pieces = []
        for chunk in [chunk for text in texts for chunk in random_chunks(dice, text)]:
            answer.write(chunk, 0)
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
    answer = started()
    for chunk in chunks:
        answer.write(chunk, 0)
    assert take_rest(answer) == [{"n": 0, "text": text, "end": "ok"}]


def test_an_empty_piece_comes_first_and_after_ten_silent_seconds():
    answer = started()
    assert take(answer, 0) == {"n": 0, "text": ""}
    assert take(answer, 9.9) is None
    assert take(answer, 10) == {"n": 1, "text": ""}
    answer.write("a", 15)
    assert take(answer, 15) == {"n": 2, "text": "a"}
    assert take(answer, 24.9) is None


def test_text_after_a_pause_is_urgent_for_two_pieces_and_steady_text_only_if_it_fills_a_piece():
    def is_urgent_at(milliseconds, text="a"):
        answer.write(text, milliseconds / 1000)
        is_urgent = answer.is_urgent
        take(answer)
        return is_urgent

    answer = started()
    times = [0, 10, 20, 30, 129, 230, 231, 232, 233]
    assert [time for time in times if is_urgent_at(time)] == [0, 10, 230, 231]
    assert is_urgent_at(234, "a" * MAX_PIECE_BYTES)


def test_a_full_buffer_leaves_a_hole_during_an_outage():
    answer = started()
    take(answer)
    answer.write(bytes(MAX_BUFFER_BYTES), 0)
    answer.limit_buffer()
    assert answer.error is None
    answer.write("a", 0)
    answer.limit_buffer()
    answer.write("b", 0)
    assert take_rest(answer) == [{"n": 2, "text": "", "end": "ok"}]
    assert answer.error.code == "too_large"


def test_after_a_rejection_only_empty_pieces_are_sent():
    answer = started()
    take(answer)
    answer.handle_rejected(WingbeatError("rejected"))
    answer.write("a", 0)
    assert take(answer, 1) is None
    assert take(answer, 10) == {"n": 1, "text": ""}
