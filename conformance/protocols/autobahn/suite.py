"""suite.py {fuzzingclient|fuzzingserver} SPEC.json  runs the test suite.

Many cases give the peer a second, or half of one. Twisted runs due timers before it writes or reads, so on the real
clock the peer fails if the suite itself is slow: busy with another connection, or waiting for a core. The suite's clock
therefore runs only while the suite waits for the peer.
"""

import json
import sys
import time

from twisted.internet import epollreactor

# The longest single wait, in seconds. If the process stands still during a wait, at most this much of that time counts.
MAX_WAIT = 0.05


class TimedPoller:
    """An epoll object that adds up how long it has waited."""

    def __init__(self, poller):
        self.poller = poller
        self.waited = 0.0

    def __getattr__(self, name):
        return getattr(self.poller, name)

    def poll(self, timeout, max_events):
        timeout = MAX_WAIT if timeout < 0 else min(timeout, MAX_WAIT)
        start = time.monotonic()
        events = self.poller.poll(timeout, max_events)
        self.waited += min(time.monotonic() - start, timeout)
        return events


def main(mode, path):
    # The reactor must be installed before anything imports it.
    epollreactor.install()
    import txaio
    from twisted.internet import reactor

    poller = reactor._poller = TimedPoller(reactor._poller)
    reactor.seconds = lambda: poller.waited
    txaio.use_twisted()
    txaio.config.loop = reactor
    from autobahntestsuite import fuzzing

    with open(path) as file:
        spec = json.load(file)
    if mode == "fuzzingclient":
        fuzzing.startClient(spec)
    elif mode == "fuzzingserver":
        fuzzing.startServer(spec, 0)
    else:
        raise SystemExit(__doc__)
    reactor.run()


main(*sys.argv[1:])
