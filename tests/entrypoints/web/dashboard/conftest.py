"""The pages of one shop, asked as a browser asks."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import application
from tests.entrypoints.web.dashboard.browser import Browser


@pytest.fixture
def make_pages(database: str) -> Iterator[Callable[..., Any]]:
    """With settings of one's own."""
    made: list[Runtime] = []

    def make(**changes: object) -> Any:
        settings = load({"database_url": database, "broker_url": "memory://", **changes})[0]
        made.append(Runtime(settings))
        return application(made[-1])

    yield make
    for runtime in made:
        runtime.close()


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    """For what is done at a shell."""
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        yield runtime


@pytest.fixture
def pages(make_pages: Callable[..., Any]) -> Any:
    return make_pages()


@pytest.fixture
def here(pages: Any) -> Browser:
    """At the machine itself, while there are no users."""
    return Browser(pages).come_in(pages)
