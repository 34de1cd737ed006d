"""Follows server-sent events with requests."""

import json
import logging
import random
import time

import requests

logger = logging.getLogger(__name__)


def subscribe(url, token, on_event):
    last_id = ""
    while True:
        retry_ms = random.randint(1000, 5000)
        try:
            headers = {"Authorization": f"Bearer {token()}", "Last-Event-ID": last_id}
            with requests.get(url, headers=headers, stream=True, timeout=35) as response:
                response.raise_for_status()
                fields = {}
                for line in response.iter_lines(chunk_size=None):
                    name, _, value = line.partition(b": ")
                    fields[name] = value
                    if not line:  # Only the empty line completes an event.
                        last_id = fields.get(b"id", last_id)
                        retry_ms = int(fields.get(b"retry", retry_ms))
                        if b"data" in fields and b"event" not in fields:
                            on_event(json.loads(fields[b"data"]))
                        fields = {}
        except requests.RequestException as error:
            logger.info("the stream has failed: %s", error)
        time.sleep(retry_ms / 1000)
