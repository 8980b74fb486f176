"""Order intake over the broker: every message gets a reply or becomes a dead letter, even across crashes."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import amqp
import psycopg
import pytest

from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.corpus import REFUSED
from tests.kit.postgres.stores import make_dead_letter_store
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import INTAKE, RawClient, Reply, amqp_client, amqp_connection, sql_client

pytestmark = pytest.mark.process

TIMEOUT_S = 90.0
BODY_LIMIT = 2_621_440
STORED_BODY_LIMIT = 65_536
DEAD_LETTERS = "SELECT id FROM dead_letters WHERE kind = 'message' ORDER BY id"
PLACED = "SELECT stream FROM events WHERE type = 'OrderPlaced'"
SLOW_REPLIES = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_reply:sleep(5)"}
QUICK_REDELIVERY = {"ORDERWRIGHT_VISIBILITY_TIMEOUT_S": "5"}  # PGMQ's default is 30 s
BLOCKED_SESSIONS = """SELECT pid FROM pg_stat_activity
WHERE datname = current_database() AND wait_event_type = 'Lock' AND pid <> pg_backend_pid()"""
TERMINATE_BLOCKED = f"SELECT pg_terminate_backend(pid) FROM ({BLOCKED_SESSIONS}) stuck"


@dataclass(frozen=True, slots=True, kw_only=True)
class IntakeHarness:
    """The CLI, an external producer and a database connection for assertions."""

    program: Program
    client: RawClient
    dsn: str
    observer: psycopg.Connection[tuple[Any, ...]]

    def query(self, query: str) -> list[tuple[Any, ...]]:
        return self.observer.execute(query.encode()).fetchall()

    def placed(self) -> Counter[str]:
        return Counter(stream.removeprefix("order-") for (stream,) in self.query(PLACED))

    def replies(self, count: int) -> list[Reply]:
        received: list[Reply] = []

        def enough() -> bool:
            received.extend(self.client.read_replies())
            return len(received) >= count

        await_that(enough, within_s=TIMEOUT_S)
        return received

    def dead_letters(self, count: int) -> list[DeadLetterRecord]:
        """Wait for `count` dead letters and return them decrypted."""
        await_that(lambda: len(self.query(DEAD_LETTERS)) >= count, within_s=TIMEOUT_S)
        store = PostgresStore(self.dsn)
        try:
            return list(
                make_dead_letter_store(store).get([dead_letter_id for (dead_letter_id,) in self.query(DEAD_LETTERS)])
            )
        finally:
            store.close()

    def has_queue(self) -> bool:
        """Return whether the intake queue exists. The roles declare it at startup."""
        try:
            self.client.waiting()
        except (psycopg.errors.UndefinedTable, amqp.NotFound):
            return False
        return True

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Block all writes to the events table."""
        with psycopg.connect(self.dsn) as connection:
            connection.execute("LOCK TABLE events IN SHARE MODE")
            yield


@pytest.fixture(params=["pgmq", "rabbitmq"])
def amqp_url(request: pytest.FixtureRequest) -> str | None:
    return request.getfixturevalue("rabbitmq") if request.param == "rabbitmq" else None


@pytest.fixture
def harness(amqp_url: str | None, tmp_path: Path, database: str) -> Iterator[IntakeHarness]:
    """A deployment with empty queues and a running dead-letter consumer."""
    if amqp_url:
        with amqp_connection(amqp_url) as connection:
            for queue in (INTAKE, "ow_dead"):
                connection.channel().queue_delete(queue)
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": amqp_url or "pgmq://"})
    client = amqp_client(amqp_url) if amqp_url else sql_client(database)
    with (
        program.running("keeper") as dlq_consumer,
        client as connected,
        psycopg.connect(database, autocommit=True) as observer,
    ):
        harness = IntakeHarness(program=program, client=connected, dsn=database, observer=observer)
        await_that(harness.has_queue, within_s=TIMEOUT_S)
        yield harness
        assert dlq_consumer.stop().code == 0


def statuses(replies: list[Reply]) -> dict[str, list[str]]:
    return {correlation_id: [outcome["status"] for outcome in outcomes] for correlation_id, outcomes in replies}


