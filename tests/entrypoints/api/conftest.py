"""Fixtures that serve the HTTP API on a real port and connect a `Client` through each transport."""

from contextlib import ExitStack

import pytest

from orderwright import Client
from tests.entrypoints.api.server import api_server


@pytest.fixture(autouse=True)
def _settings(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", "MAIN;WEST")
    monkeypatch.setenv("ORDERWRIGHT_BROKER_URL", "memory://")


@pytest.fixture(scope="module")
def api(module_database):
    with api_server(module_database) as server:
        yield server


@pytest.fixture(params=["postgresql", "http"])
def target(request, database):
    """The arguments for `Client.connect`. Both transports record the actor `api:shop`."""
    with ExitStack() as stack:
        if request.param == "http":
            server = stack.enter_context(api_server(database))
            yield {"url": server.url, "token": server.token}
        else:
            yield {"url": database, "by": "api:shop"}


@pytest.fixture
def client(target):
    with Client.connect(**target) as client:
        yield client
