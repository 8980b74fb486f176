"""Tests for RabbitMQ connections over TLS, including certificate verification."""

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from orderwright.application.back_office.doctor.installation import queues
from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.admin import queue_health
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, receiving
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.ports import close_listener
from tests.kit.servers.rabbitmq import RabbitNode, required_script
from tests.kit.waiting import await_that

pytestmark = [pytest.mark.rabbitmq, pytest.mark.xdist_group("rabbitmq")]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[RabbitNode]:
    node = RabbitNode(tmp_path_factory.mktemp("rabbitmq-tls"), required_script(), certificates=certificates)
    node.start()
    yield node
    node.stop()


@pytest.fixture
def broker(node: RabbitNode, certificates: Certificates) -> Broker:
    return connect(BrokerSettings(url=node.url, ca=certificates.ca))


def test_idle_consumer_receives_messages_over_tls(broker: Broker) -> None:
    inbox = Inbox()
    with broker.publisher() as publisher, receiving(broker, "ow_tls", inbox):
        for number in range(3):
            publisher.publish([Outbound(queue="ow_tls", body=b"%d" % number * 10_000)] * 20)
            assert inbox.wait_for(20 * (number + 1))


def test_valid_client_certificate_is_accepted(broker: Broker, certificates: Certificates) -> None:
    certificate, key = certificates.client("worker")
    with connect(replace(broker.settings, certificate=certificate, key=key)).publisher() as publisher:
        assert publisher.depth("ow_nothing") is None


def test_broker_rejects_a_client_certificate_from_another_ca(broker: Broker, certificates: Certificates) -> None:
    certificate, key = certificates.untrusted_ca().client("worker")
    with (
        connect(replace(broker.settings, certificate=certificate, key=key)).publisher() as publisher,
        pytest.raises(BrokerUnavailable),
    ):
        publisher.depth("ow_nothing")


def test_broker_certificate_from_another_ca_is_rejected_with_advice(broker: Broker, certificates: Certificates) -> None:
    untrusted = connect(replace(broker.settings, ca=certificates.untrusted_ca().ca))
    with (
        untrusted.publisher() as publisher,
        pytest.raises(BrokerUnavailable, match="cannot verify the broker certificate.*broker_ca"),
    ):
        publisher.depth("ow_nothing")


def test_system_trust_store_is_the_default(broker: Broker) -> None:
    with (
        connect(replace(broker.settings, ca=None)).publisher() as publisher,
        pytest.raises(BrokerUnavailable, match="cannot verify the broker certificate"),
    ):
        publisher.depth("ow_nothing")


@pytest.mark.parametrize("defect", ["self-signed", "for another host"])
def test_invalid_broker_certificate_is_rejected(
    defect: str, certificates: Certificates, make_tls_listener: Callable[[tuple[Path, Path]], int]
) -> None:
    pair = (
        certificates.self_signed() if defect == "self-signed" else certificates.server("other", hosts=["other.example"])
    )
    url = f"amqps://worker:secret@localhost:{make_tls_listener(pair)}//"
    broker = connect(BrokerSettings(url=url, ca=certificates.ca))
    with (
        broker.publisher() as publisher,
        pytest.raises(BrokerUnavailable, match="cannot verify the broker certificate") as caught,
    ):
        publisher.depth("ow_nothing")
    assert "secret" not in str(caught.value)


def doctor_advice(settings: BrokerSettings) -> str:
    with connect(settings).publisher() as publisher:
        return " ".join(finding.fix for finding in queues(lambda: queue_health(publisher, []), "RabbitMQ"))


def test_doctor_advises_renewing_an_expired_broker_certificate(
    certificates: Certificates, make_tls_listener: Callable[[tuple[Path, Path]], int]
) -> None:
    url = f"amqps://127.0.0.1:{make_tls_listener(certificates.expired())}//"
    settings = BrokerSettings(url=url, ca=certificates.ca)
    await_that(lambda: doctor_advice(settings).startswith("renew the broker's"), lambda: doctor_advice(settings))


def test_doctor_names_the_setting_of_an_expired_client_certificate(broker: Broker, certificates: Certificates) -> None:
    certificate, key = certificates.expired()
    settings = replace(broker.settings, certificate=certificate, key=key)
    await_that(lambda: "broker_cert" in doctor_advice(settings), lambda: doctor_advice(settings))


def test_tls_connection_to_a_plaintext_port_fails(rabbitmq: str, certificates: Certificates) -> None:
    broker = connect(BrokerSettings(url=rabbitmq.replace("amqp://", "amqps://"), ca=certificates.ca))
    with broker.publisher() as publisher, pytest.raises(BrokerUnavailable, match="TLS handshake failed"):
        publisher.depth("ow_nothing")


def test_consumer_logs_an_untrusted_broker_and_keeps_retrying(
    broker: Broker, certificates: Certificates, caplog: pytest.LogCaptureFixture
) -> None:
    inbox = Inbox()
    untrusted = connect(replace(broker.settings, ca=certificates.untrusted_ca().ca))
    consumer = untrusted.consumer(["ow_tls"], on_unreadable=inbox.reject)
    consumer.start(inbox.accept)
    await_that(lambda: "cannot verify the broker certificate" in caplog.text, within_s=TIMEOUT_S)
    failed = consumer._connection  # the log repeats a reason only once a minute
    await_that(lambda: consumer._connection is not failed, within_s=TIMEOUT_S)
    assert not consumer.connected
    assert consumer.stop(TIMEOUT_S)


@pytest.fixture
def make_tls_listener() -> Iterator[Callable[[tuple[Path, Path]], int]]:
    """Provide a factory that starts a handshake-only TLS server and returns its port."""
    with ExitStack() as stack:

        def make(pair: tuple[Path, Path]) -> int:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(*pair)
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            thread = threading.Thread(target=_serve_handshakes, args=(listener, context))
            thread.start()
            stack.callback(thread.join, TIMEOUT_S)
            stack.callback(close_listener, listener)
            return int(listener.getsockname()[1])

        yield make


def _serve_handshakes(listener: socket.socket, context: ssl.SSLContext) -> None:
    with suppress(OSError):
        while True:
            accepted, _ = listener.accept()
            accepted.settimeout(TIMEOUT_S)
            with accepted, suppress(OSError):
                context.wrap_socket(accepted, server_side=True).close()