def test_producer_receives_a_result_for_each_order(harness: IntakeHarness) -> None:
    with harness.program.running("intake") as intake:
        harness.client.send(order_line(1), "first")
        assert statuses(harness.replies(1)) == {"first": ["accepted"]}
        harness.client.send(order_line(1), "again")
        harness.client.send(order_line(1, note="other"), "changed")
        harness.client.send(b"\n".join([order_line(2), order_line(3, total=1), b"{"]), "three")
        replies = dict(harness.replies(3))
        assert statuses(list(replies.items())) == {
            "again": ["already_known"],
            "changed": ["refused"],
            "three": ["accepted", "refused", "refused"],
        }
        assert replies["three"][1]["errors"][0]["field"] == "total"
        assert "different content" in replies["changed"][0]["errors"][0]["reason"]
        assert intake.stop().code == 0
    assert harness.placed() == {"A-1": 1, "A-2": 1}
    assert harness.query(DEAD_LETTERS) == []


def test_largest_order_and_custom_order_id_are_accepted(harness: IntakeHarness) -> None:
    lines = [{"sku": f"ART/{number}", "name": "x" * 170, "quantity": 1, "amount": 1} for number in range(10_000)]
    largest = order_line(1, lines=lines, total=10_000).ljust(BODY_LIMIT)
    assert len(largest) == BODY_LIMIT
    with harness.program.running("intake") as intake:
        harness.client.send(largest, "largest")
        harness.client.send(order_line(2, order_id="#2047"), "named")
        results = {
            correlation_id: [(outcome["order_id"], outcome["status"]) for outcome in outcomes]
            for correlation_id, outcomes in harness.replies(2)
        }
        assert intake.stop().code == 0
    assert results == {"largest": [("A-1", "accepted")], "named": [("#2047", "accepted")]}


def test_common_content_types_are_accepted(harness: IntakeHarness) -> None:
    kinds = [None, "application/json; charset=utf-8", "text/plain", "application/octet-stream"]
    with harness.program.running("intake") as intake:
        for number, kind in enumerate(kinds):
            harness.client.send(order_line(number), str(kind), content_type=kind)
        assert statuses(harness.replies(4)) == {str(kind): ["accepted"] for kind in kinds}
        assert intake.stop().code == 0
    assert harness.query(DEAD_LETTERS) == []


def test_invalid_orders_are_rejected_or_dead_lettered(harness: IntakeHarness) -> None:
    unreadable = [case for case in REFUSED if not case.raw or len(case.raw) > BODY_LIMIT]
    with harness.program.running("intake") as intake:
        for index, case in enumerate(REFUSED):
            harness.client.send(case.raw, str(index))
        replies = harness.replies(len(REFUSED) - len(unreadable))
        dead_letters = harness.dead_letters(len(unreadable))
        harness.client.send(order_line(1), "good")

        def has_final_reply() -> bool:
            replies.extend(harness.client.read_replies())
            return "good" in statuses(replies)

        await_that(has_final_reply, within_s=TIMEOUT_S)
        assert intake.stop().code == 0
    by_id = statuses(replies)
    assert by_id.pop("good") == ["accepted"]
    results = {REFUSED[int(correlation_id)].id: values for correlation_id, values in by_id.items()}
    assert {name: values for name, values in results.items() if set(values) != {"refused"}} == {}
    assert results.keys() >= {case.id for case in REFUSED} - {case.id for case in unreadable}
    assert all(len(dead_letter.body or b"") <= STORED_BODY_LIMIT for dead_letter in dead_letters)
    assert harness.placed() == {"A-1": 1}


