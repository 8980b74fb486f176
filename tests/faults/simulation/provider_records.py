"""Queries on the simulator's ledger: what the external services really did, regardless of their responses."""

import json
from typing import NamedTuple

from orderwright.infrastructure.simulator.ledger import Ledger
from tests.faults.simulation.edit_model import surcharge_number


class Authorization(NamedTuple):
    amount: int
    captured: int
    voided: int


class Transfer(NamedTuple):
    reference: str
    key: str
    amount: int


class Label(NamedTuple):
    fulfillment_id: str
    scanned_at: int | None
    refunded: bool


class ProviderRecords:
    def __init__(self, ledger: Ledger) -> None:
        self._sql = ledger.sql

    def authorizations(self, order_id: str) -> list[Authorization]:
        """Return the order's own authorizations, without those for edits. An expired amount counts as voided."""
        rows = self._sql(
            "SELECT key, a.amount, captured, voided + coalesce(e.amount, 0) FROM authorizations a"
            " LEFT JOIN expiries e ON e.authorization = a.reference WHERE a.order_id = ?",
            order_id,
        )
        return [Authorization(*row) for key, *row in rows if not surcharge_number(key)]

    def surcharges(self, order_id: str) -> list[tuple[int, Authorization]]:
        """Return the authorizations for the order's edits, each with its edit's number."""
        rows = self._sql("SELECT key, amount, captured, voided FROM authorizations WHERE order_id = ?", order_id)
        return [(surcharge_number(key), Authorization(*row)) for key, *row in rows if surcharge_number(key)]

    def held(self, order_id: str) -> int:
        """Return the amount that is authorized for an order and neither captured nor voided."""
        return sum(
            authorization.amount - authorization.captured - authorization.voided
            for authorization in self.authorizations(order_id)
        )

    @property
    def captures(self) -> list[Transfer]:
        """The captures of the orders' own payments."""
        rows = self._sql("SELECT reference, key, amount FROM captures ORDER BY rowid")
        return [Transfer(*row) for row in rows if not surcharge_number(row[1])]

    @property
    def refunds(self) -> list[Transfer]:
        return [Transfer(*row) for row in self._sql("SELECT reference, key, amount FROM refunds ORDER BY rowid")]

    @property
    def labels(self) -> dict[str, Label]:
        rows = self._sql(
            "SELECT tracking, fulfillment_id, scans.at, refunded_at IS NOT NULL"
            " FROM labels LEFT JOIN scans USING (tracking)"
        )
        return {tracking: Label(*rest) for tracking, *rest in rows}

    def reference_of(self, key: str) -> str:
        """Return the reference of the last operation under an idempotency key (even an expired one), or ""."""
        rows = self._sql("SELECT answer FROM requests WHERE key = ? ORDER BY id", key)
        response = json.loads(rows[-1][0]) if rows else {}
        return next((response[field] for field in ("reference", "tracking", "scan_id") if field in response), "")
