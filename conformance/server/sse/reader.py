"""Follows the stream at a URL, and prints the data of each event as a line. The library resumes by itself."""

import sys

from ld_eventsource import SSEClient
from ld_eventsource.config import ErrorStrategy, RetryDelayStrategy


def main(url: str) -> None:
    client = SSEClient(
        url,
        # By default, the library gives up at the first error, and doubles its delay.
        error_strategy=ErrorStrategy.always_continue(),
        retry_delay_strategy=RetryDelayStrategy.default(max_delay=1),
    )
    for event in client.events:
        if event.event == "message":
            print(event.data, flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
