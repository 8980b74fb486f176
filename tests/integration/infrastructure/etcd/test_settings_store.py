"""Settings store contract tests on a three-member etcd cluster, plus recovery from data loss."""

from uuid import uuid4

import pytest

from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.domain.errors import CommandRefused
from orderwright.infrastructure.etcd.settings_store import EtcdSettings
from tests.integration.infrastructure.etcd.clients import Connect
from tests.kit.contracts import settings as contract
from tests.kit.contracts.settings import put
from tests.kit.contracts.settings_state_machine import run_settings_machine
from tests.kit.servers.etcd import EtcdCluster


@pytest.fixture
def store(connect: Connect) -> EtcdSettings:
    return EtcdSettings(connect())


@pytest.fixture
def other(connect: Connect) -> EtcdSettings:
    return EtcdSettings(connect())


class TestChanging(contract.UpdateContract):
    """Run the contract against etcd."""


class TestHistory(contract.HistoryContract):
    """Run the contract against etcd."""


class TestWaiting(contract.WatchContract):
    """Run the contract against etcd."""


class TestConcurrency(contract.ConcurrencyContract):
    """Run the contract against etcd."""


def test_random_operations_match_the_model(store: EtcdSettings, other: EtcdSettings) -> None:
    run_settings_machine(store, other, max_examples=10, stateful_step_count=10)


def test_restore_after_a_wipe_uses_a_version_above_all_earlier_ones(
    etcd: EtcdCluster, store: EtcdSettings, other: EtcdSettings
) -> None:
    cached = [put(store, {"batch": number + 1}) for number in range(3)][-1]
    etcd.wipe()
    assert store.read() == Revision()
    assert put(store, {"batch": 9}).version < cached.version
    request = uuid4().hex
    restored = store.restore(cached, who="cli:ada", why="wiped", request=request)
    assert (restored.version > cached.version, restored.values) == (True, cached.values)
    assert (
        store.restore(Revision(version=restored.version + 1), who="cli:ada", why="again", request=request) == restored
    )
    assert other.wait(cached.version, 0.0) == restored
    assert [change.version for change in store.history(limit=2)] == [restored.version, 1]
    with pytest.raises(CommandRefused, match="nothing to restore"):
        other.restore(cached, who="cli:ada", why="wiped", request=uuid4().hex)
