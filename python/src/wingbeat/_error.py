"""The exception that calls raise, and the one that gives a failed answer its reason."""

from typing import Any

from wingbeat._arguments import text


class WingbeatError(Exception):
    """The error for a call that was rejected, or that couldn't reach the server in time.

    Attributes:
        code: The server's `error` value, such as `invalid` or `rate_limited`. It's `timeout` if no response arrived in
            time, or `connection` if the connection failed or the response came from a proxy.
        status: The HTTP status of the last attempt, or `None` if it got no response. If the package rejects a call
            before sending it, the error has the code and status that the server would return.
        retry_after: The retry delay that the server requested, in seconds, or `None` if it didn't request one.
        maybe_done: Whether the call may have taken effect despite the error. If no attempt of an API call was written
            to a connection, this is false and the message says that the call "was never sent".
    """

    def __init__(
        self,
        message: str,
        code: str = "connection",
        status: int | None = None,
        retry_after: float | None = None,
        maybe_done: bool = False,
    ) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        self.retry_after = retry_after
        self.maybe_done = maybe_done

    @property
    def args(self) -> tuple[Any, ...]:
        """Celery rebuilds a task's exception from these. With only the message, `maybe_done` would become false."""
        return (str(self), self.code, self.status, self.retry_after, self.maybe_done)

    @args.setter
    def args(self, value: tuple[Any, ...]) -> None:
        super().__init__(*value[:1])


class AnswerFailed(Exception):
    """An error that tells pages why an answer failed. Raise it in the iterator that you pass to `Api.stream`.

    Pages never see the text of any other error.

    Attributes:
        reason: A short code that the page can turn into a message, such as `quota`. Pages get its first 256 bytes.
    """

    def __init__(self, reason: str) -> None:
        self.reason = text("reason", reason)
        super().__init__(self.reason)
