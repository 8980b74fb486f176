"""Decide when an incoming delivery is overdue."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from orderwright.application.pipeline.projections.attention_rows import AttentionRows, OverdueRow
from orderwright.application.pipeline.projections.query_interface import DeliveryRow

MAX_TRANSIT = timedelta(days=14)
"""A transfer without a date is overdue after this time."""


@dataclass(frozen=True, slots=True)
class OverdueDeliveries:
    """The deliveries that are overdue at `now`. Their dates are days in `zone`."""

    now: datetime
    zone: tzinfo

    def includes(self, row: DeliveryRow) -> bool:
        """Return whether this SKU of a delivery is overdue. The query `overdue_deliveries` applies the same test."""
        return row.expected_on < self._today() if row.expected_on else row.announced_at < self.now - MAX_TRANSIT

    def find(self, rows: AttentionRows) -> list[OverdueRow]:
        """Return one row per delivery."""
        return rows.overdue_deliveries(self._today(), self.now - MAX_TRANSIT)

    def _today(self) -> date:
        return self.now.astimezone(self.zone).date()
