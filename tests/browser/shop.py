"""A small shop at work: worker, projector and pages as real processes, on a real database, with people as its warehouse."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import psycopg

from orderwright import OrderProducer
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.e2e.program import Program, order_line
from tests.servers.simulator import Simulator
from tests.waiting import await_that

GOODS = "warehouse,sku,quantity\nMAIN,TEA,100\nMAIN,MUG,100\n"
SETTINGS = {
    "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
    "ORDERWRIGHT_RETRIES": "risk:attempts=1",
}
RISK_IS_DOWN = {"faults_of": {"risk": {"error_before": 1.0}}}
GATEWAY_MISCOUNTS = {"faults_of": {"authorize": {"other_amount": 1.0}}}
"""No breaker opens for that, and no program may go on from there."""
PRINTED = re.compile(r"pages for people: (http://127\.0\.0\.1:\d+/\?key=\S+)")


class Shop:
    """`address` is where people begin."""

    def __init__(self, database: str, simulator: Simulator, runtime: Runtime, address: str) -> None:
        self.address = address
        self.database = database
        self._simulator = simulator
        self._runtime = runtime

    def sells(self, *order_ids: str, outside: dict[str, Any] | None = None, sku: str = "TEA") -> None:
        """Orders come in and go as far as they can, while the outside world behaves like this."""
        if outside:
            self._simulator.behave(**outside)
        with OrderProducer.connect(self.database) as producer:
            lines = [{"sku": sku, "quantity": 2, "amount": 500}]
            outcomes = list(producer.submit_many(order_line(0, order_id=one, lines=lines) for one in order_ids))
        assert len(outcomes) == len(order_ids)
        await_that(self.is_at_rest, within_s=60)
        self._simulator.reset()

    def is_at_rest(self) -> bool:
        """Nothing can be done now, and the read models have seen it all."""
        work = self._runtime.storage.diagnosis().work()
        lags = [model.lag_events for model in self._runtime.storage.projections().status()]
        return not (work.due or work.running or any(lags))

    def rows(self, query: Any, *parameters: object) -> list[tuple[Any, ...]]:
        """What the database says."""
        with psycopg.connect(self.database) as books:
            return books.execute(query, parameters).fetchall()


@contextmanager
def open_shop(folder: Path, database: str) -> Iterator[Shop]:
    """With TEA and MUG on its shelves."""
    program = Program(folder, {"DATABASE_URL": database, **SETTINGS})
    simulator = Simulator(folder, drop_offs=True)
    with ExitStack() as stack:
        stack.callback(simulator.kill)
        web = stack.enter_context(program.running("web", "--serve", "pages", "--port", "0"))
        stack.enter_context(program.running("worker", "--gateway-url", simulator.url))
        stack.enter_context(program.running("projector"))
        (folder / "goods.csv").write_text(GOODS)
        received = program.call("stock", "receive", "--file", "goods.csv", "--delivery", "D-1")
        assert received.code == 0, received.err
        web.await_word("pages for people")
        found = PRINTED.search(web.log.read_text(encoding="utf-8"))
        assert found is not None
        runtime = stack.enter_context(Runtime(load({"database_url": database, "broker_url": "memory://"})[0]))
        yield Shop(database, simulator, runtime, found[1])
