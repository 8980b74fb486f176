"""Pytest plugin that assigns the tests to tiers and processes, and prevents unit tests from using PostgreSQL."""

from collections.abc import Generator
from typing import NoReturn

import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.servers.postgres import PostgresServer

BROKER_FIXTURES = {"rabbitmq", "make_rabbitmq"}
CLUSTER_FIXTURES = {"etcd_cluster", "pair"}
QUICK_TESTS = ("tests/unit/", "tests/features/")
SHOP_TESTS = "tests/features/shops/"  # each one starts a fake shop
LONG_TESTS = ("tests/faults/", "tests/features/", "tests/system/")


def pytest_configure(config: pytest.Config) -> None:
    config.option.loadscopereorder = False  # xdist would start with the groups that have the most tests


def pytest_itemcollected(item: pytest.Item) -> None:
    if not item.nodeid.startswith(QUICK_TESTS) or item.nodeid.startswith(SHOP_TESTS):
        item.add_marker("slow")
    if item.get_closest_marker("further_cases_at_night") and any(item.callspec.indices.values()):
        item.add_marker("night")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Send tests to one xdist worker if they share a broker, a cluster or the fixtures of a module.

    The longest groups start first, so that no process has much left to do when the others have finished. Even quick
    tests are grouped, because the time that xdist spends on scheduling grows with the square of the number of groups.
    """
    for item in items:
        fixtures = set(getattr(item, "fixturenames", ()))
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        requests_broker = item.nodeid.startswith("tests/system/e2e/") and "rabbitmq" in parameters
        if BROKER_FIXTURES & fixtures or requests_broker:
            item.add_marker("rabbitmq")
            item.add_marker(pytest.mark.xdist_group("rabbitmq"))
        if CLUSTER_FIXTURES & fixtures:
            item.add_marker(pytest.mark.xdist_group("cluster"))
        if item.nodeid.startswith("tests/system/upgrade/"):  # they share the earlier releases
            item.add_marker(pytest.mark.xdist_group("upgrade"))
    grouped_files = {item.path for item in items if _has_group(item)}
    items.sort(key=lambda item: (item.path not in grouped_files, not item.nodeid.startswith(LONG_TESTS)))
    for item in items:
        if not _has_group(item) and not item.get_closest_marker("night"):
            item.add_marker(pytest.mark.xdist_group(item.path.stem))


def _has_group(item: pytest.Item) -> bool:
    return item.get_closest_marker("xdist_group") is not None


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
