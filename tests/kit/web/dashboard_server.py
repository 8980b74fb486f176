"""An installation for browser tests: worker, projector and dashboard processes, with a manual warehouse."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import psycopg

from orderwright import OrderProducer
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.program import Program, order_line
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

STOCK_CSV = "warehouse,sku,quantity\nMAIN,TEA,100\nMAIN,MUG,100\nMAIN,JUG,80\n"
SETTINGS = {
    "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
    "ORDERWRIGHT_PRODUCTS": '{"MUG": {"barcode": "036000291452"}}',
    "ORDERWRIGHT_RETRIES": "risk:attempts=1",
}
RISK_IS_DOWN = {"faults_of": {"risk": {"error_before": 1.0}}}
WRONG_AMOUNT_AUTHORIZED = {"faults_of": {"authorize": {"other_amount": 1.0}}}
"""Causes dead letters without opening a circuit breaker."""
STARTUP_LINK = re.compile(r"dashboard URL: (http://127\.0\.0\.1:\d+/\?key=\S+)")


class DashboardServer:
    """A running installation. `address` is the dashboard's startup link."""

    def __init__(self, database: str, simulator: Simulator, runtime: Runtime, address: str) -> None:
        self.address = address
        self.database = database
        self._simulator = simulator
        self._runtime = runtime

    def process_orders(
        self, *order_ids: str, behavior: dict[str, Any] | None = None, sku: str = "TEA", **fields: Any
    ) -> None:
        """Submit orders and wait until processing is idle, with the given simulator behavior."""
        if behavior:
            self._simulator.behave(**behavior)
        lines = [{"sku": sku, "quantity": 2, "amount": 500}]
        self.submit([order_line(0, order_id=order_id, **{"lines": lines, **fields}) for order_id in order_ids])
        self._simulator.reset()

    def submit(self, documents: list[bytes]) -> None:
        """Submit order documents and wait until processing is idle."""
        with OrderProducer.connect(self.database) as producer:
            outcomes = producer.submit_many(documents)
        assert len(outcomes) == len(documents)
        await_that(self.is_idle, within_s=120)

    def is_idle(self) -> bool:
        """Return whether no job is due or running and the read models are up to date."""
        work = self._runtime.storage.diagnosis().job_counts()
        lags = [model.lag_events for model in self._runtime.storage.projections().status()]
        return not (work.due or work.running or any(lags))

    def ledger(self, table: str, order_id: str) -> list[int]:
        """Return the amounts of the order's captures, voids or refunds at the gateway, once the worker is idle."""
        await_that(self.is_idle)
        return [row[0] for row in self._simulator.rows(f"SELECT amount FROM {table} WHERE order_id = ?", order_id)]

    def ledger_by_order(self, table: str) -> dict[str, int]:
        """Return each order's sum of captures, voids or refunds at the gateway, once the worker is idle."""
        await_that(self.is_idle, within_s=120)
        return dict(self._simulator.rows(f"SELECT order_id, sum(amount) FROM {table} GROUP BY order_id"))

    def valid_labels(self, order_id: str) -> list[str]:
        """Return the tracking numbers of the order's labels that the carrier has not refunded."""
        await_that(self.is_idle)
        query = "SELECT tracking FROM labels WHERE fulfillment_id LIKE ? || '+%' AND refunded_at IS NULL"
        return [row[0] for row in self._simulator.rows(query, order_id)]

    def receive(self, *skus: str, units: int = 10) -> None:
        """Add units of each SKU to the stock."""
        for sku in skus:
            self._runtime.handler().execute(ReceiveStock("MAIN", sku, units, delivery="extra"), actor="test")

    def allocated(self, sku: str) -> int:
        await_that(self.is_idle)
        return sum(row.allocated for row in self._runtime.queries.stock.levels(sku=sku))

    def on_hand(self, sku: str) -> int:
        await_that(self.is_idle)
        return sum(row.on_hand for row in self._runtime.queries.stock.levels(sku=sku))

    def rows(self, query: Any, *parameters: object) -> list[tuple[Any, ...]]:
        """Run a query and return all rows."""
        with psycopg.connect(self.database) as connection:
            return connection.execute(query, parameters).fetchall()


@contextmanager
def open_shop(directory: Path, database: str, settings: dict[str, str] | None = None) -> Iterator[DashboardServer]:
    """Start an installation with TEA, MUG and JUG in stock."""
    program = Program(directory, {"DATABASE_URL": database, **SETTINGS, **(settings or {})})
    simulator = Simulator(directory, drop_offs=True, sample_labels=True)
    with ExitStack() as stack:
        stack.callback(simulator.kill)
        web = stack.enter_context(program.running("web", "--serve", "dashboard", "--port", "0"))
        stack.enter_context(program.running("worker", "--gateway-url", simulator.url))
        stack.enter_context(program.running("projector"))
        (directory / "goods.csv").write_text(STOCK_CSV)
        received = program.call("stock", "receive", "--file", "goods.csv", "--delivery", "D-1")
        assert received.code == 0, received.err
        web.await_output("dashboard URL")
        match = STARTUP_LINK.search(web.log.read_text(encoding="utf-8"))
        assert match is not None
        runtime = stack.enter_context(Runtime(load({"database_url": database, "broker_url": "memory://"})[0]))
        yield DashboardServer(database, simulator, runtime, match[1])
