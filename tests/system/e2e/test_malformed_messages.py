"""Malformed and oversized messages do not crash consumers, exhaust memory or block valid orders."""

import json
import signal
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import amqp
import psycopg
import pytest
from amqp.exceptions import MessageNacked
from psycopg.types.json import Jsonb

from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.encryption.person_key import OVERHEAD
from tests.kit.corpus.messages import ORDERS, RISK, MessageCase, messages
from tests.kit.corpus.pgmq_rows import malformed_rows
from tests.kit.fork_server import PEAK_MEMORY_ENV
from tests.kit.program import Program, order_line
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import amqp_connection

pytestmark = [pytest.mark.process, pytest.mark.night]

MAX_PEAK_BYTES = 64_000_000  # the intake needs 49 MB with PGMQ; the largest message would take 75 MB to decode
LARGE_BODY_BYTES = 500_000
ROLES = ("intake", "keeper", "worker")
DEAD_LETTERS = (
    "SELECT message_id, octet_length(body), octet_length(headers::text), body_size "
    "FROM dead_letters WHERE kind = 'message'"
)
PLACED = "SELECT substr(stream, 7) FROM events WHERE type = 'OrderPlaced'"
Send = Callable[[MessageCase], bool]


def over_amqp(url: str) -> Send:
    """Return a function that publishes over AMQP and reports whether the broker accepted the message."""

    def send(case: MessageCase) -> bool:
        labels = {"message_id": f"id {case.id}", "delivery_mode": 2, **case.labels}
        if case.id == "no message id":
            del labels["message_id"]
        message = amqp.Message(
            case.body,
            content_type=case.content_type,
            content_encoding=case.encoding,
            application_headers=dict(case.headers),
            **labels,
        )
        try:
            with amqp_connection(url) as connection:
                channel = connection.channel()
                channel.confirm_select()
                channel.basic_publish_confirm(message, routing_key=case.queue, mandatory=True)
        except (amqp.AMQPError, MessageNacked, OSError):
            return False
        return True

    return send


def over_sql(observer: psycopg.Connection[Any]) -> Send:
    """Return a function that publishes to PGMQ with SQL."""

    def send(case: MessageCase) -> bool:
        properties = {"body_encoding": "base64", "message_id": f"id {case.id}", **case.labels}
        if case.id == "no message id":
            del properties["message_id"]
        envelope = {
            "body": b64encode(case.body).decode(),
            "content-type": case.content_type,
            "content-encoding": case.encoding,
            "headers": dict(case.headers),
            "properties": properties,
        }
        observer.execute("SELECT pgmq.send(%s::text, %s::jsonb)", [case.queue, Jsonb(envelope)])
        return True

    return send


class Consumers:
    """An intake consumer, a dead-letter consumer and a worker on one broker."""

    def __init__(self, program: Program, observer: psycopg.Connection[Any], send: Send) -> None:
        self.observer = observer
        self.send = send
        self._stack = ExitStack()
        self._folder = program.folder
        self.roles = []
        for role in ROLES:
            environment = {PEAK_MEMORY_ENV: f"{role}.peak"}
            self.roles.append(self._stack.enter_context(program.running(role, **environment)))

    def query(self, query: str) -> list[tuple[Any, ...]]:
        return self.observer.execute(query.encode()).fetchall()

    @property
    def on_pgmq(self) -> bool:
        return self.send.__qualname__.startswith("over_sql")

    def dead_letter_ids(self) -> set[str]:
        return {message_id for message_id, *_ in self.query(DEAD_LETTERS)}

    def place(self, number: int) -> None:
        good = MessageCase(id=f"good {number}", verdict="taken", body=order_line(number))
        await_that(lambda: self.send(good), within_s=60)
        await_that(lambda: (f"A-{number}",) in self.query(PLACED), within_s=60)

    def stop_and_measure(self) -> dict[str, int]:
        """Return the peak of each role's allocations. Unlike resident memory, it does not depend on the allocator."""
        for process in self.roles:
            process.process.send_signal(signal.SIGTERM)
        for process in self.roles:
            process.process.wait(60)
        return {role: int((self._folder / f"{role}.peak").read_text(encoding="ascii")) for role in ROLES}

    def close(self) -> None:
        self._stack.close()


@pytest.fixture(params=["pgmq", "rabbitmq"])
def consumers(
    request: pytest.FixtureRequest, tmp_path: Path, database: str, simulator: Simulator
) -> Iterator[Consumers]:
    """The services must work, because a worker stops reading the queue of a step whose circuit breaker is open."""
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    with psycopg.connect(database, autocommit=True) as observer:
        if request.param == "rabbitmq":
            url = request.getfixturevalue("rabbitmq")
            with amqp_connection(url) as connection:
                for queue in [*(f"ow_{step}" for step in Step), ORDERS, "ow_dead"]:
                    connection.channel().queue_delete(queue)
            environment["ORDERWRIGHT_BROKER_URL"] = url
            send = over_amqp(url)
        else:
            send = over_sql(observer)
            for queue in (ORDERS, RISK):
                observer.execute("SELECT pgmq.create(%s)", [queue])
        consumers = Consumers(Program(tmp_path, environment), observer, send)
        yield consumers
        consumers.close()


def send_all(consumers: Consumers) -> tuple[set[str], set[str]]:
    """Send the corpus. Return the message IDs expected as dead letters and the order IDs expected to be placed."""
    rejected, accepted = set[str](), set[str]()
    for number, case in enumerate(messages()):
        was_sent = consumers.send(case)
        assert was_sent or case.verdict == "either", case.id
        if len(case.body) > LARGE_BODY_BYTES:  # wait, so that the peak does not depend on which messages share a batch
            consumers.place(2_000 + number)
        if case.verdict == "letter":
            rejected.add(f"id {case.id}")
        elif case.verdict == "taken":
            accepted.add(json.loads(case.body)["order_id"])
    return rejected, accepted


def send_rows(consumers: Consumers) -> int:
    """Insert malformed rows into the PGMQ table and return the number of dead letters to expect."""
    count = 0
    for row in malformed_rows.values() if consumers.on_pgmq else ():
        with suppress(psycopg.Error):
            consumers.observer.execute("INSERT INTO pgmq.q_ow_orders (vt, message) VALUES (now(), %s)", [row])
            count += 1
    return max(0, count - 1)  # two identical rows without an ID become one dead letter


def test_consumers_survive_malformed_messages_with_bounded_memory(consumers: Consumers) -> None:
    consumers.place(1_000)
    rejected, accepted = send_all(consumers)
    rows = send_rows(consumers)
    without_id = {"id 32 megabytes"} if consumers.on_pgmq else set()  # too large to be parsed for its ID
    await_that(lambda: not rejected - without_id - consumers.dead_letter_ids(), within_s=60)
    await_that(lambda: accepted <= {order_id for (order_id,) in consumers.query(PLACED)}, within_s=60)
    await_that(lambda: len(consumers.query(DEAD_LETTERS)) >= len(rejected) + rows, within_s=60)
    consumers.place(1_001)
    stored = consumers.query(DEAD_LETTERS)
    assert len(stored) <= len(rejected) + rows + 2
    assert all(body <= 65_536 + OVERHEAD and labels <= 262_144 for _, body, labels, _ in stored)
    assert max(size for *_, size in stored) >= 32_000_000 or consumers.on_pgmq
    assert [role.process.poll() for role in consumers.roles] == [None] * len(ROLES)
    peaks = consumers.stop_and_measure()
    assert max(peaks.values()) < MAX_PEAK_BYTES, peaks
