"""The background threads that all `Api` objects of a process share. They end when idle, and never delay an exit."""

import asyncio
import math
import queue
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

from wingbeat._clock import now
from wingbeat._process import PerProcess

_IDLE_SECONDS = 1

_Result = TypeVar("_Result")


class Workers:
    """Runs each job at once. A `ThreadPoolExecutor` would make the exit wait for a lookup that hangs."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        # One item for each thread that is free. Unlike a counter, a deque needs no lock.
        self._free: deque[None] = deque()

    def start(self, job: Callable[[], object], on_end: Callable[[], object]) -> None:
        def run() -> None:
            job()
            # The thread is free before `on_end` lets the caller make its next call.
            self._free.append(None)
            on_end()

        if not self._take_free():
            try:
                threading.Thread(target=self._work, name="wingbeat-request", daemon=True).start()
            except RuntimeError:  # Python starts no threads while it exits.
                job()
                on_end()
                return
        self._jobs.put(run)

    def _take_free(self) -> bool:
        try:
            self._free.pop()
        except IndexError:
            return False
        return True

    def _work(self) -> None:
        while True:
            try:
                self._jobs.get(timeout=_IDLE_SECONDS)()
            except queue.Empty:
                if self._take_free():
                    return


class Alarms:
    """Calls functions at times of the real clock. The timers of an event loop stop while a test freezes the time."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._times: dict[Callable[[], object], float] = {}
        # When the thread looks at the alarms again. It is infinite while there is no thread.
        self._check_at = math.inf

    def set(self, function: Callable[[], object], at: float) -> None:
        with self._lock:
            if self._check_at == math.inf:
                threading.Thread(target=self._run, name="wingbeat-alarms", daemon=True).start()
            self._times[function] = at
            if at < self._check_at:
                self._check_at = min(at, now() + _IDLE_SECONDS)
                self._changed.notify()

    def clear(self, function: Callable[[], object]) -> None:
        # This takes no lock, because the garbage collector may call it for a task while this thread holds the lock.
        self._times.pop(function, None)

    def _run(self) -> None:
        with self._lock:
            while True:
                self._changed.wait(self._check_at - now())
                if not self._ring():
                    return

    def _ring(self) -> bool:
        """Calls the functions that are due. Returns False if there were no alarms."""
        time = now()
        times = self._times.copy()
        self._check_at = time + _IDLE_SECONDS if times else math.inf
        for function, at in times.items():
            if at > time:
                self._check_at = min(self._check_at, at)
            else:
                self.clear(function)
                function()
        return bool(times)


workers = PerProcess(Workers)
alarms = PerProcess(Alarms)


def in_worker(function: Callable[[], _Result]) -> asyncio.Future[_Result]:
    """Like `asyncio.to_thread`, but never waits for the application's thread pool."""
    result: Future[_Result] = Future()
    result.set_running_or_notify_cancel()

    def job() -> None:
        try:
            result.set_result(function())
        except Exception as error:  # noqa: BLE001 - The caller gets it.
            result.set_exception(error)

    workers.get().start(job, lambda: None)
    return asyncio.wrap_future(result)


def has_event_loop() -> bool:
    """Whether an event loop is running in this thread."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
