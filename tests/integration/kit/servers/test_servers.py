"""Smoke tests for the PostgreSQL, RabbitMQ and etcd fixtures."""

from collections.abc import Callable

import psycopg
import pytest
from kombu import Connection

from tests.kit.servers.etcd import EtcdCluster
from tests.kit.servers.rabbitmq import RabbitNode
from tests.kit.waiting import await_that


def test_database_fixtures_are_migrated_and_isolated(database: str, module_database: str) -> None:
    for dsn in (database, module_database):
        with psycopg.connect(dsn) as connection:
            connection.execute("CREATE TABLE mine (x int)")
            assert connection.execute("SELECT count(*) > 0 FROM orderwright_migrations").fetchone() == (True,)


def test_an_empty_database_has_no_schema(empty_database: str) -> None:
    with psycopg.connect(empty_database) as connection:
        assert connection.execute("SELECT to_regclass('orderwright_migrations')").fetchone() == (None,)


def test_the_broker_keeps_a_message_for_its_consumer(rabbitmq: str) -> None:
    with Connection(rabbitmq) as connection, connection.SimpleQueue("servers-kept") as queue:
        queue.put("hello")
        message = queue.get(timeout=10)
        assert message.payload == "hello"
        message.ack()


@pytest.mark.night
def test_durable_messages_survive_a_broker_crash(make_rabbitmq: Callable[[], RabbitNode]) -> None:
    node = make_rabbitmq()
    node.start()
    confirming = Connection(node.url, transport_options={"confirm_publish": True})
    with confirming as connection, connection.SimpleQueue("servers-durable") as queue:
        queue.put("survivor")
    node.kill()
    node.start()
    with Connection(node.url) as connection, connection.SimpleQueue("servers-durable") as queue:
        assert queue.get(timeout=10).payload == "survivor"


def test_isolated_etcd_leader_is_replaced(etcd: EtcdCluster) -> None:
    leader = etcd.leader()
    leader.cut_off()
    await_that(lambda: etcd.leader() is not leader, within_s=30.0)
    etcd.recover()
    assert len({(member.status() or {}).get("leader") for member in etcd.members}) == 1
