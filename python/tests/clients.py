"""Lets one test run with `Api` and with `AsyncApi`."""

import pytest

from wingbeat import WingbeatError


class Blocking:
    """Runs each method of an `AsyncApi` to its end, always on the same event loop."""

    def __init__(self, api, runner):
        self.api = api
        self._runner = runner

    def __getattr__(self, name):
        return lambda *arguments: self._runner.run(getattr(self.api, name)(*arguments))


def failure(call, *arguments):
    with pytest.raises(WingbeatError) as caught:
        call(*arguments)
    return caught.value
