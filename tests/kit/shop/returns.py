"""A single-threaded pipeline in memory. Its order `o1` has 3 cups (EUR 10), a pot (EUR 30) and shipping (EUR 4.99)."""

import json
from dataclasses import replace
from datetime import timedelta

from msgspec import structs, to_builtins

from orderwright import commands as c
from orderwright.application.projections import stock_levels
from orderwright.application.projections.envelope import from_recorded
from orderwright.application.reconcile.reconciliation import reconcile_goods
from orderwright.application.reconcile.stock import reconcile_stock
from orderwright.domain.outside import Refused
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.streams import is_stock_stream
from orderwright.infrastructure.serialization.codec import encode
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.invariants import invariants
from tests.kit.examples import an_order
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.shop import RecordingGateway, Shop, order_placed_request, step_once

WAREHOUSES = ("north", "south")
INVARIANTS = {
    "K4",
    "K6",
    "K7",
    "K10",
    "K11",
    "K12",
    "K13",
    "K14",
    "K15",
    "K37",
    "K40",
    "K41",
    "K42",
    "K43",
    "K44",
    "K45",
}
"""The invariants that need only the events and the payment ledger."""
STAFF_MISTAKES = {"shipped twice", "charged twice", "transfer surplus"}
"""The differences that a correct pipeline also records, if staff send or receive too many units."""


class ReturnsShop(Shop[FaultyMemory, RecordingGateway]):
    """Staff ship the parcels with an untracked carrier, so a test decides when and whether they arrive."""

    def __init__(self):
        super().__init__(FaultyMemory(), RecordingGateway())
        self.policy = Policy(sender="person")
        self.handler = replace(self.handler, policy=self.policy, warehouses=WAREHOUSES, key_store=self.world.key_store)
        self.worker(lease=timedelta(days=9999), warehouses=tuple(Warehouse(id=name) for name in WAREHOUSES))

    def submit(self, order_id="o1", **changes):
        placed = structs.replace(an_order(order_id=order_id), **changes)
        self.store.append([order_placed_request(placed, self.store, self.policy)])
        self.work()

    def do(self, command, **options):
        result = self.handler.execute(command, actor="staff", **options)
        self.work()
        return result

    def work(self):
        """Run the worker until no job is due within a second."""
        for _ in range(200):
            self.store.clock.advance(timedelta(seconds=1))
            now, jobs = self.store.now(), [job for job in self.store.runs() if job.state != "dead"]
            if not (due := {job.key.order_id for job in jobs if job.state == "running" or job.due_at <= now}):
                return
            self.wake(self.workers[0], *sorted(due))
            step_once(self.workers[0])
        raise AssertionError(f"loop: {jobs}")

    def ship(self, order_id="o1", outcome="delivered", lines=None):
        for number, parcel in self.view(order_id).fulfillments.items():
            if parcel.picking and parcel.is_pickup():
                self.do((c.MarkCollected if outcome else c.MarkReadyForPickup)(order_id, parcel=number))
            elif parcel.picking:
                self.do(c.ShipParcel(order_id, parcel=number, tracking=f"T{self.store.head()}", lines=lines))
                if outcome:
                    self.do(c.RecordDelivery(order_id, parcel=number, outcome=outcome))

    def reject_captures(self):
        self.world.services.payments.capture = lambda _request: Refused(code="card_closed")

    def take_back(self, order_id, lines, resolution="refund", **terms):
        number = self.do(c.CreateReturn(order_id, lines=lines)).effect.return_number
        return self.do(c.ReceiveReturn(order_id, number=number, restock=True, resolution=resolution, **terms)).effect

    def items(self, order_id="o1"):
        return [item.key for item in order_items(self.view(order_id))]

    def stock_checks(self):
        """Return the warehouse and the encoded SKU of each stock check that has no order."""
        rows = [row for row in self.store.read_all(after=0, limit=100_000) if is_stock_stream(row.stream)]
        levels = stock_levels.project(stock_levels.StockRows(), map(from_recorded, rows)).levels
        return sorted(key for key, level in levels.items() if level.count_requested_at)

    def ledger(self, table):
        """Return the rows of a table of the simulated services."""
        sql = self.world.services.simulator.ledger.sql
        columns = [name for (name,) in sql(f"SELECT name FROM pragma_table_info('{table}')")]
        return [dict(zip(columns, row, strict=True)) for row in sql(f"SELECT * FROM {table}")]

    def amounts(self, table):
        return [row["amount"] for row in self.ledger(table)]

    def evidence(self):
        events = []
        for row in self.store.read_all(after=0, limit=100_000):
            name, schema, data = encode(row.event)
            stored = {"type": name, "schema": schema, "data": json.loads(data), "meta": to_builtins(row.meta)}
            events.append(
                {"position": row.position, "stream": row.stream, "version": row.version, "recorded_at": "", **stored}
            )
        tables = ("authorizations", "captures", "voids", "expiries", "refunds", "labels", "scans", "mails")
        return Evidence({"events": events}, {table: self.ledger(table) for table in tables})

    def violations(self, evidence=None):
        """Return the findings of the independent checker and of reconciliation."""
        evidence, checks = evidence or self.evidence(), [i for i in invariants(Expect()) if i.name in INVARIANTS]
        found = [f"{invariant.name} {text}" for invariant in checks for _, text in invariant.check(evidence)]
        goods = [difference for difference in reconcile_goods(self.store) if difference.kind not in STAFF_MISTAKES]
        return found + [f"reconcile: {difference.kind}" for difference in (*reconcile_stock(self.store), *goods)]
