"""Broker contract tests for RabbitMQ quorum queues, plus queue limits and node failures."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from struct import pack

import pytest
from kombu import Connection

from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.amqp_connection import AmqpConnection
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.hardening import accept_all
from orderwright.infrastructure.messaging.publisher import KombuPublisher
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.contracts.broker import BrokerContract
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, receiving, send_raw
from tests.kit.contracts.poison_messages import PoisonMessageContract
from tests.kit.servers.selection import Node
from tests.kit.waiting import await_that

FULL = {"x-max-length": 0, "x-overflow": "reject-publish"}


def settings_for(url: str) -> BrokerSettings:
    return BrokerSettings(url=url, confirm_timeout_s=2.0, io_timeout_s=2.0, connect_timeout_s=2.0, heartbeat_s=2)


@contextmanager
def frozen(node: Node) -> Iterator[None]:
    """Suspend the node's process. Its sockets stay open."""
    node.freeze()
    try:
        yield
    finally:
        node.thaw()


class StuckChannelConnection(AmqpConnection):
    """Simulate a channel that is stuck after a leader failure by routing the first channel to a full queue."""

    def put(self, message: Outbound) -> None:
        if self.channel.channel_id == 1:
            full = self.channel.queue_declare("", exclusive=True, arguments=FULL).queue
            message = replace(message, queue=full)
        super().put(message)


class TestPoisonMessages(PoisonMessageContract):
    @pytest.fixture
    def broker(self, rabbitmq: str) -> Broker:
        return connect(replace(settings_for(rabbitmq), confirm_timeout_s=10.0, io_timeout_s=10.0, heartbeat_s=10))

    @pytest.fixture
    def redeliver_now(self) -> Callable[[str], None]:
        return lambda _queue: None  # RabbitMQ redelivers as soon as the connection closes


