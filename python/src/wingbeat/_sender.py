"""Sends the pieces of all answers of a process from one thread, in shared batches."""

import atexit
import math
import os
import threading
import weakref
from collections import OrderedDict
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field

from wingbeat._answer import Answer, Chunk, End
from wingbeat._clock import now
from wingbeat._error import WingbeatError
from wingbeat._json import to_json
from wingbeat._outcome import Failure, pauses

INTERVAL_SECONDS = 0.1
MAX_BATCH_BYTES = 256 * 2**10
MAX_BATCH_MESSAGES = 1_000
# A proxy's maintenance page may ask for an hour, which would hold up every answer of the process.
_MAX_RETRY_AFTER_SECONDS = 10
_EMPTY_BATCH = b'{"messages":[%b]}'
# One message can cause these statuses for its whole batch; 403 is a firewall's. Any other failure counts as an outage,
# because a lost piece ruins its answer, and some proxies return 404 or 500 while the server restarts.
_STATUSES_OF_ONE_MESSAGE = {400, 403, 413}


@dataclass(eq=False)
class Stream:
    """An answer on its way to a topic."""

    topic: str
    answer: Answer = field(default_factory=Answer)
    # Has the error that `stream` raises, once nothing more will be sent.
    done: Future[WingbeatError | None] = field(default_factory=Future)
    ended_at: float = math.inf
    # Whether any piece may have arrived.
    maybe_done: bool = False
    was_sent: bool = False


@dataclass(frozen=True)
class _Message:
    stream: Stream
    json: bytes
    is_last: bool


@dataclass
class _Outage:
    """The server has taken no batch since `began_at`."""

    failure: Failure
    began_at: float
    retry_at: float = 0.0
    backoff: Iterator[float] = field(default_factory=pauses)


