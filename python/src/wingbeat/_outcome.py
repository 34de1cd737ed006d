"""Decides what the outcome of one attempt means, and how long to pause before the next. This file does no IO."""

import json
import random
import ssl
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Self

import urllib3

from wingbeat._error import WingbeatError
from wingbeat._operations import Body, Request

MAX_RESPONSE_BYTES = 16 * 2**20
_RETRIED_STATUSES = {408, 429, 502, 503, 504}
_MAX_MESSAGE_CHARACTERS = 1_000
_FIRST_PAUSE_SECONDS = 0.1
_MAX_PAUSE_SECONDS = 1.0
_MAX_BACKGROUND_DELAY_SECONDS = 10


@dataclass(slots=True)
class Response:
    status: int
    retry_after: str | None
    # It is cut off after MAX_RESPONSE_BYTES. A proxy's page may show the API key.
    body: bytes = field(repr=False)


@dataclass(frozen=True)
class NoResponse:
    """Keeps only the text of an exception, because the frames of its traceback contain the API key."""

    reason: str
    is_timeout: bool = False
    is_certificate_error: bool = False

    @classmethod
    def of(cls, error: BaseException) -> Self:
        # Both HTTP libraries wrap the error of the socket.
        while (cause := error.__cause__ or _wrapped(error)) is not None:
            error = cause
        if isinstance(error, TimeoutError):
            return cls("timed out", is_timeout=True)
        # The text of other errors can quote the response, and a proxy's response can quote the request.
        reason = str(error) if isinstance(error, OSError) else ""
        return cls(reason or type(error).__name__, is_certificate_error=isinstance(error, ssl.SSLCertVerificationError))


TIMED_OUT = NoResponse("timed out", is_timeout=True)


@dataclass(frozen=True)
class Failure:
    """An attempt that failed."""

    message: str
    code: str
    is_temporary: bool
    maybe_done: bool = False
    status: int | None = None
    retry_after: float | None = None
    was_sent: bool = True

    @property
    def suggests_outage(self) -> bool:
        """False if Wingbeat works, and has only rejected this call."""
        return self.code == "connection" or (self.is_temporary and self.status != 429)

    def error(self, *, maybe_done: bool, was_sent: bool = True) -> WingbeatError:
        message = self.message if was_sent else f"{self.message}; the call was never sent"
        return WingbeatError(
            message, code=self.code, status=self.status, retry_after=self.retry_after, maybe_done=maybe_done
        )


def judge(url: str, request: Request, outcome: Response | NoResponse, *, was_sent: bool) -> Body | Failure:
    """Returns the body of a successful response, or else the failure."""
    is_command = request.is_command
    if isinstance(outcome, NoResponse):
        code = "timeout" if outcome.is_timeout else "connection"
        message = f"{url}/api/{request.route}: no response: {outcome.reason}"
        return Failure(message, code, not outcome.is_certificate_error, is_command and was_sent, was_sent=was_sent)

    status = outcome.status
    body = _json_object(outcome.body)
    if status == 200 and body is not None:
        return body
    match body:
        case {"error": str(code), "field": _, "message": str(reason)}:
            # After a 503, a removal may still have reached some clients.
            is_unknown = request.is_removal if status == 503 else status >= 500
        case _:
            # A proxy's page is not quoted, because it may show the request's headers.
            code = "connection"
            reason = _describe_foreign(outcome)
            is_unknown = not 300 <= status < 500
    message = f"{url}/api/{request.route} returned {status}: {reason[:_MAX_MESSAGE_CHARACTERS]}"
    retry_after = _seconds_to_wait(outcome.retry_after)
    return Failure(message, code, status in _RETRIED_STATUSES, is_command and is_unknown, status, retry_after)


def pauses() -> Iterator[float]:
    """The seconds between attempts. They are random, so that callers who failed together do not return together."""
    longest = _FIRST_PAUSE_SECONDS
    while True:
        yield random.uniform(longest / 2, longest)
        longest = min(2 * longest, _MAX_PAUSE_SECONDS)


def background_delay(retry_after: float | None) -> float:
    """A proxy's maintenance page may ask for an hour, which would hold up every answer of the process."""
    return min(retry_after or 0, _MAX_BACKGROUND_DELAY_SECONDS)


def _wrapped(error: BaseException) -> BaseException | None:
    return next((argument for argument in error.args if isinstance(argument, BaseException)), None)


def _seconds_to_wait(retry_after: str | None) -> float | None:
    """Wingbeat sends seconds, but a proxy may send a date (RFC 9110 §10.2.3)."""
    try:
        return None if retry_after is None else urllib3.Retry().parse_retry_after(retry_after)
    except (urllib3.exceptions.InvalidHeader, ValueError, OverflowError):
        return None


def _json_object(body: bytes) -> Body | None:
    if len(body) > MAX_RESPONSE_BYTES:
        return None
    try:
        value = json.loads(body.decode())
    except (ValueError, RecursionError):
        return None
    return value if isinstance(value, dict) else None


def _describe_foreign(response: Response) -> str:
    if len(response.body) > MAX_RESPONSE_BYTES:
        return f"expected a response of at most {MAX_RESPONSE_BYTES} bytes, found more"
    if 300 <= response.status < 400:
        return "expected the API, found a redirect; pass the URL to which it leads"
    return "expected the JSON of Wingbeat's API, found another response; check the URL, the proxy and --api-key"
