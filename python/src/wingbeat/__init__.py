"""Sign tokens for a Wingbeat server, and call its HTTP API. Bots and workers connect with `wingbeat.client`."""

from wingbeat._api import Api
from wingbeat._async_api import AsyncApi
from wingbeat._error import WingbeatError
from wingbeat._token import sign_token

__all__ = ["Api", "AsyncApi", "WingbeatError", "sign_token"]
