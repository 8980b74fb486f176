"""Fixtures for the EasyPost adapter."""

from contextlib import ExitStack, closing

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.infrastructure.gateways.adapter_selection import build_router
from tests.kit.servers.easypost import FakeEasyPost


@pytest.fixture
def account():
    with closing(FakeEasyPost()) as account:
        yield account


@pytest.fixture
def make_router(account):
    """Build the adapter from settings, as a worker does."""

    def make(shipments=None, **changes):
        values = {
            **account.settings("north"),
            "warehouses": "north",
            "warehouse_service": "manual",
            "gateway_url": account.url,
            **changes,
        }
        return build_router(load(values, environment={})[0], stack, None, shipments)

    with ExitStack() as stack:
        yield make
