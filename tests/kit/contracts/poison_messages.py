"""Contract tests for poison messages, which crash their consumer. For brokers that count deliveries."""

import multiprocessing
import os
import random
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, consuming
from tests.kit.waiting import await_that

VALID_MESSAGES = 30
MAX_DELIVERIES = 5
CRASH_EXIT_CODE = 77


def consume_until_killed(settings: BrokerSettings, queue: str, log_file: Path) -> None:
    """Log and acknowledge each message. Crash on the poison message, and exit cleanly once it is rejected."""
    done = threading.Event()

    def record(verb: str, inbound: Inbound) -> None:
        with log_file.open("a") as file:
            file.write(f"{verb} {inbound.body.decode()} {inbound.deliveries}\n")
        inbound.ack()

    def handle(inbound: Inbound) -> None:
        if inbound.body == b"poison":
            os._exit(CRASH_EXIT_CODE)
        record("took", inbound)

    def reject(inbound: Inbound, _reason: str) -> None:
        record("refused", inbound)
        done.set()

    consumer = connect(settings).consumer([queue], on_unreadable=reject, prefetch=VALID_MESSAGES + 1)
    consumer.start(handle)
    assert done.wait(TIMEOUT_S)
    consumer.stop(TIMEOUT_S)
    os._exit(0)


class PoisonMessageContract:
    """Subclasses provide the fixtures `broker` and `redeliver_now`, which redelivers unacknowledged messages."""

    @pytest.fixture
    def queue(self) -> str:
        return f"ow_test_{random.randrange(10**9)}"

    def test_poison_message_is_rejected_without_losing_other_messages(
        self, broker: Broker, queue: str, redeliver_now: Callable[[str], None], tmp_path: Path
    ) -> None:
        settings, log_file = replace(broker.settings, give_up_after=MAX_DELIVERIES), tmp_path / "log"
        bodies = [b"%d" % number for number in range(VALID_MESSAGES)]
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=body) for body in [b"poison", *bodies]])
        exits: list[int | None] = []
        while (not exits or exits[-1] == CRASH_EXIT_CODE) and len(exits) < 2 * MAX_DELIVERIES:
            process = multiprocessing.get_context("spawn").Process(
                target=consume_until_killed, args=(settings, queue, log_file)
            )
            process.start()
            process.join(60)
            exits.append(process.exitcode)
            redeliver_now(queue)
        assert exits == [CRASH_EXIT_CODE] * MAX_DELIVERIES + [0]
        remaining = Inbox()
        with consuming(broker, queue, remaining.accept, remaining.reject), broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"last")])
            await_that(lambda: b"last" in remaining.bodies(), within_s=TIMEOUT_S)
        lines = [line.split() for line in log_file.read_text().splitlines()]
        assert [body for verb, body, _ in lines if verb == "refused"] == ["poison"]
        handled = {body.encode() for verb, body, _ in lines if verb == "took"} | set(remaining.bodies())
        assert handled == {*bodies, b"last"}

    def test_repeatedly_redelivered_messages_are_handled_one_at_a_time(
        self, broker: Broker, queue: str, redeliver_now: Callable[[str], None]
    ) -> None:
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"%d" % number) for number in range(5)])
        for _ in range(3):
            inbox = Inbox(settling=False)
            with consuming(broker, queue, inbox.accept, inbox.reject):
                assert inbox.wait_for(5)
            redeliver_now(queue)
        redelivered = Inbox(settling=False)
        with consuming(broker, queue, redelivered.accept, redelivered.reject), broker.publisher() as publisher:
            assert redelivered.wait_for(1)
            publisher.publish([Outbound(queue=queue, body=b"fresh")])
            for number in range(1, 6):
                assert (len(redelivered.messages), redelivered.messages[-1].deliveries) == (number, 4)
                redelivered.messages[-1].ack()
                assert redelivered.wait_for(number + 1)
            assert redelivered.bodies()[5] == b"fresh"
