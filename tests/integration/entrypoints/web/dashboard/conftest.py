"""Fixtures for the dashboard application and its test client."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.dashboard.app import Dashboard
from tests.kit.fixtures.dashboard import make_dashboard  # noqa: F401
from tests.kit.web.browser import Browser
from tests.kit.web.staff import Staff


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    """A separate runtime, for changes made outside the dashboard."""
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        yield runtime


@pytest.fixture
def dashboard(make_dashboard: Callable[..., Any]) -> Any:  # noqa: F811
    return make_dashboard()


@pytest.fixture
def admin(dashboard: Any) -> Browser:
    """A local client with admin access through the startup key."""
    return Browser(dashboard).open_startup_link(dashboard)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server: Any) -> str:
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings() -> dict[str, object]:
    return {"warehouse_service": "manual"}


@pytest.fixture
def staff(orderwright_pipeline: Any) -> Iterator[Staff]:  # noqa: F811
    """An admin on the dashboard of the public test pipeline."""
    with Runtime(load()[0]) as runtime:
        dashboard = Dashboard(runtime)
        yield Staff(orderwright_pipeline, Browser(dashboard).open_startup_link(dashboard))