class TestRabbitMQBroker(BrokerContract):
    @pytest.fixture
    def broker(self, rabbitmq: str) -> Broker:
        return connect(replace(settings_for(rabbitmq), confirm_timeout_s=10.0, io_timeout_s=10.0, heartbeat_s=10))

    def delete_queue(self, broker: Broker, queue: str) -> None:
        with Connection(broker.settings.url) as connection:
            connection.channel().queue_delete(queue)

    def test_a_consumer_without_messages_keeps_its_connection(self, broker: Broker, queue: str) -> None:
        """A consumer that blocked after receiving a heartbeat would stop sending its own and be disconnected."""
        fast_heartbeat = Broker(replace(broker.settings, heartbeat_s=1, io_timeout_s=0.3))
        with receiving(fast_heartbeat, queue, Inbox()) as consumer:
            connection = consumer._connection
            assert connection is not None
            before = connection._raw.bytes_recv
            await_that(
                lambda: consumer._connection is not connection or connection._raw.bytes_recv > before + 5,
                within_s=TIMEOUT_S,
            )
            assert consumer._connection is connection

    def test_a_16_megabyte_body_is_rejected(self, broker: Broker, queue: str) -> None:
        """By default, RabbitMQ 4 itself refuses more than 16 MiB."""
        inbox = Inbox()
        with receiving(broker, queue, inbox):
            send_raw(
                broker, queue, b" " * 16_000_000, {"content_type": "application/json", "content_encoding": "utf-8"}
            )
            assert inbox.wait_for_rejected(1)
        assert inbox.rejected[0][1] == "the body has 16000000 bytes, more than 2621440"

    def test_unparseable_headers_are_stripped_without_disconnecting(self, broker: Broker, queue: str) -> None:
        inbox = Inbox()
        with receiving(broker, queue, inbox) as consumer:
            _send_with_deep_headers(broker, queue, depth=2_000)
            send_raw(broker, queue, b"{}", {"content_type": "application/json", "content_encoding": "utf-8"})
            assert inbox.wait_for(2)
            assert consumer.connected
        assert (inbox.bodies(), inbox.messages[0].headers) == ([b"deep", b"{}"], {})

    def test_publishing_to_a_full_queue_raises(self, broker: Broker, queue: str) -> None:
        small = connect(replace(broker.settings, max_length=5))
        with small.publisher() as publisher:
            errors = []

            def is_full() -> bool:
                """A quorum queue enforces its length limit with a delay and accepts messages until then."""
                try:
                    publisher.publish([Outbound(queue=queue, body=b"{}")] * 5)
                except BrokerUnavailable as error:
                    errors.append(error.reason)
                return bool(errors)

            await_that(is_full, within_s=TIMEOUT_S)
            assert "rejected" in errors[0]
            self.delete_queue(broker, queue)
            publisher.publish([Outbound(queue=queue, body=b"{}")])

    def test_channel_is_replaced_after_a_rejection(self, broker: Broker, queue: str) -> None:
        with KombuPublisher(lambda: StuckChannelConnection(broker.settings, consuming=False)) as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1"), Outbound(queue=queue, body=b"2")])
            await_that(lambda: publisher.depth(queue) == 2, within_s=TIMEOUT_S)

    def test_a_queue_that_an_operator_declared_differently_is_used_as_it_is(self, broker: Broker, queue: str) -> None:
        inbox = Inbox()
        with Connection(broker.settings.url) as connection:
            connection.channel().queue_declare(queue, durable=True, auto_delete=False)
        with broker.publisher() as publisher, receiving(broker, queue, inbox):
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)

    def test_reply_queue_without_a_consumer_expires(self, broker: Broker, queue: str) -> None:
        """RabbitMQ checks expiry only every few seconds. Querying the depth does not count as use."""
        short_expiry = connect(replace(broker.settings, replies_expire_s=0.2))
        active, abandoned, inbox = f"ow_reply_{queue}_1", f"ow_reply_{queue}_2", Inbox()
        with short_expiry.publisher() as publisher, receiving(short_expiry, active, inbox):
            publisher.declare([abandoned])
            publisher.publish([Outbound(queue=active, body=b"{}"), Outbound(queue=abandoned, body=b"{}")])
            await_that(lambda: publisher.depth(abandoned) is None, within_s=TIMEOUT_S)
            publisher.publish([Outbound(queue=active, body=b"{}")])
            assert inbox.wait_for(2)

    def test_full_reply_queue_drops_the_oldest_replies(self, broker: Broker, queue: str) -> None:
        small, reply_queue, inbox = connect(replace(broker.settings, max_length=5)), f"ow_reply_{queue}", Inbox()
        with small.publisher() as publisher:
            publisher.declare([reply_queue])
            publisher.publish([Outbound(queue=reply_queue, body=b"%d" % number) for number in range(20)])
            with receiving(small, reply_queue, inbox):
                assert inbox.wait_for(5)
        assert inbox.bodies()[-1] == b"19"

    def test_exclusive_queue_of_another_client_accepts_messages(self, broker: Broker, queue: str) -> None:
        with Connection(broker.settings.url) as client, broker.publisher() as publisher:
            channel = client.channel()
            channel.queue_declare(queue, exclusive=True)
            assert publisher.depth(queue) == 0
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert channel.basic_get(queue, no_ack=True).body == "1"

    def test_direct_reply_to_is_supported(self, broker: Broker, queue: str) -> None:
        """RabbitMQ replaces `amq.rabbitmq.reply-to` with a generated address."""
        inbox, replies = Inbox(), list[str]()
        with (
            receiving(broker, queue, inbox),
            Connection(broker.settings.url) as client,
            broker.publisher() as publisher,
        ):
            channel = client.channel()
            channel.basic_consume(
                "amq.rabbitmq.reply-to", no_ack=True, callback=lambda reply: replies.append(reply.body)
            )
            request = channel.prepare_message(b"{}", properties={"reply_to": "amq.rabbitmq.reply-to"})
            channel.basic_publish(request, exchange="", routing_key=queue)
            assert inbox.wait_for(1)
            address = inbox.messages[0].reply_to
            assert address is not None
            assert publisher.reply([Outbound(queue=address, body=b"yes")]) == []
            client.drain_events(timeout=TIMEOUT_S)
        assert replies == ["yes"]

    def test_a_message_that_is_released_too_often_ends_in_the_dead_letter_queue(
        self, broker: Broker, queue: str
    ) -> None:
        low_limit = connect(replace(broker.settings, delivery_limit=2, dead_queue=f"{queue}_dead"))
        low_limit.declare([queue])
        inbox = Inbox()
        consumer = low_limit.consumer([queue], on_unreadable=inbox.reject)
        consumer.start(lambda inbound: inbound.release())
        with low_limit.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            await_that(lambda: publisher.depth(f"{queue}_dead") == 1, within_s=TIMEOUT_S)
        assert consumer.stop(TIMEOUT_S)

    def test_dead_letter_queue_has_no_redelivery_limit(self, broker: Broker, queue: str) -> None:
        """RabbitMQ 4 has a limit of 20 by default."""
        dlq_broker = connect(replace(broker.settings, dead_queue=queue))
        dlq_broker.declare([])
        inbox = Inbox(settling=False)

        def requeue_until_last(inbound: Inbound) -> None:
            inbox.accept(inbound)
            if len(inbox.messages) < 30:
                inbound.release()
            else:
                inbound.ack()

        consumer = dlq_broker.consumer([queue], on_unreadable=inbox.reject, check=accept_all)
        consumer.start(requeue_until_last)
        with dlq_broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(30)
        assert consumer.stop(TIMEOUT_S)


