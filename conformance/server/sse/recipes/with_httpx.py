"""Follows server-sent events with httpx-sse."""

import logging
import random
import time

import httpx
from httpx_sse import connect_sse

logger = logging.getLogger(__name__)


def subscribe(url, token, on_event):
    last_id = ""
    with httpx.Client(timeout=35) as client:
        while True:
            retry_ms = random.randint(1000, 5000)
            try:
                headers = {"Authorization": f"Bearer {token()}", "Last-Event-ID": last_id}
                with connect_sse(client, "GET", url, headers=headers) as source:
                    source.response.raise_for_status()
                    for event in source.iter_sse():
                        last_id = event.id or last_id
                        retry_ms = event.retry or retry_ms
                        if event.data and event.event == "message":
                            on_event(event.json())
            except httpx.HTTPError as error:
                logger.info("the stream has failed: %s", error)
            time.sleep(retry_ms / 1000)
