"""The exception that calls raise, and the one that gives a failed answer its reason."""

from typing import Any

from wingbeat._arguments import text


class WingbeatError(Exception):
    """A call was rejected, or the server could not be reached in time.

    Attributes:
        code: The server's `error`, such as `invalid` or `rate_limited`. It is `timeout` if no response came in time,
            and `connection` if the connection failed or the response was not Wingbeat's, such as a proxy's 502.
        status: The HTTP status of the last attempt, or None if it got no response. A call that the package rejects
            before sending has the code and the status that the server would return.
        retry_after: The seconds that the last response asked to wait, or None.
        maybe_done: Whether the call may have taken effect despite the error.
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
    """Raise this in the iterator of `stream` to tell pages why the answer failed. They see no other error's text.

    Attributes:
        reason: A short code that the page can turn into a message, such as `quota`. Pages get its first 256 bytes.
    """

    def __init__(self, reason: str) -> None:
        self.reason = text("reason", reason)
        super().__init__(self.reason)
