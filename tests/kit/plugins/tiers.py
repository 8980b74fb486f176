"""Pytest plugin that marks each test by the servers it needs, and prevents unit tests from using PostgreSQL."""

from collections.abc import Generator
from typing import NoReturn

import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.servers.postgres import PostgresServer

BROKER_FIXTURES = {"rabbitmq", "make_rabbitmq"}
CLUSTER_FIXTURES = {"etcd_cluster", "pair"}
PROCESS_FIXTURES = {
    "make_postgres",
    "program",
    "simulator",
    "shared_simulator",
    "installed",
    *BROKER_FIXTURES,
    *CLUSTER_FIXTURES,
}
SLOW_FIXTURES = {"make_postgres", *CLUSTER_FIXTURES}
SLOW_MARKERS = {"rabbitmq", "e2e", "night"}
INTEGRATION_PATHS = ("tests/faults/", "tests/integration/", "tests/system/")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests that share a broker or a cluster also go to one xdist worker, so that it starts only once."""
    for item in items:
        fixtures = set(getattr(item, "fixturenames", ()))
        if BROKER_FIXTURES & fixtures:
            item.add_marker("rabbitmq")
            item.add_marker(pytest.mark.xdist_group("rabbitmq"))
        if CLUSTER_FIXTURES & fixtures:
            item.add_marker(pytest.mark.xdist_group("cluster"))
        if SLOW_FIXTURES & fixtures or SLOW_MARKERS & _markers(item):
            item.add_marker("slow")
        if PROCESS_FIXTURES & fixtures or hasattr(getattr(item, "module", None), "subprocess"):
            item.add_marker("process")
        if item.nodeid.startswith(INTEGRATION_PATHS):
            item.add_marker("integration")
        if "postgres_server" not in fixtures and not {"slow", "process", "integration"} & _markers(item):
            item.add_marker("unit")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """A hook instead of a fixture, so that the check also covers module and session fixtures."""
    with pytest.MonkeyPatch.context() as patch:
        if item.get_closest_marker("unit"):
            patch.setattr(EmbeddedPostgres, "start", _reject_database)
            patch.setattr(PostgresServer, "_create", _reject_database)
        return (yield)


def _reject_database(*_: object) -> NoReturn:
    pytest.fail("A unit test cannot use PostgreSQL. Request the `database` fixture or mark the test `integration`.")


def _markers(item: pytest.Item) -> set[str]:
    return {mark.name for mark in item.iter_markers()}
