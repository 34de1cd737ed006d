import subprocess
import sys
import tomllib
from inspect import getmembers, isfunction, signature
from pathlib import Path

import pytest

from wingbeat import Api, AsyncApi

PACKAGE = Path(__file__).parent.parent


def test_the_version_is_that_of_the_workspace():
    package = tomllib.loads((PACKAGE / "pyproject.toml").read_text())
    cargo = tomllib.loads((PACKAGE.parent / "Cargo.toml").read_text())
    assert package["project"]["version"] == cargo["workspace"]["package"]["version"]


@pytest.mark.parametrize("name", ["LICENSE-APACHE", "LICENSE-MIT"])
def test_the_licences_are_those_of_the_workspace(name):
    assert (PACKAGE / name).read_text() == (PACKAGE.parent / name).read_text()


def test_a_backend_does_not_need_the_extra():
    subprocess.run([sys.executable, "-c", "import sys; sys.modules['websockets'] = None; import wingbeat"], check=True)


def test_a_synchronous_program_does_not_load_aiohttp():
    subprocess.run([sys.executable, "-c", "import sys, wingbeat; assert 'aiohttp' not in sys.modules"], check=True)


def test_both_clients_have_the_same_methods_and_defaults():
    def methods(client):
        return {
            name: [
                (parameter.name, parameter.kind, parameter.default) for parameter in signature(f).parameters.values()
            ]
            for name, f in getmembers(client, isfunction)
            if name == "__init__" or not name.startswith("_")
        }

    assert methods(AsyncApi) == methods(Api)
