"""The connections, locks and threads of an `Api`, none of which survives a fork."""

import os
from concurrent.futures import ThreadPoolExecutor

from wingbeat._call import Caller
from wingbeat._pool import Pool, Server
from wingbeat._sender import Sender

_ASYNC_THREADS = 32


class Session:
    """What one process uses. Connections and threads start when they are first needed."""

    def __init__(self, server: Server, timeout: float) -> None:
        self.pool = Pool(server)
        self.caller = Caller(self.pool)
        self.sender = Sender(self.caller, timeout)
        self.threads = ThreadPoolExecutor(_ASYNC_THREADS, "wingbeat")

    def close(self) -> None:
        self.sender.close()
        threads = self.threads
        self.threads = ThreadPoolExecutor(_ASYNC_THREADS, "wingbeat")
        threads.shutdown()
        self.pool.close()


class Sessions:
    """Gives each process its own session. Processes that shared a connection would read each other's responses."""

    def __init__(self, server: Server, timeout: float) -> None:
        self.server = server
        self.timeout = timeout
        self._by_process: dict[int, Session] = {}

    def current(self) -> Session:
        # This takes no lock, because a fork could copy it while it is locked. `setdefault` is atomic.
        process_id = os.getpid()
        if session := self._by_process.get(process_id):
            return session
        for inherited in self._by_process.copy().keys() - {process_id}:
            self._by_process.pop(inherited, None)
        return self._by_process.setdefault(process_id, Session(self.server, self.timeout))
