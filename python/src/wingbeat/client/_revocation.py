"""The way back into a topic for which the server has revoked the user's tokens."""

import asyncio
import random
import time

from ._token import Renewal
from ._wire import Incoming, field

# A token's `iat` is in whole seconds, so a revocation also covers the tokens that are signed later in its second.
_COVERED_SECONDS = 1
# Spreads the requests for tokens of all revoked clients.
_JITTER_SECONDS = (0.1, 0.5)
# A second revocation may have hit the first fresh token, but the function may also return the same token forever.
_MAX_TOKENS = 3


class Revocation:
    """Lasts from the close that says `revoked` until the next successful join."""

    def __init__(self) -> None:
        self._covers_until = time.monotonic() + _COVERED_SECONDS
        self._token_number = 1

    async def wait_for_token(self, renewal: Renewal | None) -> None:
        """Returns when the connection has a token that the revocation doesn't cover. A guest only waits."""
        if (seconds := self._covers_until - time.monotonic()) > 0:
            await asyncio.sleep(seconds + random.uniform(*_JITTER_SECONDS))
        if renewal:
            await renewal.renew_after(self._covers_until)

    def handle_refusal(self, reply: Incoming) -> bool:
        """Returns whether the channel may try another join."""
        if reply.is_temporary:
            return True
        if field(reply.response, "stale") != "socket" or self._token_number == _MAX_TOKENS:
            return False
        self._token_number += 1
        self._covers_until = time.monotonic() + _COVERED_SECONDS
        return True
