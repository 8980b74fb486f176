"""Tests for multi-node broker URLs: validation, connection order and failover."""

import socket
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from orderwright.domain.errors import BrokerUnavailable, Misconfigured
from orderwright.infrastructure.messaging import amqp_connection
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.settings import BrokerSettings

ONE, TWO, THREE = "amqp://one.example", "amqp://two.example", "amqp://three.example"


@pytest.fixture(autouse=True)
def _reset_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(amqp_connection, "_failed_at", {})


@pytest.fixture
def unresponsive_node() -> Iterator[str]:
    """Provide the URL of a server that accepts connections but never responds."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"amqp://guest:guest@127.0.0.1:{listener.getsockname()[1]}//"


def test_any_node_can_be_tried_first() -> None:
    assert {amqp_connection.connection_order([ONE, TWO, THREE])[0] for _ in range(200)} == {ONE, TWO, THREE}


def test_a_node_that_has_just_failed_is_tried_last() -> None:
    amqp_connection.record_failure(ONE)
    amqp_connection.record_failure(TWO)
    assert all(amqp_connection.connection_order([ONE, TWO, THREE]) == [THREE, ONE, TWO] for _ in range(50))


def test_a_url_may_name_several_nodes() -> None:
    assert BrokerSettings(url=f"{ONE}; {TWO};").nodes == (ONE, TWO)


@pytest.mark.parametrize(
    ("url", "why"),
    [
        ("amqp://one.example;amqps://two.example", "the same scheme"),
        ("amqp://one.example;pgmq://two.example", "the same scheme"),
        ("amqps://;amqps://two.example", "has no host"),
    ],
)
def test_invalid_node_lists_are_rejected(url: str, why: str) -> None:
    with pytest.raises(Misconfigured, match=why):
        connect(BrokerSettings(url=url))


def test_missing_certificate_file_is_rejected_before_connecting(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="broker_ca: there is no file"):
        connect(BrokerSettings(url="amqps://one.example", ca=tmp_path / "ca.crt"))


def test_certificates_without_tls_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="cannot be used with amqp://"):
        connect(BrokerSettings(url=ONE, ca=tmp_path))


def test_unresponsive_node_fails_over_to_the_next(rabbitmq: str, unresponsive_node: str) -> None:
    broker = connect(BrokerSettings(url=f"{unresponsive_node};{rabbitmq}", connect_timeout_s=0.3))
    for _ in range(10):
        with broker.publisher() as publisher:
            assert publisher.depth("ow_there_is_none") is None


def test_connection_fails_if_no_node_responds(unresponsive_node: str) -> None:
    broker: Broker = connect(replace(BrokerSettings(url=unresponsive_node), connect_timeout_s=0.2))
    with broker.publisher() as publisher, pytest.raises(BrokerUnavailable):
        publisher.depth("ow_test")


def test_guest_logins_and_unencrypted_hosts_are_detected() -> None:
    settings = BrokerSettings(url="amqp://guest:guest@one.example;amqp://127.0.0.1;amqp://worker:secret@[::1]:5672")
    assert settings.unencrypted_hosts == ("one.example",)
    assert settings.guest_hosts == ("one.example", "127.0.0.1")
    assert BrokerSettings(url="amqps://worker:secret@one.example").unencrypted_hosts == ()
    assert BrokerSettings(url="pgmq://").guest_hosts == BrokerSettings(url="memory://").unencrypted_hosts == ()


def test_pyamqp_is_another_name_for_unencrypted_amqp() -> None:
    settings = BrokerSettings(url=f"py{ONE};{TWO}")
    assert (settings.nodes, settings.unencrypted_hosts) == ((ONE, TWO), ("one.example", "two.example"))


def test_a_refused_connection_names_the_address_but_not_the_password() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        with pytest.raises(BrokerUnavailable, match=f"cannot connect to RabbitMQ at {address} .*broker_url") as raised:
            connect(BrokerSettings(url=f"amqp://user:secret@{address}//")).declare([])
    assert "secret" not in str(raised.value)
