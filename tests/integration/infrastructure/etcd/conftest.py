"""Fixtures for clients of the shared etcd cluster, with a unique key prefix per test."""

from collections.abc import Iterator
from uuid import uuid4

import pytest

from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import build_config
from tests.integration.infrastructure.etcd.clients import Connect
from tests.kit.servers.etcd import EtcdCluster


@pytest.fixture
def connect(etcd: EtcdCluster) -> Iterator[Connect]:
    """Provide a factory for clients that share this test's key prefix."""
    prefix, clients = f"test-{uuid4().hex}", list[Etcd]()

    def connect(*, url: str = etcd.url, deadline_s: float = 5.0) -> Etcd:
        clients.append(Etcd(build_config(url, prefix=prefix), deadline_s=deadline_s))
        return clients[-1]

    yield connect
    for opened in clients:
        opened.close()


@pytest.fixture
def client(connect: Connect) -> Etcd:
    return connect()
