"""Contract tests that every message broker adapter must pass."""

import gc
import random
import threading
import tracemalloc
from collections.abc import Iterator
from time import perf_counter

import pytest

from orderwright.application.pipeline.ports.messaging import TEMPORARY_REPLY_PREFIX, Inbound, Outbound
from orderwright.domain.errors import BrokerUnavailable, Misconfigured, UndecodableMessage
from orderwright.infrastructure.messaging.broker import Broker
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.hardening import accept_all
from orderwright.infrastructure.messaging.publisher import KombuPublisher
from orderwright.infrastructure.messaging.wakeups import decode_wakeups
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, consuming, fail_on_rejection, receiving, send_raw
from tests.kit.contracts.sample_messages import JSON, MALFORMED_WAKEUPS, UNREADABLE_MESSAGES, VALID_PROPERTIES
from tests.kit.waiting import await_that


class BrokerContract:
    """Publishing and consuming. Subclasses provide the `broker` fixture and implement `delete_queue`."""

    @pytest.fixture
    def broker(self) -> Broker:
        raise NotImplementedError

    def delete_queue(self, broker: Broker, queue: str) -> None:
        raise NotImplementedError

    @pytest.fixture
    def queue(self) -> str:
        return f"ow_test_{random.randrange(10**9)}"

    @pytest.fixture
    def publisher(self, broker: Broker) -> Iterator[KombuPublisher]:
        with broker.publisher() as publisher:
            yield publisher

    def test_message_arrives_with_its_properties(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        inbox = Inbox()
        sent = Outbound(
            queue=queue, body=b'{"a":1}', message_id="m", correlation_id="c", reply_to="r", headers={"ow": "x", "n": 1}
        )
        with receiving(broker, queue, inbox):
            publisher.publish([sent])
            assert inbox.wait_for(1)
        assert inbox.messages == [
            Inbound(
                queue=queue,
                body=b'{"a":1}',
                content_type="application/json",
                content_encoding="utf-8",
                headers={"ow": "x", "n": 1},
                message_id="m",
                correlation_id="c",
                reply_to="r",
            )
        ]

    def test_one_consumer_gets_messages_in_the_order_sent(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox = Inbox()
        bodies = [b"%d" % number for number in range(300)]
        publisher.publish([Outbound(queue=queue, body=body) for body in bodies[:150]])
        with receiving(broker, queue, inbox):
            publisher.publish([Outbound(queue=queue, body=body) for body in bodies[150:]])
            assert inbox.wait_for(300)
        assert inbox.bodies() == bodies

    def test_acknowledged_message_is_not_redelivered(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        first, second = Inbox(), Inbox()
        publisher.publish([Outbound(queue=queue, body=b"1")])
        with receiving(broker, queue, first):
            assert first.wait_for(1)
        with receiving(broker, queue, second):
            publisher.publish([Outbound(queue=queue, body=b"2")])
            assert second.wait_for(1)
        assert second.bodies() == [b"2"]

    def test_unacknowledged_message_is_redelivered_when_its_consumer_stops(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        first, second = Inbox(settling=False), Inbox()
        publisher.publish([Outbound(queue=queue, body=b"1")])
        with receiving(broker, queue, first):
            assert first.wait_for(1)
        with receiving(broker, queue, second):
            assert second.wait_for(1)

    def test_ack_after_disconnect_is_ignored(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        first, second = Inbox(settling=False), Inbox()
        publisher.publish([Outbound(queue=queue, body=b"1")])
        with receiving(broker, queue, first):
            assert first.wait_for(1)
        first.messages[0].ack()
        with receiving(broker, queue, second):
            assert second.wait_for(1)

    def test_released_message_is_redelivered(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        received: list[bytes] = []

        def release_once(inbound: Inbound) -> None:
            received.append(inbound.body)
            (inbound.ack if len(received) > 1 else inbound.release)()

        publisher.publish([Outbound(queue=queue, body=b"1")])
        with consuming(broker, queue, release_once, fail_on_rejection):
            await_that(lambda: len(received) == 2, within_s=TIMEOUT_S)
            await_that(lambda: publisher.depth(queue) == 0, within_s=TIMEOUT_S)

    def test_ack_is_idempotent(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        inbox = Inbox(settling=False)
        with receiving(broker, queue, inbox) as consumer:
            publisher.publish([Outbound(queue=queue, body=b"1"), Outbound(queue=queue, body=b"2")])
            assert inbox.wait_for(2)
            first, second = inbox.messages
            for settle in (first.ack, first.ack, second.ack, first.release, second.ack):
                settle()
            publisher.publish([Outbound(queue=queue, body=b"3")])
            assert inbox.wait_for(3)
            assert consumer.connected
        assert inbox.bodies() == [b"1", b"2", b"3"]

    def test_prefetch_limits_deliveries_until_other_threads_ack(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox = Inbox(settling=False)
        publisher.publish([Outbound(queue=queue, body=b"%d" % number) for number in range(20)])
        with receiving(broker, queue, inbox, prefetch=5):
            assert inbox.wait_for(5)
            for delivered in range(5, 20, 5):
                assert len(inbox.messages) == delivered
                threads = [threading.Thread(target=message.ack) for message in inbox.messages[-5:]]
                for thread in threads:
                    thread.start()
                assert inbox.wait_for(delivered + 5)

    def test_queue_deleted_while_in_use_is_redeclared(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox = Inbox()
        with receiving(broker, queue, inbox):
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)
            self.delete_queue(broker, queue)
            publisher.publish([Outbound(queue=queue, body=b"2")])
            assert inbox.wait_for(2)
        assert inbox.bodies() == [b"1", b"2"]

    def test_depth_counts_queued_messages_and_is_none_for_a_missing_queue(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        assert publisher.depth(queue) is None
        broker.declare([queue])
        assert publisher.depth(queue) == 0
        publisher.publish([Outbound(queue=queue, body=b"1")] * 3)
        await_that(lambda: publisher.depth(queue) == 3, within_s=TIMEOUT_S)

    def test_declare_is_idempotent(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        broker.declare([queue])
        publisher.publish([Outbound(queue=queue, body=b"1")])
        broker.declare([queue])
        await_that(lambda: publisher.depth(queue) == 1, within_s=TIMEOUT_S)

    def test_drop_deletes_the_queue_and_its_messages_and_is_idempotent(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        publisher.publish([Outbound(queue=queue, body=b"1")])
        publisher.drop(queue)
        assert publisher.depth(queue) is None
        publisher.drop(queue)
        inbox = Inbox()
        publisher.publish([Outbound(queue=queue, body=b"2")])
        with receiving(broker, queue, inbox):
            assert inbox.wait_for(1)
        assert inbox.bodies() == [b"2"]

    def test_reply_queue_survives_cleanup_while_in_use_and_is_not_recreated(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox, reply_queue = Inbox(), f"{TEMPORARY_REPLY_PREFIX}{queue}"
        with receiving(broker, reply_queue, inbox):
            publisher.publish([Outbound(queue=reply_queue, body=b"1")])
            assert inbox.wait_for(1)
            assert publisher.delete_abandoned_queues() == 0
            publisher.publish([Outbound(queue=reply_queue, body=b"2")])
            assert inbox.wait_for(2)
        publisher.drop(reply_queue)
        with pytest.raises(BrokerUnavailable, match="deleted"):
            publisher.publish([Outbound(queue=reply_queue, body=b"3")])
        assert publisher.depth(reply_queue) is None, "a reply must not recreate a deleted reply queue"

    @pytest.mark.parametrize("name", ["orders.new", "Orders", "", "a" * 41, "ow-x"])
    def test_queue_name_that_could_collide_is_rejected(
        self, broker: Broker, publisher: KombuPublisher, name: str
    ) -> None:
        with pytest.raises(Misconfigured, match="queue name"):
            broker.consumer([name], on_unreadable=fail_on_rejection)
        with pytest.raises(Misconfigured, match="queue name"):
            publisher.publish([Outbound(queue=name, body=b"{}")])
        with pytest.raises(Misconfigured, match="queue name"):
            publisher.drop(name)

    @pytest.mark.parametrize("name", VALID_PROPERTIES)
    def test_content_type_and_charset_are_ignored(self, broker: Broker, queue: str, name: str) -> None:
        inbox, body = Inbox(), '{"a":"ü"}'.encode()
        with receiving(broker, queue, inbox):
            send_raw(broker, queue, body, VALID_PROPERTIES[name])
            assert inbox.wait_for(1)
        assert (inbox.bodies(), inbox.rejected) == ([body], [])

    @pytest.mark.parametrize("name", UNREADABLE_MESSAGES)
    def test_compressed_empty_or_oversized_message_is_rejected_unread(
        self, broker: Broker, queue: str, name: str
    ) -> None:
        body, properties = UNREADABLE_MESSAGES[name]
        inbox = Inbox()
        with receiving(broker, queue, inbox):
            send_raw(broker, queue, body, properties)
            send_raw(broker, queue, b"{}", JSON)
            assert inbox.wait_for_rejected(1)
            assert inbox.wait_for(1)
        assert [(inbound.body, bool(reason)) for inbound, reason in inbox.rejected] == [(body, True)]

    @pytest.mark.parametrize("name", MALFORMED_WAKEUPS)
    def test_undecodable_message_is_rejected(self, broker: Broker, queue: str, name: str) -> None:
        inbox = Inbox()

        def decode(inbound: Inbound) -> None:
            decode_wakeups(inbound.body)
            inbox.accept(inbound)

        with consuming(broker, queue, decode, inbox.reject):
            send_raw(broker, queue, MALFORMED_WAKEUPS[name], JSON)
            send_raw(broker, queue, b'{"v":1,"step":"risk","orders":["A"]}', JSON)
            assert inbox.wait_for_rejected(1)
            assert inbox.wait_for(1)
        assert [inbound.body for inbound, _ in inbox.rejected] == [MALFORMED_WAKEUPS[name]]

    def test_oversized_messages_do_not_leak_memory(self, broker: Broker, queue: str) -> None:
        inbox = Inbox()
        bomb, properties = UNREADABLE_MESSAGES["a compressed bomb"]
        with receiving(broker, queue, inbox):
            send_raw(broker, queue, bomb, properties)
            assert inbox.wait_for_rejected(1)
            tracemalloc.start()  # resident memory also counts what the allocator has not returned to the system
            try:
                for _ in range(10):
                    inbox.rejected.clear()
                    send_raw(broker, queue, bomb, properties)
                    send_raw(broker, queue, b" " * 4_000_000, JSON)
                    assert inbox.wait_for_rejected(2)
                inbox.rejected.clear()
                gc.collect()
                retained, _ = tracemalloc.get_traced_memory()
            finally:
                tracemalloc.stop()
        assert retained < 20_000_000  # buffers keep up to 10 MB of the last message; all ten would take 40 MB

    def test_handler_exception_does_not_stop_the_consumer(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox = Inbox()

        def fail_once(inbound: Inbound) -> None:
            if inbound.body == b"bad":
                raise ZeroDivisionError
            inbox.accept(inbound)

        with consuming(broker, queue, fail_once, inbox.reject):
            publisher.publish([Outbound(queue=queue, body=b"bad"), Outbound(queue=queue, body=b"good")])
            assert inbox.wait_for(1)
        assert [reason for _, reason in inbox.rejected] == ["the message handler failed: ZeroDivisionError"]

    def test_message_is_redelivered_if_the_rejection_handler_fails(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox = Inbox()
        failures: list[str] = []

        def reject(inbound: Inbound, reason: str) -> None:
            if not failures:
                failures.append(reason)
                raise ConnectionError("no place to put it")
            inbox.reject(inbound, reason)

        def undecodable(inbound: Inbound) -> None:
            raise UndecodableMessage("no")

        with consuming(broker, queue, undecodable, reject):
            publisher.publish([Outbound(queue=queue, body=b"bad")])
            assert inbox.wait_for_rejected(1)
        assert failures == ["no"]

    def test_rejected_message_is_dead_lettered_with_its_reason(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox, dlq = Inbox(), f"{queue}_dead"
        with consuming(broker, queue, inbox.accept, DeadLetterSender(publisher=publisher, queue=dlq)):
            send_raw(broker, queue, b"<xml/>", {**JSON, "content_encoding": "gzip"})
            dlq_consumer = broker.consumer([dlq], on_unreadable=fail_on_rejection, check=accept_all)
            dlq_consumer.start(inbox.accept)
            assert inbox.wait_for(1)
            assert dlq_consumer.stop(TIMEOUT_S)
        dead_letter = inbox.messages[0]
        assert (dead_letter.body, dead_letter.headers["ow-queue"]) == (b"<xml/>", queue)
        assert "compressed" in str(dead_letter.headers["ow-reason"])

    def test_republishing_resets_the_delivery_count(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        delivery_counts: list[int] = []
        sender, inbox = DeadLetterSender(publisher=publisher), Inbox()

        def handle(inbound: Inbound) -> None:
            delivery_counts.append(inbound.deliveries)
            if len(delivery_counts) < 3:
                inbound.release()
            elif len(delivery_counts) == 3:
                sender.republish(inbound)
            else:
                inbox.accept(inbound)

        with consuming(broker, queue, handle, inbox.reject):
            publisher.publish([Outbound(queue=queue, body=b"1", correlation_id="c", reply_to="r")])
            assert inbox.wait_for(1)
        assert delivery_counts[-1] == 1
        assert (inbox.messages[0].correlation_id, inbox.messages[0].reply_to) == ("c", "r")

    def test_replies_accept_any_queue_name_and_unroutable_ones_are_returned(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        client_queue = f"Shop_{queue[-20:]}"
        reader = broker._new_connection(consuming=False)
        reader.open()
        reader.declare([client_queue])
        replies = [Outbound(queue=name, body=b"{}") for name in (client_queue, "No_Body", "no.body", client_queue)]
        assert [lost.queue for lost in publisher.reply(replies)] == ["No_Body", "no.body"]
        await_that(lambda: reader.depth(client_queue) == 2, within_s=TIMEOUT_S)
        reader.drop(client_queue)
        reader.close()

    def test_idle_consumer_receives_a_new_message(self, broker: Broker, publisher: KombuPublisher, queue: str) -> None:
        """The latency is printed but not asserted."""
        inbox = Inbox()
        publisher.publish([Outbound(queue=queue, body=b"0")])
        with receiving(broker, queue, inbox):
            assert inbox.wait_for(1)
            start = perf_counter()
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(2)
            print(f"idle to received, with publishing: {(perf_counter() - start) * 1e3:.1f} ms")  # noqa: T201

    def test_pausing_a_queue_keeps_its_messages_and_does_not_affect_others(
        self, broker: Broker, publisher: KombuPublisher, queue: str
    ) -> None:
        inbox, other = Inbox(), f"{queue}_b"
        consumer = broker.consumer([queue, other], on_unreadable=inbox.reject)
        consumer.start(inbox.accept)
        consumer.pause([queue])
        publisher.publish([Outbound(queue=other, body=b"first")])
        assert inbox.wait_for(1)
        publisher.publish([Outbound(queue=queue, body=b"later"), Outbound(queue=other, body=b"second")])
        assert inbox.wait_for(2)
        assert inbox.bodies() == [b"first", b"second"]
        consumer.resume([queue])
        assert inbox.wait_for(3)
        assert consumer.stop(TIMEOUT_S)
        assert inbox.bodies()[2:] == [b"later"]

    def test_unstarted_consumer_can_be_stopped(self, broker: Broker, queue: str) -> None:
        assert broker.consumer([queue], on_unreadable=fail_on_rejection).stop(0.0)
