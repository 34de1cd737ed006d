"""Sign tokens for a Wingbeat server, and call its HTTP API.

Bots and workers connect with `wingbeat.client`. Tests replace the API with a fake from `wingbeat.testing`.
"""

from typing import TYPE_CHECKING

from wingbeat._api import Api
from wingbeat._error import AnswerFailed, WingbeatError
from wingbeat._lifecycle import Ending, Ticket
from wingbeat._token import sign_token

__all__ = ["AnswerFailed", "Api", "AsyncApi", "Ending", "Ticket", "WingbeatError", "sign_token"]

if TYPE_CHECKING:
    from wingbeat._async_api import AsyncApi
else:

    def __getattr__(name: str) -> object:
        """Imports `AsyncApi` only for programs that use it, because aiohttp takes longer to load than all the rest."""
        if name != "AsyncApi":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from wingbeat._async_api import AsyncApi

        return AsyncApi
