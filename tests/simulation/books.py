"""What the simulator's ledger says happened, whatever the pipeline was told."""

import json
from typing import NamedTuple

from orderwright.infrastructure.simulator.ledger import Ledger


class Authorization(NamedTuple):
    amount: int
    captured: int
    voided: int


class Movement(NamedTuple):
    reference: str
    key: str
    amount: int


class Label(NamedTuple):
    fulfillment_id: str
    scanned_at: int | None
    refunded: bool


class Books:
    def __init__(self, ledger: Ledger) -> None:
        self._sql = ledger.sql

    def authorizations(self, order_id: str) -> list[Authorization]:
        rows = self._sql("SELECT amount, captured, voided FROM authorizations WHERE order_id = ?", order_id)
        return [Authorization(*row) for row in rows]

    def held(self, order_id: str) -> int:
        """What is authorized for an order and neither captured nor voided."""
        return sum(one.amount - one.captured - one.voided for one in self.authorizations(order_id))

    @property
    def captures(self) -> list[Movement]:
        return [Movement(*row) for row in self._sql("SELECT reference, key, amount FROM captures ORDER BY rowid")]

    @property
    def refunds(self) -> list[Movement]:
        return [Movement(*row) for row in self._sql("SELECT reference, key, amount FROM refunds ORDER BY rowid")]

    @property
    def labels(self) -> dict[str, Label]:
        rows = self._sql(
            "SELECT tracking, fulfillment_id, scans.at, refunded_at IS NOT NULL"
            " FROM labels LEFT JOIN scans USING (tracking)"
        )
        return {tracking: Label(*rest) for tracking, *rest in rows}

    def reference_of(self, key: str) -> str:
        """The ID of what was last done under a key, even an expired one. Empty if nothing was done."""
        rows = self._sql("SELECT answer FROM requests WHERE key = ? ORDER BY id", key)
        answer = json.loads(rows[-1][0]) if rows else {}
        return next((answer[field] for field in ("reference", "tracking", "scan_id") if field in answer), "")
