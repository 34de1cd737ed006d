"""Runs the async tests of the client, and starts the reference app, whose path is in WINGBEAT_REFERENCE_APP."""

import asyncio
import inspect
import os
import subprocess

import pytest

from wingbeat.client import _backoff

PATIENCE_SECONDS = 60
"""Only ends a test that hangs."""


def pytest_pyfunc_call(pyfuncitem):
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None

    async def run():
        async with asyncio.timeout(PATIENCE_SECONDS):
            await test(**{name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters})

    asyncio.run(run())
    return True


@pytest.fixture
def short_delays(monkeypatch):
    monkeypatch.setattr(_backoff, "_RANGES", [(0.02, 0.04)])


@pytest.fixture
def server(serve, short_delays):
    """The standalone server. Only `log:*` has a history."""
    return serve("--allow", "chat:*=send", "--allow", "log:*=send", "--history", "log:*=1000/5m")


@pytest.fixture
def app(short_delays):
    """The socket URL of the reference app, which has what the standalone server lacks: binary data and crashes."""
    binary = os.environ.get("WINGBEAT_REFERENCE_APP")
    assert binary, "expected the variable WINGBEAT_REFERENCE_APP; run the suite with `cargo xtask test`"
    with subprocess.Popen([binary], stdout=subprocess.PIPE, text=True) as process:
        address = next(line for line in process.stdout if line.startswith("listening on ")).split()[2]
        yield f"ws://{address.removeprefix('http://')}/socket"
        process.kill()
