"""Checks the arguments of `Api` and `AsyncApi`. This file does no IO."""

import contextlib
import json

import urllib3

from wingbeat._arguments import seconds, text, wrong_type
from wingbeat._json import Encoder
from wingbeat._secret import Hidden, secret_text

# The server forgets an idempotency key after two minutes, and a retry may have to wait for the broker.
MAX_TIMEOUT_SECONDS = 60


class Settings:
    """No error quotes the URL or the key, because a caller may have swapped them."""

    def __init__(self, url: str, key: str, timeout: float, encoder: Encoder) -> None:
        parts = _parse_url(text("url", url))
        self.is_tls = parts.scheme == "https"
        self.host = (parts.host or "").strip("[]")
        self.port = parts.port or (443 if self.is_tls else 80)
        self.path = (parts.path or "").rstrip("/")
        self.url = parts.url.rstrip("/")

        key = secret_text("key", key)
        if not key or not all("!" <= character <= "~" for character in key):
            raise ValueError("key: expected visible ASCII characters, found none, a space or another character")
        # Each request has these in addition to its own.
        self.headers = {
            "Authorization": Hidden(f"Bearer {key}"),
            "User-Agent": "wingbeat-python",
            "Accept-Encoding": "identity",
        }

        self.timeout = seconds("timeout", timeout, MAX_TIMEOUT_SECONDS)
        if encoder is not None and not (isinstance(encoder, type) and issubclass(encoder, json.JSONEncoder)):
            raise wrong_type("encoder", "a subclass of json.JSONEncoder", encoder)
        self.encoder = encoder


def _parse_url(url: str) -> urllib3.util.Url:
    parts = urllib3.util.Url()
    with contextlib.suppress(ValueError):
        parts = urllib3.util.parse_url(url)
    if parts.scheme not in ("http", "https") or not parts.host or url.count("://") > 1:
        raise ValueError("url: expected http://HOST or https://HOST, with an optional port and path")
    if parts.auth or parts.query or parts.fragment:
        raise ValueError("url: expected only a host, a port and a path, found a user, a query or a fragment")
    return parts
