"""The part of `Shop` that reads the providers' ledgers and runs the independent checker."""

import json

from msgspec import to_builtins

from orderwright.application.back_office.reconcile.reconciliation import reconcile_goods
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.infrastructure.serialization.codec import encode
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.invariants import invariants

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


class Checks:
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
        evidence = evidence or self.evidence()
        checks = [invariant for invariant in invariants(Expect()) if invariant.name in INVARIANTS]
        found = [f"{invariant.name} {text}" for invariant in checks for _, text in invariant.check(evidence)]
        goods = [difference for difference in reconcile_goods(self.store) if difference.kind not in STAFF_MISTAKES]
        return found + [f"reconcile: {difference.kind}" for difference in (*reconcile_stock(self.store), *goods)]
