"""A channel's position in the history of its topic (docs/protocol.md). This file does no IO."""

from ._wire import field


class Position:
    """The newest position that is in the application's queue. The next join asks for all that came after it."""

    def __init__(self, last: int, *, is_explicit: bool) -> None:
        self.is_explicit = is_explicit
        """Whether the application has requested the history, and so expects `phx_history` messages."""
        self.accepted_joins = 0
        self._request: dict[str, object] = {"last": last} if last else {}
        self.is_following = False
        """Whether the current join has got its starting position. Earlier positions belong to another join."""

    @property
    def is_sent(self) -> bool:
        """Whether joins carry the request. By default, they do only once the server has sent a position."""
        return self.is_explicit or "at" in self._request

    def begin_join(self) -> dict[str, object]:
        """Returns the fields to add to the params of a new join."""
        self.is_following = False
        return {"phx_history": self._request} if self.is_sent else {}

    def is_gap(self, state: object) -> bool:
        """Whether messages may be missing. A rejoin counts as new if the earlier joins have given no position."""
        return state == "gap" or (state == "new" and self.accepted_joins > 1)

    def handle_history(self, payload: object) -> None:
        """Handles the event `phx_history`. Without a state, it only moves the position."""
        if field(payload, "state") is None:
            self.move_to(field(payload, "at"))
            return
        for name in ("at", "self"):
            if value := field(payload, name):
                self._request[name] = value
        # If the topic has no history, the positions in the replies to heartbeats belong to other topics.
        self.is_following = field(payload, "kept") is not False

    def move_to(self, at: object) -> None:
        if self.is_following and isinstance(at, str):
            self._request["at"] = at