def test_invalid_message_is_dead_lettered_with_reason_and_body(harness: IntakeHarness) -> None:
    bodies = [b"<order/>", b"\xff\0", b"[" * 200_000, order_line(1, total=1)]
    with harness.program.running("intake") as intake:
        for body in bodies:
            harness.client.send(body, content_type="text/xml" if body == bodies[0] else "application/json")
        dead_letters = {dead_letter.body: dead_letter for dead_letter in harness.dead_letters(len(bodies))}
        assert intake.stop().code == 0
    assert dead_letters.keys() == {body[:STORED_BODY_LIMIT] for body in bodies}
    assert "JSON" in dead_letters[bodies[0]].reason
    assert "text/xml" in dead_letters[bodies[0]].headers["ow-content-type"]
    assert "total" in dead_letters[bodies[3]].reason
    assert {dead_letter.origin for dead_letter in dead_letters.values()} == {INTAKE}
    assert {dead_letter.headers["ow-size"] for dead_letter in dead_letters.values()} == {len(body) for body in bodies}
    assert harness.placed() == {}
    await_that(lambda: harness.client.waiting() == 0)


def test_only_the_invalid_order_of_a_batch_is_dead_lettered(harness: IntakeHarness) -> None:
    orders = [order_line(number, note="x" * 900) for number in range(100)]
    orders[90] = order_line(90, note="x" * 900, total=1)
    with harness.program.running("intake") as intake:
        harness.client.send(b"\n".join(orders))
        [dead_letter] = harness.dead_letters(1)
        assert intake.stop().code == 0
    assert (dead_letter.body, dead_letter.reason.partition(":")[0]) == (orders[90], "total")
    assert len(harness.placed()) == 99


def test_every_producer_gets_a_reply_after_an_intake_crash(harness: IntakeHarness) -> None:
    """The first consumer is killed between commit and reply."""
    send(harness.client, range(1000))
    received: list[Reply] = []

    def has_replies(count: int) -> bool:
        received.extend(harness.client.read_replies())
        return len({correlation_id for correlation_id, _ in received}) >= count

    with harness.program.running("intake", **SLOW_REPLIES, **QUICK_REDELIVERY) as intake:
        await_that(lambda: len(harness.placed()) > 50, within_s=TIMEOUT_S)
        intake.process.kill()
        intake.process.wait(TIMEOUT_S)
    with harness.program.running("intake") as last:
        await_that(lambda: has_replies(1000), within_s=TIMEOUT_S)
        await_that(lambda: harness.client.waiting() == 0, within_s=TIMEOUT_S)
        assert last.stop().code == 0
    assert {outcomes[0]["status"] for _, outcomes in received} <= {"accepted", "already_known"}
    assert set(harness.placed().values()) == {1}
    assert len(harness.placed()) == 1000


def test_intake_crash_during_a_write_stores_each_order_once(harness: IntakeHarness) -> None:
    kill_while_it_writes(harness, range(500), roll_back=True)
    assert harness.placed() == {}
    kill_while_it_writes(harness, range(500, 1000), roll_back=False)
    with harness.program.running("intake") as third:
        await_that(lambda: len(harness.placed()) == 1000 and harness.client.waiting() == 0, within_s=TIMEOUT_S)
        assert third.stop().code == 0
    assert set(harness.placed().values()) == {1}
    received = harness.client.read_replies()
    accepted = Counter(correlation_id for correlation_id, outcomes in received if outcomes[0]["status"] == "accepted")
    assert {outcomes[0]["status"] for _, outcomes in received} <= {"accepted", "already_known"}
    assert set(accepted.values()) == {1}
    with harness.program.running("intake") as fourth:
        send(harness.client, range(1000))
        again = harness.replies(1000)
        assert fourth.stop().code == 0
    assert statuses(again) == {str(number): ["already_known"] for number in range(1000)}
    assert set(harness.placed().values()) == {1}


def kill_while_it_writes(harness: IntakeHarness, numbers: range, *, roll_back: bool) -> None:
    """Kill the consumer while its write is blocked. Unless `roll_back` is set, the server may still commit it."""
    with harness.program.running("intake", **QUICK_REDELIVERY) as intake, harness.locked():
        send(harness.client, numbers)
        await_that(lambda: bool(harness.query(BLOCKED_SESSIONS)), within_s=TIMEOUT_S)
        intake.process.kill()
        intake.process.wait(TIMEOUT_S)
        if roll_back:
            harness.query(TERMINATE_BLOCKED)
            await_that(lambda: not harness.query(BLOCKED_SESSIONS), within_s=TIMEOUT_S)


def send(client: RawClient, numbers: range) -> None:
    for number in numbers:
        client.send(order_line(number), str(number))