class Sender:
    """Its thread runs only while there are streams. `send` posts the body of a batch, and does not retry a failure."""

    def __init__(self, send: Callable[[bytes], Failure | None], timeout: float) -> None:
        self._send_batch = send
        self._timeout = timeout
        self._process_id = os.getpid()
        # Guards the streams, their answers and `_thread`.
        self._changed = threading.Condition()
        # An ordered set. The stream that was served last is at its end, so none starves under a rate limit.
        self._streams: OrderedDict[Stream, None] = OrderedDict()
        self._thread: threading.Thread | None = None
        self._outage: _Outage | None = None
        _senders.add(self)

    def open(self, topic: str) -> Stream:
        stream = Stream(topic)
        # A caller who stops waiting cannot cancel a running future.
        stream.done.set_running_or_notify_cancel()
        with self._changed:
            if self._thread is None:
                thread = threading.Thread(target=self._run, name="wingbeat-streams", daemon=True)
                thread.start()
                self._thread = thread
            self._streams[stream] = None
            self._changed.notify()
        return stream

    def write(self, stream: Stream, chunk: Chunk) -> None:
        if self._is_inherited():
            raise RuntimeError("expected a stream to stay in its process, found it in the child of a fork")
        with self._changed:
            stream.answer.write(chunk)

    def finish(self, stream: Stream, end: End) -> Future[WingbeatError | None]:
        """Ends the answer. The future is done when its last piece is sent, or given up."""
        if self._is_inherited():
            left_to_parent: Future[WingbeatError | None] = Future()
            left_to_parent.set_result(None)
            return left_to_parent
        with self._changed:
            stream.answer.finish(end)
            stream.ended_at = min(stream.ended_at, now())
        return stream.done

    def close(self) -> None:
        """Ends the running answers as failed, and waits up to the timeout until the pages have been told."""
        if self._is_inherited():
            return
        with self._changed:
            thread = self._thread
            for stream in self._streams:
                stream.answer.handle_close()
                stream.ended_at = min(stream.ended_at, now())
        if thread:
            thread.join(self._timeout)

    def _is_inherited(self) -> bool:
        """The child of a fork has no sending thread, and must not touch the lock or the parent's answers."""
        return os.getpid() != self._process_id

    def _run(self) -> None:
        tick_at = now() + INTERVAL_SECONDS
        while True:
            with self._changed:
                if not self._streams:
                    self._thread = None
                    self._outage = None
                    return
                streams = self._changed.wait_for(self._new_streams, tick_at - now())
                if now() >= tick_at:
                    tick_at = now() + INTERVAL_SECONDS
                    streams = list(self._streams)
            # Under gevent, this thread is a greenlet, which does survive a fork.
            if self._is_inherited():
                return
            try:
                self._send_round(streams)
            except Exception as error:  # noqa: BLE001 - Otherwise the callers of `stream` would wait forever.
                for stream in streams:
                    self._remove(stream, WingbeatError(f"the answer could not be sent: {error!r}"))

    def _new_streams(self) -> list[Stream]:
        """The streams whose first piece does not wait for the next tick."""
        if self._outage:
            return []
        return [stream for stream in self._streams if not stream.answer.has_started]

    def _send_round(self, streams: list[Stream]) -> None:
        if self._outage is None or now() >= self._outage.retry_at:
            for batch in _batches(self._poll_messages(streams)):
                if not self._send(batch):
                    break
        if outage := self._outage:
            for stream in streams:
                if now() >= max(stream.ended_at, outage.began_at) + self._timeout:
                    self._remove(stream, outage.failure.error(maybe_done=False, was_sent=stream.was_sent))

    def _poll_messages(self, streams: list[Stream]) -> list[_Message]:
        polled_at = now()
        with self._changed:
            pieces = [(stream, piece) for stream in streams if (piece := stream.answer.poll_piece(polled_at))]
        return [
            _Message(stream, to_json({"topic": stream.topic, "event": "piece", "payload": piece}), "end" in piece)
            for stream, piece in pieces
        ]

    def _send(self, batch: list[_Message]) -> bool:
        """Returns False if the batch has to be repeated later."""
        began_at = now()
        failure = self._send_batch(_EMPTY_BATCH % b",".join(message.json for message in batch))
        for message in batch:
            message.stream.maybe_done |= failure is None or failure.maybe_done
            message.stream.was_sent |= failure is None or failure.was_sent
        if failure and failure.status not in _STATUSES_OF_ONE_MESSAGE:
            outage = self._outage = self._outage or _Outage(failure, began_at)
            outage.failure = failure
            retry_after = min(failure.retry_after or 0, _MAX_RETRY_AFTER_SECONDS)
            outage.retry_at = now() + next(outage.backoff) + retry_after
            return False
        self._outage = None
        if failure and len(batch) > 1:
            # The server has sent none of them. Halving finds the message at fault, so that it harms no other answer.
            half = len(batch) // 2
            return self._send(batch[:half]) and self._send(batch[half:])
        self._settle(batch, failure)
        return True

    def _settle(self, batch: list[_Message], refusal: Failure | None) -> None:
        with self._changed:
            for message in batch:
                self._streams.move_to_end(message.stream)
                if refusal:
                    message.stream.answer.handle_refused(refusal.error(maybe_done=False))
                else:
                    message.stream.answer.handle_sent()
                if message.is_last:
                    self._remove(message.stream, message.stream.answer.error)

    def _remove(self, stream: Stream, error: WingbeatError | None) -> None:
        with self._changed:
            if stream.done.done():
                return
            del self._streams[stream]
            if error:
                error.maybe_done = stream.maybe_done
            stream.done.set_result(error)


def _batches(messages: list[_Message]) -> Iterator[list[_Message]]:
    """Counts the bytes of the JSON, in which escapes can make a piece six times as large as its text."""
    batch: list[_Message] = []
    size = len(_EMPTY_BATCH)
    for message in messages:
        if batch and (len(batch) == MAX_BATCH_MESSAGES or size + len(message.json) > MAX_BATCH_BYTES):
            yield batch
            batch = []
            size = len(_EMPTY_BATCH)
        batch.append(message)
        size += len(message.json) + len(b",")
    if batch:
        yield batch


_senders: weakref.WeakSet[Sender] = weakref.WeakSet()


@atexit.register
def _close_senders() -> None:
    """Tells the pages at once that the process exits. Otherwise they would wait for a minute."""
    for sender in list(_senders):
        sender.close()