@pytest.mark.night
class TestRabbitMQNodeFailures:
    """Each test uses a dedicated node."""

    def test_clients_reconnect_and_confirmed_messages_survive_a_node_kill(
        self, make_rabbitmq: Callable[[], Node]
    ) -> None:
        """Restart first: RabbitMQ 3.10 loses a queue, with its messages, if it was declared just before a kill."""
        node, inbox = make_rabbitmq(), Inbox()
        broker = connect(settings_for(node.start()))
        broker.declare(["ow_test", "ow_kept"])
        node.stop()
        node.start()
        with broker.publisher() as publisher, receiving(broker, "ow_test", inbox) as consumer:
            publisher.publish([Outbound(queue="ow_test", body=b"1")])
            publisher.publish([Outbound(queue="ow_kept", body=b"kept")])
            assert inbox.wait_for(1)
            node.kill()
            with pytest.raises(BrokerUnavailable):
                publisher.publish([Outbound(queue="ow_test", body=b"lost")])
            await_that(lambda: not consumer.connected, within_s=TIMEOUT_S)
            node.start()
            await_that(lambda: consumer.connected, within_s=TIMEOUT_S)
            publisher.publish([Outbound(queue="ow_test", body=b"2")])
            assert inbox.wait_for(2)
            await_that(lambda: publisher.depth("ow_kept") == 1, within_s=TIMEOUT_S)

    def test_frozen_node_blocks_neither_publisher_nor_consumer(self, make_rabbitmq: Callable[[], Node]) -> None:
        node, inbox = make_rabbitmq(), Inbox(settling=False)
        broker = connect(settings_for(node.start()))
        later = Inbox()
        with (
            broker.publisher() as publisher,
            receiving(broker, "ow_test", inbox) as stopped,
            receiving(broker, "ow_other", later) as running,
        ):
            publisher.publish([Outbound(queue="ow_test", body=b"1"), Outbound(queue="ow_other", body=b"1")])
            assert inbox.wait_for(1)
            assert later.wait_for(1)
            with frozen(node):
                with pytest.raises(BrokerUnavailable):
                    publisher.publish([Outbound(queue="ow_other", body=b"unknown")])
                with pytest.raises(BrokerUnavailable):
                    publisher.publish([Outbound(queue="ow_other", body=b" " * 200_000)] * 100)
                assert stopped.stop(TIMEOUT_S)
                await_that(lambda: not running.connected, "the heartbeat times out", within_s=TIMEOUT_S)
            _publish_when_back(broker, "ow_other", b"2")
            await_that(lambda: b"2" in later.bodies(), within_s=TIMEOUT_S)

    def test_a_consumer_stops_while_the_node_is_down(self, make_rabbitmq: Callable[[], Node]) -> None:
        node, inbox = make_rabbitmq(), Inbox()
        broker = connect(settings_for(node.start()))
        with receiving(broker, "ow_test", inbox) as consumer:
            await_that(lambda: consumer.connected, within_s=TIMEOUT_S)
            node.stop()
            await_that(lambda: not consumer.connected, within_s=TIMEOUT_S)
            assert consumer.stop(TIMEOUT_S)


def _publish_when_back(broker: Broker, queue: str, body: bytes) -> None:
    def publishes() -> bool:
        try:
            with broker.publisher() as publisher:
                publisher.publish([Outbound(queue=queue, body=body)])
        except BrokerUnavailable:
            return False
        return True

    await_that(publishes, within_s=TIMEOUT_S)


def _send_with_deep_headers(broker: Broker, queue: str, *, depth: int) -> None:
    """Send deeply nested header tables. They are valid AMQP, but py-amqp can neither decode nor encode them."""
    table = pack(">I", 0)
    for _ in range(depth):
        entry = b"\x01aF" + table
        table = pack(">I", len(entry)) + entry
    connection = broker._new_connection(consuming=False)
    connection.open()
    connection.declare([queue])
    message = connection.channel.prepare_message(b"deep", properties={})
    message._serialize_properties = lambda: pack(">H", 1 << 13) + table
    connection.channel.basic_publish(message, exchange="", routing_key=queue)
    connection.close()
