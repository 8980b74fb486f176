"""Fixtures for browser tests. Each module has its own installation."""

from collections.abc import Iterator

import pytest
from selenium.webdriver import Chrome

from tests.kit.servers.chromium import chromium, required_chromium
from tests.kit.web.dashboard_server import DashboardServer, open_shop
from tests.kit.web.driver import DashboardDriver


@pytest.fixture(scope="module")
def browser() -> Iterator[Chrome]:
    with chromium(required_chromium()) as browser:
        yield browser


@pytest.fixture(scope="module")
def shop(browser: Chrome, module_database: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[DashboardServer]:
    with open_shop(tmp_path_factory.mktemp("shop"), module_database) as shop:
        yield shop


@pytest.fixture
def user(browser: Chrome, shop: DashboardServer) -> DashboardDriver:
    """A local user who opened the startup link."""
    user = DashboardDriver(browser, shop.address)
    user.start()
    return user
