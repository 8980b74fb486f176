"""Test that while order intake is turned off, no order is stored or lost and clients are told to retry later."""

import random
import threading
from collections.abc import Iterator

import pytest

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted
from orderwright.application.pipeline.intake.submit_file import submit_lines
from orderwright.application.pipeline.intake.submit_report import UNREACHABLE, exit_code
from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.domain.errors import IntakeClosed
from orderwright.entrypoints.client.order_producer import DatabaseTransport
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.workers.intake.consumer import INTAKE_QUEUE, IntakeConsumer
from orderwright.workers.intake.replies import ReplySender
from tests.kit.corpus import document, encoded
from tests.kit.intake_fakes import FakeDeadLetters, FakeWakeUps, FaultyStore, order
from tests.kit.waiting import await_that

pytestmark = pytest.mark.slow


class IntakeSwitch:
    """A fake `intake_open` setting."""

    def __init__(self) -> None:
        self.is_open = False
        self.is_cached_open = False  # the consumer sees changes with a delay

    def __call__(self) -> bool:
        return self.is_open

    def cached_is_open(self) -> bool:
        return self.is_open or self.is_cached_open


@pytest.fixture
def switch() -> IntakeSwitch:
    return IntakeSwitch()


@pytest.fixture
def store() -> FaultyStore:
    return FaultyStore()


@pytest.fixture
def intake(store: FaultyStore, switch: IntakeSwitch) -> Intake:
    return Intake(store, FakeWakeUps(), is_open=switch)


def test_closed_intake_stores_nothing_until_reopened(store: FaultyStore, intake: Intake, switch: IntakeSwitch) -> None:
    with pytest.raises(IntakeClosed, match="submit again later"):
        intake.accept([order("A-1")])
    assert store.orders() == []
    switch.is_open = True
    assert intake.accept([order("A-1")]) == [Accepted(order_id="A-1")]


def test_file_submission_stops_when_the_intake_is_closed(store: FaultyStore, intake: Intake) -> None:
    report = submit_lines([encoded(document(order_id=f"A-{number}")) for number in range(3)], intake)
    assert (report.accepted, report.unknown, report.refused) == (0, 3, 0)
    assert exit_code(report) == UNREACHABLE
    assert report.stopped is not None
    assert "intake_open" in report.stopped
    assert store.orders() == []


def test_database_transport_raises_when_the_intake_is_closed(intake: Intake) -> None:
    with pytest.raises(IntakeClosed):
        DatabaseTransport(intake, lambda: None).submit([encoded(document(order_id="A-1"))], is_checkout=True)


@pytest.fixture
def broker() -> Broker:
    return connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))


@pytest.fixture
def worker(broker: Broker, intake: Intake, switch: IntakeSwitch) -> Iterator[IntakeConsumer]:
    dead_letters = FakeDeadLetters()
    consumer = broker.consumer([INTAKE_QUEUE], on_unreadable=dead_letters, prefetch=100)
    worker = IntakeConsumer(
        consumer, intake, ReplySender(broker.publisher()), dead_letters, is_open=switch.cached_is_open
    )
    thread = threading.Thread(target=worker.run, daemon=True)
    thread.start()
    yield worker
    worker.stop()
    thread.join(10)
    assert not thread.is_alive()
    assert dead_letters.dead_letters == []


def test_queued_orders_wait_until_the_intake_reopens(
    broker: Broker, worker: IntakeConsumer, store: FaultyStore, switch: IntakeSwitch
) -> None:
    publisher = broker.publisher()
    publisher.declare([INTAKE_QUEUE])
    await_that(lambda: worker._is_paused)
    for number in range(3):
        publisher.publish([Outbound(queue=INTAKE_QUEUE, body=encoded(document(order_id=f"A-{number}")))])
    assert store.orders() == []
    switch.is_open = True
    await_that(lambda: len(store.orders()) == 3)
    publisher.close()


def test_orders_received_just_before_closing_are_accepted_after_reopening(
    broker: Broker, worker: IntakeConsumer, store: FaultyStore, switch: IntakeSwitch
) -> None:
    switch.is_open = True
    await_that(lambda: not worker._is_paused)
    switch.is_cached_open = True
    switch.is_open = False
    publisher = broker.publisher()
    publisher.declare([INTAKE_QUEUE])
    publisher.publish([Outbound(queue=INTAKE_QUEUE, body=encoded(document(order_id="A-1")))])
    switch.is_cached_open = False
    await_that(lambda: worker._is_paused)
    assert store.orders() == []
    switch.is_open = True
    await_that(lambda: store.orders() == ["A-1"])
    publisher.close()
