"""Decides what the outcome of one attempt means, and how long to pause before the next. This file does no IO."""

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from wingbeat._error import WingbeatError
from wingbeat._pool import MAX_RESPONSE_BYTES, NoResponse, Request, Response

# The routes that remove clients. After a 503, they may still have reached some.
REMOVALS = {"disconnect", "kick", "revoke"}
_RETRIED_STATUSES = {408, 429, 502, 503, 504}
_MAX_MESSAGE_CHARACTERS = 1_000
_FIRST_PAUSE_SECONDS = 0.1
_MAX_PAUSE_SECONDS = 1.0


@dataclass(frozen=True)
class Failure:
    """An attempt that failed."""

    message: str
    code: str
    is_temporary: bool
    maybe_done: bool = False
    status: int | None = None
    retry_after: float | None = None

    @property
    def is_hang(self) -> bool:
        return self.code == "timeout" and self.status is None

    def error(self, *, maybe_done: bool) -> WingbeatError:
        return WingbeatError(
            self.message, code=self.code, status=self.status, retry_after=self.retry_after, maybe_done=maybe_done
        )


def judge(url: str, request: Request, outcome: Response | NoResponse) -> dict[str, Any] | Failure:
    """Returns the body of a successful response, or else the failure."""
    target = f"{url}/api/{request.route}"
    is_command = request.body is not None
    if isinstance(outcome, NoResponse):
        code = "timeout" if outcome.is_timeout else "connection"
        message = f"{target}: no response: {'timed out' if outcome.is_timeout else outcome.reason}"
        return Failure(message, code, not outcome.is_certificate_error, is_command and outcome.was_sent)

    status = outcome.status
    body = _json_object(outcome.body)
    if status == 200 and body is not None:
        return body
    match body:
        case {"error": str(code), "field": _, "message": str(reason)}:
            is_unknown = request.route in REMOVALS if status == 503 else status >= 500
        case _:
            # A proxy's page is not quoted, because it may show the request's headers.
            code = "connection"
            reason = _describe_foreign(outcome)
            is_unknown = not 300 <= status < 500
    message = f"{target} returned {status}: {reason[:_MAX_MESSAGE_CHARACTERS]}"
    return Failure(message, code, status in _RETRIED_STATUSES, is_command and is_unknown, status, outcome.retry_after)


def pauses() -> Iterator[float]:
    """The seconds between attempts. They are random, so that callers who failed together do not return together."""
    longest = _FIRST_PAUSE_SECONDS
    while True:
        yield random.uniform(longest / 2, longest)
        longest = min(2 * longest, _MAX_PAUSE_SECONDS)


def _json_object(body: bytes | None) -> dict[str, Any] | None:
    try:
        value = json.loads(body or b"")
    except (ValueError, RecursionError):
        return None
    return value if isinstance(value, dict) else None


def _describe_foreign(response: Response) -> str:
    if response.body is None:
        return f"expected a response of at most {MAX_RESPONSE_BYTES} bytes, found more"
    if 300 <= response.status < 400:
        return "expected the API, found a redirect; pass the URL to which it leads"
    return "expected the JSON of Wingbeat's API, found another response; check the URL, the proxy and --api-key"
