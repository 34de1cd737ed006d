"""The client of the HTTP API."""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Self

from wingbeat import _operations as operations
from wingbeat._answer import Chunk
from wingbeat._arguments import SessionId, Topics, User, Users, is_list, wrong_type
from wingbeat._lifecycle import Ending, Ticket
from wingbeat._process import PerProcess
from wingbeat._relay import Relay
from wingbeat._secret import hides_arguments
from wingbeat._session import Backend, Session
from wingbeat._settings import Settings
from wingbeat._stream import Stream, stop_own_workers
from wingbeat._tap import error_handler
from wingbeat._threads import has_event_loop


class Api:
    """A client for a Wingbeat server's HTTP API.

        api = Api("http://127.0.0.1:4000", os.environ["WINGBEAT_API_KEY"])
        api.broadcast("inbox:7", "mail", {"unread": 3})

    Create one at module level, and share it across your program. It's thread-safe, and each process opens its own
    connections after a fork, so you don't need a hook for gunicorn's `--preload` or Celery's prefork pool. Calls block,
    so use `AsyncApi` in async code.

    A call that fails raises `WingbeatError`, as does a value that the server would reject. An argument of the wrong
    type raises `TypeError`. Passing an empty list of users or topics does nothing. If the server applies a revocation
    but can't store it, the call succeeds and logs an error to the `wingbeat` logger.

    **Retries.** A call retries after a connection failure and after the statuses 408, 429, 502, 503 and 504, until
    `timeout` has passed. Every attempt of a broadcast or batch carries the same idempotency key. If the server's
    `Retry-After` header asks for a wait that would exceed the timeout, the call fails immediately.

    If an attempt gets no response within half the timeout, the call retries on a new connection. A connection that has
    been idle for 30 seconds is never reused, because a firewall may have dropped it.

    **Outages.** After a call has timed out, each later call waits at most a tenth of the timeout, until Wingbeat
    responds again. This keeps an outage from tying up your web workers. Calls that remove users always get the full
    timeout, and so does the first call after a minute without a timeout.

    **Concurrent calls.** An `Api` sends up to 32 requests at a time and queues the rest, so concurrent broadcasts can
    arrive in any order. Calls that remove users can take a second each, so they have a separate limit of 128 and never
    hold up a broadcast. `begin_answer` and `find_answer` also have a separate limit, of 32.

    A call's timeout starts when its turn comes. If the server stops responding, calls that have waited longer than the
    timeout fail without being sent. If a burst exceeds the server's rate limit, its calls keep retrying for up to 60
    seconds, as long as some of them succeed.

    Args:
        url: The server's base URL without `/api`. It can have a path prefix. Variables such as `HTTPS_PROXY` are
            ignored.
        key: One of the server's API keys. A trailing line ending is ignored.
        timeout: How many seconds a whole call may take, including its retries and all pages of a list. The default is
            5, and the maximum is 60.
        encoder: The JSON encoder for payloads, such as `DjangoJSONEncoder`. The default supports JSON's own types and
            UUIDs.
    """

    @hides_arguments
    def __init__(
        self, url: str, key: str, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        self._settings = Settings(url, key, timeout, encoder)
        self._backend: PerProcess[Backend] = PerProcess(partial(Session, self._settings))

    def broadcast(self, topics: Topics, event: str, payload: Mapping[str, Any] | None = None) -> None:
        """Send a message to all members of one topic, or of each topic in a list of up to 1,000.

        The call succeeds even if no one has joined. A payload that JSON can't represent, such as one that contains
        `NaN` or a set, raises an error before anything is sent.

        Each attempt carries the same idempotency key, so the server recognizes a retry and doesn't send the message
        again.
        """
        self._backend.get().run(operations.broadcast(topics, event, payload, self._settings.encoder))

    def batch(self, messages: Iterable[Mapping[str, Any]]) -> None:
        """Send up to 1,000 messages in order. The server sends either all of them or none.

        Each message is a mapping with a `topic`, an `event` and an optional `payload`. A batch is never split, so keep
        it under the server's limit of 512 KiB.
        """
        self._backend.get().run(operations.batch(messages, self._settings.encoder))

    def revoke_session(self, user: User, session: SessionId) -> None:
        """Log out one of a user's sessions by closing its connections and revoking its tokens.

        Pass the same `session` as to `sign_token`, and end the session in your backend first. The call also revokes the
        session's tokens that are signed within the next minute, and the user's existing tokens that have no session.
        The user's other sessions stay connected.
        """
        self._backend.get().run(operations.revoke_session(user, session))

    def revoke(self, users: Users) -> None:
        """Log users out everywhere by closing their connections and revoking all their existing tokens.

        The call accepts one user or a list of up to 1,000, and can take up to a second.
        """
        self._backend.get().run(operations.revoke(users))

    def revoke_topics(self, users: Users, topics: Topics) -> None:
        """Remove users from topics, and revoke their existing tokens for those topics.

        The users stay connected. The call accepts up to 1,000 user-topic pairs, and can take up to a second. Topics
        must be exact names, not patterns.
        """
        self._backend.get().run(operations.revoke_topics(users, topics))

    def disconnect(self, user: User) -> None:
        """Close a user's connections. The clients reconnect with the same token."""
        self._backend.get().run(operations.disconnect(user))

    def kick(self, user: User, topic: str) -> None:
        """Remove a user from a topic. The user can rejoin with the same token, which `revoke_topics` prevents."""
        self._backend.get().run(operations.kick(user, topic))

    def presence(self, topic: str) -> dict[str, Any]:
        """Return a topic's presence list as `{user: {"metas": [...]}}`, with one meta per client."""
        return self._backend.get().run(operations.presence(topic))

    def online(self) -> set[str]:
        """Return the IDs of all users who are online. This method requires the server's `--webhook` option."""
        return self._backend.get().run(operations.online())

    def topic_info(self, topic: str) -> dict[str, Any]:
        """Return a topic's number of `members` and details of its `history`. Each call queries all nodes."""
        return self._backend.get().run(operations.topic_info(topic))

    def user_info(self, user: User) -> dict[str, Any]:
        """Return a user's `connections`, each with its node and topics. Each call queries all nodes."""
        return self._backend.get().run(operations.user_info(user))

    def begin_answer(self, topic: str, *, continues: bool = False) -> Ticket:
        """Begin an AI answer in a chat's topic, and end any answer that is running there.

        The result is a ticket, which is plain JSON. Return it to the page, and pass all of it to the job that calls
        `stream`.

        Args:
            topic: A topic with history. Use the same topic for all answers in a chat.
            continues: Whether the answer adds to the previous answer's message, such as after a tool approval.
        """
        return self._backend.get().run(operations.begin_answer(topic, continues))

    def find_answer(self, topic: str) -> Ticket | None:
        """Return a ticket that lets a page read the topic's running answer, or `None` if no answer is running."""
        return self._backend.get().run(operations.find_answer(topic))

    def stop_answer(self, ticket: Ticket | str, reason: str = "user") -> None:
        """Stop a topic's latest answer, or the answer of a ticket, no matter which process is streaming it.

        Stop is final, so a job that starts late or is retried does nothing. Stopping a complete answer has no effect.
        Pages and `on_end` receive the reason, which can have up to 256 bytes.

        If this `Api` is streaming the answer, the call stops it directly, and succeeds even if Wingbeat is unreachable.
        """
        backend = self._backend.get()
        with stop_own_workers(backend.sender.streams, ticket, reason):
            backend.run(operations.stop_answer(ticket, reason))

    def respond(
        self,
        ticket: Ticket | str,
        chunks: Iterable[Chunk],
        *,
        on_end: Callable[[Ending], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
    ) -> Iterator[bytes]:
        """Return an AI answer as the body of a streamed response, and mirror it into its topic as `stream` does.

            return Response(api.respond(ticket, chunks, on_end=save), mimetype="text/event-stream")

        Use this method with WSGI servers, and `AsyncApi.respond` with ASGI servers. Under ASGI, Django would send this
        body only once it's complete.

        The call returns immediately, and a new thread reads `chunks` and calls `on_end`. That thread has no request
        context, and needs its own database connection. It doesn't wait for Wingbeat, so the body works during an
        outage. It also continues if the client leaves or never reads. A process that exits waits for it, unless `close`
        ends the answer first.

        The body ends after `on_end`, however the answer has ended. It raises `ConnectionAbortedError` instead if
        `on_end` fails, or if its reader is more than 4 MiB behind.

        Args:
            ticket: A ticket, or a topic with history, in which the call begins a new answer. The call doesn't check the
                answer's state before it starts, so use `stream` for a job that a queue may deliver twice.
            chunks: Strings or UTF-8 bytes, as for `stream`.
            on_end: Receives the ending before pages do, so store the answer here. It's skipped only if another call
                with the same ticket has replaced this one, or has already completed the answer.
            on_error: Receives the exception that `stream` would raise. The default logs it to the `wingbeat` logger.
        """
        _check_chunks(chunks)
        refuse_event_loop()
        backend = self._backend.get()
        relay = Relay(backend.sender, backend.poller, Stream(ticket, on_end, is_response=True), self._settings.timeout)
        return relay.respond(chunks, on_end, error_handler(on_error))

    def stream(
        self, ticket: Ticket | str, chunks: Iterable[Chunk], *, on_end: Callable[[Ending], object] | None = None
    ) -> Ending:
        """Stream an AI answer to pages while it's generated, and return how it ended.

            ticket = api.begin_answer("answer:7:chat-1")
            ending = api.stream(ticket, chunks, on_end=save)

        Pages read the answer with `resumableFetch`. The ending has an `end` and a `reason`:

        - If the iterator ends normally, the answer is `ok`.
        - After `stop_answer`, it's `stopped`, with the Stop's reason.
        - If a newer answer begins, it's `stopped`, with the reason `superseded`.
        - If a retry of the same ticket starts, or another attempt completes, it's `failed`, with the reason
          `superseded`. `on_end` is skipped.
        - If the iterator raises an exception, the answer is `failed` and the call raises that exception. The reason is
          that of an `AnswerFailed`, `cancelled` for a cancellation, or `error` for anything else.
        - After `close`, it's `failed`, with the reason `cancelled`, and the call raises `WingbeatError`.
        - If the worker is killed, pages see the answer as `failed` with the reason `lost` after 60 seconds.

        If the ticket's answer is already stopped, complete or superseded, the call returns that ending without reading
        the iterator or calling `on_end`.

        **How a worker stops.** The call checks the answer's state before it starts, four times per second while it
        streams, and before `on_end`. When it has to quit, it closes the iterator at its next chunk.

        If the call can't read the state, such as during an outage, it keeps streaming, and a Stop takes effect later.
        The first check waits up to `timeout` with a ticket, or 250 ms with a topic, and the last one a second. A worker
        that is cut off can therefore call `on_end` after another attempt has finished, so don't let `on_end` overwrite
        an answer that is stored as `ok`.

        **Delays and outages.** Text that follows a pause is sent immediately, and steady text every 100 ms. All answers
        of an `Api` share their requests, and slow down to stay under 5,000 pieces per second, which is half of the
        server's rate limit.

        While Wingbeat is unreachable, the call keeps reading the iterator and buffers up to 16 MiB. It retries after
        every failure except a 400, 403 or 413, which the text itself may have caused.

        Args:
            ticket: The result of `begin_answer`. If you pass a topic with history instead, the call begins a new answer
                in that topic.
            chunks: Strings or UTF-8 bytes. A character can be split across chunks. Invalid text becomes U+FFFD.
            on_end: Receives the ending before pages do, so store the answer here. If it raises an exception, the call
                raises it too, and an answer that would have been `ok` fails. It's skipped if the iterator never
                started, or if another attempt has replaced this one.

        Raises:
            WingbeatError: The `Api` was closed, or some text couldn't be delivered. Text is lost if the server rejects
                a piece, if the buffer overflows, or if the server is still unreachable `timeout` seconds after the
                answer ends. In these cases, the iterator and `on_end` finish first.
        """
        _check_chunks(chunks)
        backend = self._backend.get()
        return Relay(backend.sender, backend.poller, Stream(ticket, on_end), self._settings.timeout).run(chunks, on_end)

    def close(self) -> None:
        """Fail the answers that are still streaming, and close the connections.

        You need to call this method on shutdown only if you stream answers, so that `on_end` can store their partial
        text. It waits up to `timeout` for the `on_end` callbacks, and as long again for the last pieces. If you use the
        `Api` afterward, it reconnects.
        """
        self._backend.get().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._settings.url!r})"


def refuse_event_loop() -> None:
    """An ASGI server would read a blocking body in one of its few threads, or collect all of it before it sends any."""
    if has_event_loop():
        raise RuntimeError("expected Api to respond in a view that isn't async, found an event loop; use AsyncApi")


def _check_chunks(chunks: object) -> None:
    if not is_list(chunks):
        raise wrong_type("chunks", "an iterator of strings or bytes (an async one needs AsyncApi)", chunks)
