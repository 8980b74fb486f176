"""Fixtures for the dashboard application and its test client."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import application
from tests.kit.web.browser import Browser


@pytest.fixture
def make_dashboard(database: str) -> Iterator[Callable[..., Any]]:
    """Return a factory that creates a dashboard with settings overrides."""
    runtimes: list[Runtime] = []

    def make(**changes: object) -> Any:
        settings = load({"database_url": database, "broker_url": "memory://", **changes})[0]
        runtimes.append(Runtime(settings))
        return application(runtimes[-1])

    yield make
    for runtime in runtimes:
        runtime.close()


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    """A separate runtime, for changes made outside the dashboard."""
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        yield runtime


@pytest.fixture
def dashboard(make_dashboard: Callable[..., Any]) -> Any:
    return make_dashboard()


@pytest.fixture
def admin(dashboard: Any) -> Browser:
    """A local client with admin access through the startup key."""
    return Browser(dashboard).open_startup_link(dashboard)
