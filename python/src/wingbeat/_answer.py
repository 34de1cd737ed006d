"""Cuts the text of one streamed answer into numbered pieces. This file does no IO."""

import codecs
import math
from typing import NotRequired, TypeAlias, TypedDict

from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError
from wingbeat._lifecycle import End, Ending

MAX_PIECE_BYTES = 32 * 2**10
MAX_BUFFER_BYTES = 16 * 2**20
KEEP_ALIVE_SECONDS = 10
# Steady text gathers for this long. A longer time between two chunks is a pause.
INTERVAL_SECONDS = 0.1
# After a pause, this many pieces do not wait, because an SDK's own events may come just before the first word.
_QUICK_PIECES = 2
_FAR_AHEAD_BYTES = 4 * 2**20

Chunk: TypeAlias = str | bytes | bytearray | memoryview

# The first lookup of a codec imports it, and the child of a fork could not finish an import of another thread.
_Utf16Decoder = codecs.getincrementaldecoder("utf-16-le")


class Piece(TypedDict):
    answer: str
    attempt: str
    n: int
    text: str
    continues: NotRequired[str]
    end: NotRequired[End]
    reason: NotRequired[str]


class Answer:
    """The text that waits to be sent.

    Once text is lost, a number is missing, and no page can use the rest. So further text is dropped, and only the
    empty pieces and the end are still sent.
    """

    def __init__(self) -> None:
        # Why text was lost.
        self.error: WingbeatError | None = None
        self._answer_id = ""
        self._attempt_id = ""
        self._continues: str | None = None
        self._ending: Ending | None = None
        self._decoder = ChunkDecoder()
        self._buffer = bytearray()
        self._next_number = 0
        self._is_over = False
        self._keep_alive_at = -math.inf
        self._last_chunk_at = -math.inf
        self._quick_pieces = 0

    @property
    def has_started(self) -> bool:
        return bool(self._attempt_id)

    @property
    def is_urgent(self) -> bool:
        """Whether the next piece gains nothing by waiting: it follows a pause, is full, or leads to the end."""
        size = len(self._buffer)
        if self._ending:
            return not self._is_over
        return size >= MAX_PIECE_BYTES or (size > 0 and self._quick_pieces > 0)

    @property
    def is_far_ahead(self) -> bool:
        return len(self._buffer) > _FAR_AHEAD_BYTES

    def start(self, answer_id: str, attempt_id: str, continues: str | None) -> None:
        self._answer_id = answer_id
        self._continues = continues
        self._attempt_id = attempt_id

    def write(self, chunk: Chunk, now: float) -> None:
        text = self._decoder.decode(chunk)
        if self._ending or self.error or not text:
            return
        if now - self._last_chunk_at >= INTERVAL_SECONDS:
            self._quick_pieces = _QUICK_PIECES
        self._last_chunk_at = now
        self._buffer += text.encode()

    def limit_buffer(self) -> None:
        if len(self._buffer) > MAX_BUFFER_BYTES:
            message = f"expected at most {MAX_BUFFER_BYTES} bytes of an answer to wait for the server, found more"
            self.handle_rejected(WingbeatError(message, code="too_large"))
            self._next_number += 1

    def finish(self, ending: Ending) -> None:
        if self._ending is None:
            if not self.error:
                self._buffer += self._decoder.flush().encode()
            self._ending = ending

    def has_piece(self, now: float) -> bool:
        if self._is_over or not self.has_started:
            return False
        return bool(self._buffer or self._ending) or now >= self._keep_alive_at

    def take_piece(self, now: float) -> Piece | None:
        if not self.has_piece(now):
            return None
        # The decoder leaves a character that the limit splits.
        text, size = codecs.utf_8_decode(self._buffer[:MAX_PIECE_BYTES])
        del self._buffer[:size]
        piece: Piece = {"answer": self._answer_id, "attempt": self._attempt_id, "n": self._next_number, "text": text}
        if self._continues and self._next_number == 0:
            piece["continues"] = self._continues
        self._next_number += 1
        self._keep_alive_at = now + KEEP_ALIVE_SECONDS
        if text and self._quick_pieces:
            self._quick_pieces -= 1
        if self._ending and not self._buffer:
            self._is_over = True
            piece["end"] = self._ending["end"]
            if self._ending["reason"] is not None:
                piece["reason"] = self._ending["reason"]
        return piece

    def handle_rejected(self, error: WingbeatError) -> None:
        self.error = self.error or error
        self._buffer.clear()

    def repeat_ending(self) -> None:
        """Adds another last piece, because the server has rejected the first one for its text."""
        self._is_over = False

    def hurry_keep_alive(self) -> None:
        self._keep_alive_at = -math.inf


class ChunkDecoder:
    """Joins a character that two chunks share, as UTF-8 or as a surrogate pair. Anything invalid becomes U+FFFD."""

    def __init__(self) -> None:
        self._bytes = codecs.getincrementaldecoder("utf-8")("replace")
        self._strings = _Utf16Decoder("replace")
        self._current = self._strings
        self._may_hold_input = False

    def decode(self, chunk: Chunk) -> str:
        if type(chunk) is str and chunk.isascii() and not self._may_hold_input:
            return chunk
        if isinstance(chunk, str):
            decoder = self._strings
            data = chunk.encode("utf-16-le", "surrogatepass")
        elif isinstance(chunk, bytes | bytearray | memoryview):
            decoder = self._bytes
            data = bytes(chunk)
        else:
            raise wrong_type("chunks", "strings or bytes", chunk)
        if not data:
            return ""
        rest = "" if decoder is self._current else self.flush()
        self._current = decoder
        self._may_hold_input = not (isinstance(chunk, str) and chunk[-1].isascii())
        return rest + decoder.decode(data)

    def flush(self) -> str:
        return self._current.decode(b"", final=True)
