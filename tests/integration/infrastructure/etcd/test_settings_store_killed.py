"""Settings store contract tests that run while etcd members are repeatedly killed and restarted."""

import random
import threading
from collections.abc import Iterator
from contextlib import closing
from uuid import uuid4

import pytest

from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import build_config
from orderwright.infrastructure.etcd.settings_store import EtcdSettings
from tests.kit.contracts import settings as contract
from tests.kit.servers.etcd import EtcdCluster

pytestmark = pytest.mark.night

PAUSE_S = 0.5


@pytest.fixture(scope="module", autouse=True)
def restart_members(etcd_cluster: EtcdCluster) -> Iterator[None]:
    """Kill and restart members in the background, choosing the leader at least half of the time."""
    rng, stop, killed = random.Random(3), threading.Event(), list[int]()

    def kill_and_start() -> None:
        while not stop.is_set():
            victim = rng.choice([etcd_cluster.leader(), rng.choice(etcd_cluster.members)])
            victim.kill()
            killed.append(victim.number)
            stop.wait(PAUSE_S)
            victim.start()
            etcd_cluster.recover()
            stop.wait(PAUSE_S)

    thread = threading.Thread(target=kill_and_start)
    thread.start()
    yield
    stop.set()
    thread.join(60)
    etcd_cluster.recover()
    assert killed


@pytest.fixture(scope="module")
def prefix() -> str:
    return f"test-{uuid4().hex}"


@pytest.fixture
def store(etcd_cluster: EtcdCluster, prefix: str) -> Iterator[EtcdSettings]:
    with closing(EtcdSettings(Etcd(build_config(etcd_cluster.url, prefix=prefix)))) as store:
        yield store


@pytest.fixture
def other(etcd_cluster: EtcdCluster, prefix: str) -> Iterator[EtcdSettings]:
    with closing(EtcdSettings(Etcd(build_config(etcd_cluster.url, prefix=prefix)))) as store:
        yield store


class TestChanging(contract.UpdateContract):
    """Run the contract while members are killed."""


class TestHistory(contract.HistoryContract):
    """Run the contract while members are killed."""


class TestWaiting(contract.WatchContract):
    """Run the contract while members are killed."""


class TestConcurrency(contract.ConcurrencyContract):
    """Run the contract while members are killed."""
