"""Broker contract tests for the in-memory broker."""

import random

import pytest

from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.contracts.broker import BrokerContract


class TestMemoryBroker(BrokerContract):
    @pytest.fixture
    def broker(self) -> Broker:
        return connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))

    def delete_queue(self, broker: Broker, queue: str) -> None:
        connection = broker._new_connection(consuming=False)
        connection.open()
        connection.channel.registry.queues.pop(queue)
        connection.close()

    def test_namespaces_are_isolated(self, broker: Broker, queue: str) -> None:
        with broker.publisher() as here, connect(BrokerSettings(url="memory:///elsewhere")).publisher() as elsewhere:
            here.publish([Outbound(queue=queue, body=b"1")])
            assert (here.depth(queue), elsewhere.depth(queue)) == (1, None)
