"""Pytest plugin that prevents unit tests from using PostgreSQL, and groups the tests that share a slow server."""

from collections.abc import Generator
from typing import NoReturn

import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.servers.postgres import PostgresServer

BROKER_FIXTURES = {"rabbitmq", "make_rabbitmq"}
CLUSTER_FIXTURES = {"etcd_cluster", "pair"}


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests that share a broker or a cluster go to one xdist worker, so that it starts only once."""
    for item in items:
        fixtures = set(getattr(item, "fixturenames", ()))
        if BROKER_FIXTURES & fixtures:
            item.add_marker("rabbitmq")
            item.add_marker(pytest.mark.xdist_group("rabbitmq"))
        if CLUSTER_FIXTURES & fixtures:
            item.add_marker(pytest.mark.xdist_group("cluster"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """A hook instead of a fixture, so that the check also covers module and session fixtures."""
    with pytest.MonkeyPatch.context() as patch:
        if item.nodeid.startswith("tests/unit/"):
            patch.setattr(EmbeddedPostgres, "start", _reject_database)
            patch.setattr(PostgresServer, "_create", _reject_database)
        return (yield)


def _reject_database(*_: object) -> NoReturn:
    pytest.fail("A unit test cannot use PostgreSQL. Move the test to tests/integration.")
