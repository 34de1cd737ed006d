"""The clock of all timeouts. It keeps running while a test freezes the time, and while the machine sleeps."""

import sys
import time
from collections.abc import Callable
from functools import partial

# freezegun replaces `time.monotonic`, even in modules that have imported it, but it leaves `clock_gettime` alone.
now: Callable[[], float]
if sys.platform == "win32":
    now = partial(time.monotonic)
elif sys.platform == "linux":
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
else:
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)
