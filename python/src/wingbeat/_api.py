"""The client of the HTTP API."""

import json
import uuid
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self
from urllib.parse import quote, urlencode

from wingbeat._answer import Chunk
from wingbeat._arguments import (
    Topics,
    User,
    Users,
    is_list,
    seconds,
    text,
    texts,
    to_json,
    user_id,
    user_ids,
    wrong_type,
)
from wingbeat._call import Call, started_call
from wingbeat._error import WingbeatError
from wingbeat._pool import Request, Server
from wingbeat._session import Sessions

# The server forgets an idempotency key after two minutes, and a retry may have to wait for the broker.
_MAX_TIMEOUT_SECONDS = 60
# A revocation takes up to a second, so an older node gets about this many topics a second.
_MAX_CONCURRENT_REVOCATIONS = 250


class Api:
    """Calls the HTTP API of a Wingbeat server.

        api = Api("http://127.0.0.1:4000", os.environ["WINGBEAT_API_KEY"])
        api.broadcast("inbox:7", "mail", {"unread": 3})

    Create one for your program. Threads can share it, and it keeps working after a fork.

    A call is retried after a failed connection, and after the statuses 408, 429, 502, 503 and 504. Once a call has run
    out of time, later calls make only one attempt, until one succeeds. While the server hangs, most of them also wait
    only a tenth of `timeout`.

    A call that fails raises `WingbeatError`. An argument of the wrong type raises `TypeError`, and sends nothing. An
    empty list of users or topics does nothing.

    Args:
        url: Where the server listens, without `/api`. It may have a path. Proxy variables are ignored.
        key: The server's API key.
        timeout: The seconds that a whole call may take, with all its retries and pages; at most 60.
        encoder: Writes payloads as JSON, such as `DjangoJSONEncoder`. The default adds only UUIDs to JSON's types.
    """

    def __init__(
        self, url: str, key: str, *, timeout: float = 5, encoder: type[json.JSONEncoder] | None = None
    ) -> None:
        if encoder is not None and not (isinstance(encoder, type) and issubclass(encoder, json.JSONEncoder)):
            raise wrong_type("encoder", "a subclass of json.JSONEncoder", encoder)
        self._sessions = Sessions(Server(url, key), seconds("timeout", timeout, _MAX_TIMEOUT_SECONDS))
        self._encoder = encoder

    def broadcast(self, topics: Topics, event: str, payload: Mapping[str, Any] | None = None) -> None:
        """Send a message to all members of a topic, or of each topic in a list of up to 1,000.

        A retry does not send the message twice, unless its topic has no history and the retry reaches another node
        or a restarted one.
        """
        if names := texts("topics", topics):
            self._publish(
                "broadcast", {**_topic_field(names), "event": text("event", event), **_payload_field(payload)}
            )

    def batch(self, messages: Iterable[Mapping[str, Any]]) -> None:
        """Send up to 1,000 messages in order, either all or none.

        Each message is a mapping with `topic`, `event` and optionally `payload`.
        """
        if not is_list(messages):
            raise wrong_type("messages", "a list of messages", messages)
        if listed := [_message(message) for message in messages]:
            self._publish("batch", {"messages": listed})

    def revoke(self, users: Users) -> None:
        """Log out a user, or up to 1,000: close their connections, and refuse the tokens that they have now.

        The call takes up to a second.
        """
        if ids := user_ids(users):
            self._post("revoke", {"ids": ids}, self._start_call())

    def revoke_topics(self, users: Users, topics: Topics) -> None:
        """Remove users from topics, where the tokens that they have now no longer count. They stay connected.

        A call takes up to 1,000 pairs of a user and a topic, and up to a second. A topic cannot be a pattern.
        """
        ids = user_ids(users)
        names = texts("topics", topics)
        if not ids or not names:
            return
        call = self._start_call()
        try:
            self._post("revoke", {"ids": ids, **_topic_field(names)}, call)
        except WingbeatError as error:
            if not (error.code == "invalid" and "topics: unknown field" in str(error)):
                raise
        else:
            return
        self._revoke_each(ids, names, call)

    def disconnect(self, user: User) -> None:
        """Close all connections of a user. The clients reconnect with the tokens that they have."""
        self._post("disconnect", {"id": user_id(user)}, self._start_call())

    def kick(self, user: User, topic: str) -> None:
        """Remove all connections of a user from a topic. They can rejoin, which `revoke_topics` prevents."""
        self._post("kick", {"id": user_id(user), "topic": text("topic", topic)}, self._start_call())

    def presence(self, topic: str) -> dict[str, Any]:
        """Return everybody who is listed in a topic, as `{user: {"metas": [...]}}` with one meta for each client."""
        pages = self._pages("presence", {"topic": text("topic", topic)}, "presences", dict)
        return {user: presence for page in pages for user, presence in page.items()}

    def online(self) -> set[str]:
        """Return the ids of all users who are online. The server needs `--webhook` to track them."""
        return {user for page in self._pages("online", {}, "users", list) for user in page}

    def topic_info(self, topic: str) -> dict[str, Any]:
        """Return the number of a topic's `members`, and the state of its `history`. Each call asks all nodes."""
        return self._get("topic", {"topic": text("topic", topic)}, self._start_call())

    def user_info(self, user: User) -> dict[str, Any]:
        """Return a user's `connections`, each with its node and its topics. Each call asks all nodes."""
        return self._get("user", {"id": user_id(user)}, self._start_call())

    def stream(self, topic: str, chunks: Iterable[Chunk]) -> None:
        """Send an answer to a topic while it is produced, for pages that read it with `resumableFetch`.

        The call returns when the iterator has ended, and all its text is sent. Store the answer in the iterator, before
        it ends. If the iterator raises an exception, pages learn only that the answer failed, and the call raises it.

        Args:
            topic: A topic with a history, which no other answer uses.
            chunks: Strings, or bytes in UTF-8. A character may be split between chunks. Invalid text becomes U+FFFD.

        Raises:
            WingbeatError: The server refused a piece, more than 16 MiB of text had to wait, or the server was still
                unreachable `timeout` seconds after the iterator's end. The iterator always runs to its end first.
        """
        if not is_list(chunks):
            raise wrong_type("chunks", "an iterator of strings or bytes (an async one needs AsyncApi)", chunks)
        sender = self._sessions.current().sender
        stream = sender.open(text("topic", topic))
        try:
            for chunk in chunks:
                sender.write(stream, chunk)
        except BaseException:
            sender.finish(stream, "failed").result()
            raise
        if error := sender.finish(stream, "ok").result():
            raise error

    def close(self) -> None:
        """Close the connections, and end the answers that are still streaming as failed. A later call reconnects."""
        self._sessions.current().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Api({self._sessions.server.url!r})"

    def _start_call(self) -> Call:
        return started_call.get(None) or Call(self._sessions.timeout)

    def _send(self, request: Request, call: Call) -> dict[str, Any]:
        return self._sessions.current().caller.send(request, call)

    def _publish(self, route: str, body: dict[str, Any]) -> None:
        request = Request(route, body=to_json(body, self._encoder), idempotency_key=str(uuid.uuid4()))
        self._send(request, self._start_call())

    def _post(self, route: str, body: dict[str, Any], call: Call) -> None:
        self._send(Request(route, body=to_json(body)), call)

    def _get(self, route: str, query: dict[str, str], call: Call) -> dict[str, Any]:
        return self._send(Request(route, f"?{urlencode(query, quote_via=quote)}" if query else ""), call)

    def _pages(self, route: str, query: dict[str, str], field: str, kind: type) -> Iterator[Any]:
        call = self._start_call()
        while not call.cancelled.is_set():
            page = self._get(route, query, call)
            if not isinstance(page.get(field), kind):
                raise WingbeatError(f"/api/{route}: expected a page with `{field}`, found other JSON", status=200)
            yield page[field]
            if page.get("next") is None:
                return
            query = {**query, "after": page["next"]}

    def _revoke_each(self, ids: list[str], topics: list[str], call: Call) -> None:
        """Nodes before 0.1.5 take only one topic in a call."""

        def revoke(topic: str) -> None:
            if not call.cancelled.is_set():
                self._post("revoke", {"ids": ids, "topic": topic}, call)
                call.maybe_done = True

        with ThreadPoolExecutor(_MAX_CONCURRENT_REVOCATIONS, "wingbeat-revoke") as threads:
            revocations = [threads.submit(revoke, topic) for topic in topics]
        try:
            for revocation in revocations:
                revocation.result()
        except WingbeatError as error:
            error.maybe_done = call.maybe_done
            raise


def _topic_field(topics: list[str]) -> dict[str, Any]:
    return {"topic": topics[0]} if len(topics) == 1 else {"topics": topics}


def _payload_field(payload: object) -> dict[str, Any]:
    if payload is None:
        return {}
    # Another type is left to the encoder, which may know how to write it as an object.
    return {"payload": dict(payload) if isinstance(payload, Mapping) else payload}


def _message(message: object) -> dict[str, Any]:
    if not isinstance(message, Mapping):
        raise wrong_type("messages", "mappings with topic, event and payload", message)
    return {**message, **_payload_field(message.get("payload"))}
