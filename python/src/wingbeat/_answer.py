"""Cuts the text of one streamed answer into numbered pieces. This file does no IO."""

import codecs
import math
from typing import Literal, NotRequired, TypeAlias, TypedDict

from wingbeat._arguments import wrong_type
from wingbeat._error import WingbeatError

MAX_PIECE_BYTES = 32 * 2**10
MAX_BUFFER_BYTES = 16 * 2**20
KEEP_ALIVE_SECONDS = 10

Chunk: TypeAlias = str | bytes | bytearray | memoryview
End: TypeAlias = Literal["ok", "failed"]

# The first lookup of a codec imports it, and the child of a fork could not finish an import of another thread.
_Utf16Decoder = codecs.getincrementaldecoder("utf-16-le")


class Piece(TypedDict):
    n: int
    text: str
    end: NotRequired[End]


class Answer:
    """The text that waits to be sent. A piece stays the same until it is sent or refused, so repeating it is safe.

    Once text is lost, a number is missing, and no page can use the rest. So further text is dropped, and only the
    empty pieces and the end are still sent.
    """

    def __init__(self) -> None:
        self.end: End | None = None
        # Why text was lost.
        self.error: WingbeatError | None = None
        self._decoder = _ChunkDecoder()
        self._buffer = bytearray()
        self._next_number = 0
        self._unsent: Piece | None = None
        self._last_piece_at = -math.inf

    @property
    def has_started(self) -> bool:
        return self._next_number > 0

    def write(self, chunk: Chunk) -> None:
        text = self._decoder.decode(chunk)
        if self.end is None:
            self._append(text)

    def finish(self, end: End) -> None:
        if self.end is None:
            self._append(self._decoder.flush())
            self.end = end

    def poll_piece(self, now: float) -> Piece | None:
        """Returns the piece to send now, if there is one."""
        is_due = now >= self._last_piece_at + KEEP_ALIVE_SECONDS
        if self._unsent is None and (self._buffer or self.end or is_due):
            self._unsent = self._cut_piece()
            self._last_piece_at = now
        return self._unsent

    def handle_sent(self) -> None:
        self._unsent = None

    def handle_refused(self, error: WingbeatError) -> None:
        self._unsent = None
        self._lose_text(error)

    def handle_close(self) -> None:
        if self.end is None:
            self.finish("failed")
            self.error = WingbeatError("the Api was closed before the answer ended")

    def _append(self, text: str) -> None:
        if self.error:
            return
        self._buffer += text.encode()
        if len(self._buffer) > MAX_BUFFER_BYTES:
            message = f"expected at most {MAX_BUFFER_BYTES} bytes of an answer to wait for the server, found more"
            self._lose_text(WingbeatError(message, code="too_large"))
            self._next_number += 1

    def _lose_text(self, error: WingbeatError) -> None:
        self.error = self.error or error
        self._buffer.clear()

    def _cut_piece(self) -> Piece:
        # The decoder leaves a character that the limit splits.
        text, size = codecs.utf_8_decode(self._buffer[:MAX_PIECE_BYTES])
        del self._buffer[:size]
        piece = Piece(n=self._next_number, text=text)
        self._next_number += 1
        if self.end and not self._buffer:
            piece["end"] = self.end
        return piece


class _ChunkDecoder:
    """Joins a character that two chunks share, as UTF-8 or as a surrogate pair. Anything invalid becomes U+FFFD."""

    def __init__(self) -> None:
        self._bytes = codecs.getincrementaldecoder("utf-8")("replace")
        self._strings = _Utf16Decoder("replace")
        self._current = self._strings

    def decode(self, chunk: Chunk) -> str:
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
        return rest + decoder.decode(data)

    def flush(self) -> str:
        return self._current.decode(b"", final=True)
