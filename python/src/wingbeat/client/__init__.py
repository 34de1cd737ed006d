"""An asyncio client for bots and workers. It needs the `client` extra of this package."""

try:
    import websockets.asyncio.client as _  # noqa: F401
except ImportError as error:
    raise ImportError(
        "wingbeat.client needs the package websockets: run `pip install 'websockets>=15'`, "
        "or install this package with its `client` extra"
    ) from error

from ._socket import Message, Socket

__all__ = ["Message", "Socket"]
