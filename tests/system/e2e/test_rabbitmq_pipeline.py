"""The pipeline on RabbitMQ closes every order, even if all queues are deleted."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
import pytest

from orderwright.domain.process.core.jobs import Step
from tests.kit.faults import rabbitmq
from tests.kit.program import Program, order_line
from tests.kit.servers.selection import Node
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import INTAKE, amqp_client

ORDERS = 200
QUEUES = [*(f"ow_{step}" for step in Step), INTAKE]
TIMEOUT_S = 120.0


class Pipeline:
    """Intake, two workers and a relay, with stock for every order."""

    def __init__(self, program: Program, database: str, broker_url: str) -> None:
        self.program = program
        self._connection = psycopg.connect(database, autocommit=True)
        self.broker_url = broker_url

    def count(self, event: str) -> int:
        rows = self._connection.execute("SELECT count(*) FROM events WHERE type = %s", [event]).fetchall()
        return int(rows[0][0])

    @contextmanager
    def running(self, gateway_url: str) -> Iterator[None]:
        delivery = ("stock", "receive", "MAIN", "TEA", str(ORDERS), "--delivery", "D-1")
        assert self.program.call(*delivery).code == 0
        with ExitStack() as stack:
            roles = [
                stack.enter_context(self.program.running(role, ORDERWRIGHT_GATEWAY_URL=gateway_url))
                for role in ("intake", "worker", "worker", "relay")
            ]
            yield
            assert [role.stop().code for role in roles] == [0] * len(roles)

    def submit(self) -> None:
        with amqp_client(self.broker_url) as client:
            for number in range(ORDERS):
                client.send(order_line(number))

    def close(self) -> None:
        self._connection.close()


@pytest.fixture
def pipeline(tmp_path: Path, database: str, make_rabbitmq: Callable[[], Node]) -> Iterator[Pipeline]:
    """A pipeline on its own node, because deleting a queue during a declare can break it until a restart."""
    url = make_rabbitmq().start()
    pipeline = Pipeline(Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": url}), database, url)
    yield pipeline
    pipeline.close()


def test_orders_close_when_queues_are_deleted_under_load(pipeline: Pipeline, simulator: Simulator) -> None:
    with pipeline.running(simulator.url):
        pipeline.submit()
        await_that(lambda: pipeline.count("OrderPlaced") == ORDERS, within_s=TIMEOUT_S)
        for count in (0, ORDERS // 2):
            await_that(lambda: pipeline.count("OrderClosed") > count, within_s=TIMEOUT_S)  # noqa: B023 - called immediately
            rabbitmq.delete_queues(pipeline.broker_url, QUEUES)
        await_that(lambda: pipeline.count("OrderClosed") == ORDERS, within_s=TIMEOUT_S)
    assert simulator.summary()["captured"] == {"EUR": 500 * ORDERS}
    assert pipeline.count("OrderPlaced") == ORDERS
