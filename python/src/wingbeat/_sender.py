"""Sends the pieces of all answers of a process from one thread, in shared batches."""

import atexit
import math
import os
import threading
import weakref
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator
from concurrent import futures
from concurrent.futures import Future
from dataclasses import dataclass, field
from json.encoder import encode_basestring

from wingbeat._answer import INTERVAL_SECONDS, Chunk, Piece
from wingbeat._clock import now
from wingbeat._error import WingbeatError
from wingbeat._json import to_json
from wingbeat._outcome import Failure, background_delay, pauses
from wingbeat._stream import Stream, running_future

MAX_BATCH_BYTES = 256 * 2**10
MAX_BATCH_MESSAGES = 1_000
# Half of a server's default rate limit, so that other calls still get through.
MAX_PIECES_PER_SECOND = 5_000
# With many answers, the interval grows to keep to this rate. The rest is left for pieces that are sent at once.
_TICK_PIECES_PER_SECOND = 4_000
# Urgent pieces gather for this long after a batch, so that many slow answers do not cost a request for each word.
_GAP_SECONDS = 0.005
_EMPTY_BATCH = b'{"messages":[%b]}'
# One message can cause these statuses for its whole batch; 403 is a firewall's. Any other failure counts as an outage,
# because a lost piece ruins its answer, and some proxies return 404 or 500 while the server restarts.
_STATUSES_OF_ONE_MESSAGE = {400, 403, 413}


@dataclass(slots=True)
class _Message:
    """It stays the same until it is sent or rejected, so repeating it is safe."""

    stream: Stream
    json: bytes
    has_text: bool
    is_last: bool


@dataclass
class _Outage:
    """The server has taken no batch since `began_at`."""

    failure: Failure
    began_at: float
    backoff: Iterator[float] = field(default_factory=pauses)


