"""The client of the HTTP API."""

import json
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Self

from wingbeat import _operations as operations
from wingbeat._answer import Chunk
from wingbeat._arguments import Topics, User, Users, is_list, wrong_type
from wingbeat._lifecycle import Ending, Ticket
from wingbeat._process import PerProcess
from wingbeat._relay import Relay
from wingbeat._secret import hides_arguments
from wingbeat._session import Backend, Session
from wingbeat._settings import Settings
from wingbeat._stream import Stream


class Api:
    """Calls the HTTP API of a Wingbeat server.

        api = Api("http://127.0.0.1:4000", os.environ["WINGBEAT_API_KEY"])
        api.broadcast("inbox:7", "mail", {"unread": 3})

    Create one for your program. Threads can share it, and it keeps working after a fork.

    A call is retried after a failed connection, after the statuses 408, 429, 502, 503 and 504, and when it has had no
    response for half of `timeout`. After a call has timed out, each later call waits at most a tenth of the timeout,
    until Wingbeat responds again. Calls that remove users always get the full timeout.

    Up to 32 ordinary calls run at a time, and up to 128 that remove users. Further calls wait, and their timeout starts
    with their turn.

    A call that fails raises `WingbeatError`, as does a value that the server would reject. An argument of the wrong
    type raises `TypeError`. An empty list of users or topics does nothing.

    Args:
        url: Where the server listens, without `/api`. It may have a path. Proxy variables are ignored.
        key: The server's API key.
        timeout: The seconds that a whole call may take, with all its retries and pages; at most 60.
        encoder: Writes payloads as JSON, such as `DjangoJSONEncoder`. The default adds only UUIDs to JSON's types.
    """

    @hides_arguments
    def __init__(
        self, url: str, key: str, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        self._settings = Settings(url, key, timeout, encoder)
        self._backend: PerProcess[Backend] = PerProcess(partial(Session, self._settings))

    def broadcast(self, topics: Topics, event: str, payload: Mapping[str, Any] | None = None) -> None:
        """Send a message to all members of a topic, or of each topic in a list of up to 1,000.

        A retry does not send the message twice, unless its topic has no history and the retry reaches another node
        or a restarted one.
        """
        self._backend.get().run(operations.broadcast(topics, event, payload, self._settings.encoder))

    def batch(self, messages: Iterable[Mapping[str, Any]]) -> None:
        """Send up to 1,000 messages in order, either all or none.

        Each message is a mapping with `topic`, `event` and optionally `payload`.
        """
        self._backend.get().run(operations.batch(messages, self._settings.encoder))

    def revoke(self, users: Users) -> None:
        """Log out a user, or up to 1,000: close their connections, and reject the tokens that they have now.

        The call takes up to a second.
        """
        self._backend.get().run(operations.revoke(users))

    def revoke_topics(self, users: Users, topics: Topics) -> None:
        """Remove users from topics, where the tokens that they have now no longer count. They stay connected.

        A call takes up to 1,000 pairs of a user and a topic, and up to a second. A topic cannot be a pattern.
        """
        self._backend.get().run(operations.revoke_topics(users, topics))

    def disconnect(self, user: User) -> None:
        """Close all connections of a user. The clients reconnect with the tokens that they have."""
        self._backend.get().run(operations.disconnect(user))

    def kick(self, user: User, topic: str) -> None:
        """Remove all connections of a user from a topic. They can rejoin, which `revoke_topics` prevents."""
        self._backend.get().run(operations.kick(user, topic))

    def presence(self, topic: str) -> dict[str, Any]:
        """Return everybody who is listed in a topic, as `{user: {"metas": [...]}}` with one meta for each client."""
        return self._backend.get().run(operations.presence(topic))

    def online(self) -> set[str]:
        """Return the IDs of all users who are online. The server needs `--webhook` to track them."""
        return self._backend.get().run(operations.online())

    def topic_info(self, topic: str) -> dict[str, Any]:
        """Return the number of a topic's `members`, and the state of its `history`. Each call asks all nodes."""
        return self._backend.get().run(operations.topic_info(topic))

    def user_info(self, user: User) -> dict[str, Any]:
        """Return a user's `connections`, each with its node and its topics. Each call asks all nodes."""
        return self._backend.get().run(operations.user_info(user))

    def begin_answer(self, topic: str, *, continues: bool = False) -> Ticket:
        """Begin an answer in a chat's topic, which ends any running one. Return its ticket, for `stream` and pages.

        Args:
            topic: A topic with a history. Use the same one for all answers of a chat.
            continues: Whether the answer adds to the message of the previous one, such as after a tool's approval.
        """
        return self._backend.get().run(operations.begin_answer(topic, continues))

    def find_answer(self, topic: str) -> Ticket | None:
        """Return a ticket with which a page can read the topic's running answer, or None if no answer is running."""
        return self._backend.get().run(operations.find_answer(topic))

    def stop_answer(self, ticket: Ticket | str, reason: str = "user") -> None:
        """Stop a topic's latest answer, or the answer of a ticket, in whichever process it runs.

        Stop is final: a job that starts later, or is retried, does nothing. It has no effect on a complete answer.
        Pages and `on_end` get the reason, which may have up to 256 bytes.
        """
        self._backend.get().run(operations.stop_answer(ticket, reason))

    def stream(
        self, ticket: Ticket | str, chunks: Iterable[Chunk], *, on_end: Callable[[Ending], object] | None = None
    ) -> Ending:
        """Send an answer while it is produced, for pages that read it with `resumableFetch`. Return how it ended.

        The answer is `ok` only if the iterator ends normally. If it raises an exception, the answer fails and the call
        raises that exception. Pages learn only the reason `error` or `cancelled`, or that of an `AnswerFailed`.

        After a Stop, a newer answer or a retry of the same ticket, the iterator is closed at its next chunk. It never
        starts if the ticket's answer is already stopped, complete or superseded.

        Args:
            ticket: The result of `begin_answer`. A topic with a history instead begins a new answer in that topic.
            chunks: Strings, or bytes in UTF-8. A character may be split between chunks. Invalid text becomes U+FFFD.
            on_end: Gets the ending before pages do, so store the answer here. It is skipped if the iterator never
                started, or a retry has replaced this attempt. If it raises an exception, the answer is not `ok`.

        Raises:
            WingbeatError: The `Api` was closed. Or text was not delivered, in which case the iterator and `on_end`
                have run first: the server rejected a piece, more than 16 MiB had to wait during an outage, or the
                server was still unreachable `timeout` seconds after the end.
        """
        if not is_list(chunks):
            raise wrong_type("chunks", "an iterator of strings or bytes (an async one needs AsyncApi)", chunks)
        backend = self._backend.get()
        return Relay(backend.sender, backend.poller, Stream(ticket, on_end)).run(chunks, on_end)

    def close(self) -> None:
        """Fail the answers that are still streaming, and close the connections. A later call reconnects.

        It waits up to `timeout` for the answers' `on_end`, and as long again for their last pieces.
        """
        self._backend.get().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._settings.url!r})"