class Sender:
    """Its thread runs only while there are streams. `send` posts the body of a batch, and does not retry a failure."""

    def __init__(self, send: Callable[[bytes], Failure | None], timeout: float) -> None:
        self._send_batch = send
        self._timeout = timeout
        self._process_id = os.getpid()
        # Guards the streams, their answers and `_thread`.
        self._lock = threading.RLock()
        self._changed = threading.Condition(self._lock)
        self._streams: dict[Stream, None] = {}
        # The streams that wait to send a piece. They take turns, so none starves behind a large chunk or a rate limit.
        self._due: OrderedDict[Stream, None] = OrderedDict()
        # Tells each writer that is far ahead of the server when to go on.
        self._rooms: dict[Stream, Future[None]] = {}
        self._thread: threading.Thread | None = None
        self._outage: _Outage | None = None
        self._unsent: deque[_Message] = deque()
        self._ready_at = -math.inf
        # When the pieces so far would have been sent at the highest rate.
        self._paid_until = -math.inf
        _senders.add(self)

    @property
    def streams(self) -> list[Stream]:
        with self._lock:
            return list(self._streams)

    def open(self, stream: Stream) -> None:
        with self._lock:
            if self._thread is None:
                thread = threading.Thread(target=self._run, name="wingbeat-streams", daemon=True)
                thread.start()
                self._thread = thread
            self._streams[stream] = None

    def start(self, stream: Stream) -> None:
        with self._lock:
            self._hurry(stream)

    def write(self, stream: Stream, chunk: Chunk) -> Future[None] | None:
        """Returns a future if the writer has to wait. It never waits during an outage, so the model can finish."""
        if stream.is_inherited:
            raise RuntimeError("expected a stream to stay in its process, found it in the child of a fork")
        answer = stream.answer
        with self._lock:
            answer.write(chunk, now())
            if answer.is_urgent:
                self._hurry(stream)
            if self._outage:
                answer.limit_buffer()
            elif answer.is_far_ahead and stream in self._streams:
                return self._rooms.setdefault(stream, running_future())
        return None

    def finish(self, stream: Stream) -> Future[WingbeatError | None]:
        """Sends the stream's ending. The future is done when its last piece is sent, or given up."""
        if stream.is_inherited:
            left_to_parent: Future[WingbeatError | None] = Future()
            left_to_parent.set_result(None)
            return left_to_parent
        with self._lock:
            stream.answer.finish(stream.result())
            stream.ended_at = min(stream.ended_at, now())
            if stream.answer.has_started or stream.is_response:
                self._hurry(stream)
            else:
                self._remove(stream, None)
        return stream.done

    def close(self, *, waits_for_on_end: bool = True) -> None:
        """Ends the running answers as failed. Waits up to the timeout for `on_end`, and again until pages are told."""
        if os.getpid() != self._process_id:
            return
        streams = self.streams
        for stream in streams:
            stream.handle_close()
            # The iterator may block for a long time, and nothing else has to come first.
            if not stream.has_on_end and stream.answer.has_started:
                self.finish(stream)
        if waits_for_on_end:
            futures.wait([stream.done for stream in streams if stream.ended_at == math.inf], self._timeout)
        futures.wait([self.finish(stream) for stream in streams], self._timeout)

    def _hurry(self, stream: Stream) -> None:
        if stream in self._streams:
            if not self._due:
                self._changed.notify()
            self._due[stream] = None

    def _run(self) -> None:
        tick_at = now() + INTERVAL_SECONDS
        # Under gevent, this thread is a greenlet, which does survive a fork.
        while os.getpid() == self._process_id:
            try:
                with self._lock:
                    if now() >= tick_at:
                        tick_at = now() + max(INTERVAL_SECONDS, len(self._streams) / _TICK_PIECES_PER_SECOND)
                        self._tick()
                    if not self._streams:
                        self._thread = None
                        self._outage = None
                        self._unsent.clear()
                        self._ready_at = -math.inf
                        return
                    send_at = self._ready_at if self._due or self._unsent else math.inf
                    if now() < send_at:
                        self._changed.wait(min(send_at, tick_at) - now())
                        continue
                    batch = self._next_batch()
                if batch:
                    self._send(batch)
            except Exception as error:  # noqa: BLE001 - Otherwise the callers of `stream` would wait forever.
                for stream in list(self._streams):
                    self._remove(stream, WingbeatError(f"the answer could not be sent: {error!r}"))

    def _tick(self) -> None:
        time = now()
        outage = self._outage
        for stream in list(self._streams):
            if outage and time >= max(stream.ended_at, outage.began_at) + self._timeout:
                self._remove(stream, outage.failure.error(maybe_done=False, was_sent=stream.was_sent))
            elif stream.answer.has_piece(time):
                self._due[stream] = None

    def _next_batch(self) -> list[_Message]:
        """Counts the bytes of the JSON, in which escapes can make a piece six times as large as its text."""
        self._unsent = deque(message for message in self._unsent if message.stream in self._streams)
        batch: list[_Message] = []
        size = len(_EMPTY_BATCH)
        while len(batch) < MAX_BATCH_MESSAGES and (len(batch) < len(self._unsent) or self._cut_message()):
            message = self._unsent[len(batch)]
            size += len(message.json) + len(b",")
            if batch and size > MAX_BATCH_BYTES:
                return batch
            batch.append(message)
        if not self._due:
            self._ready_at = now() + _GAP_SECONDS
        return batch

    def _cut_message(self) -> bool:
        """Adds a piece of the stream whose turn it is. Returns False if no stream has one."""
        time = now()
        while self._due:
            stream, _ = self._due.popitem(last=False)
            if piece := stream.answer.take_piece(time):
                encoded = _encode(stream.topic, piece)
                self._unsent.append(_Message(stream, encoded, bool(piece["text"]), "end" in piece))
                if stream.answer.is_urgent:
                    self._due[stream] = None
                if not stream.answer.is_far_ahead:
                    self._release(stream)
                return True
        return False

    def _send(self, batch: list[_Message]) -> bool:
        """Returns False if the batch has to be repeated later."""
        began_at = now()
        # Unused time counts for up to one batch.
        earliest = began_at - MAX_BATCH_MESSAGES / MAX_PIECES_PER_SECOND
        self._paid_until = max(self._paid_until, earliest) + len(batch) / MAX_PIECES_PER_SECOND
        self._ready_at = max(self._ready_at, self._paid_until)
        failure = self._send_batch(_EMPTY_BATCH % b",".join(message.json for message in batch))
        for message in batch:
            message.stream.maybe_done |= failure is None or failure.maybe_done
            message.stream.was_sent |= failure is None or failure.was_sent
        if failure and failure.status not in _STATUSES_OF_ONE_MESSAGE:
            self._handle_outage(failure, began_at)
            return False
        self._outage = None
        if failure and len(batch) > 1:
            # The server has sent none of them. Halving finds the message at fault, so that it harms no other answer.
            half = len(batch) // 2
            return self._send(batch[:half]) and self._send(batch[half:])
        self._settle(batch, failure)
        return True

    def _handle_outage(self, failure: Failure, began_at: float) -> None:
        with self._lock:
            outage = self._outage = self._outage or _Outage(failure, began_at)
            outage.failure = failure
            self._ready_at = max(self._ready_at, now() + next(outage.backoff) + background_delay(failure.retry_after))
            for stream in list(self._rooms):
                self._release(stream)

    def _settle(self, batch: list[_Message], rejection: Failure | None) -> None:
        with self._lock:
            for message in batch:
                self._unsent.popleft()
                stream = message.stream
                if rejection:
                    stream.answer.handle_rejected(rejection.error(maybe_done=False))
                    self._release(stream)
                if message.is_last and rejection and message.has_text:
                    stream.answer.repeat_ending()
                    self._hurry(stream)
                elif message.is_last:
                    self._remove(stream, stream.answer.error)

    def _release(self, stream: Stream) -> None:
        if room := self._rooms.pop(stream, None):
            room.set_result(None)

    def _remove(self, stream: Stream, error: WingbeatError | None) -> None:
        with self._lock:
            if stream not in self._streams:
                return
            del self._streams[stream]
            self._due.pop(stream, None)
            self._release(stream)
            if error := stream.closed_error or error:
                error.maybe_done = stream.maybe_done
            stream.done.set_result(error)


def _encode(topic: str, piece: Piece) -> bytes:
    """Writes an ordinary piece itself. For such a small value, setting up a JSON encoder takes most of the time."""
    if "end" in piece or "continues" in piece:
        return to_json({"topic": topic, "event": "piece", "payload": piece})
    message = (
        f'{{"topic":{encode_basestring(topic)},"event":"piece","payload":{{"answer":"{piece["answer"]}",'
        f'"attempt":"{piece["attempt"]}","n":{piece["n"]},"text":{encode_basestring(piece["text"])}}}}}'
    )
    return message.encode(errors="backslashreplace")


_senders: weakref.WeakSet[Sender] = weakref.WeakSet()


@atexit.register
def _close_senders() -> None:
    """Tells the pages at once that the process exits. Otherwise they would wait for a minute."""
    for sender in list(_senders):
        sender.close(waits_for_on_end=False)
