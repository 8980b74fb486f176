"""Decide when an incoming delivery is overdue, and describe it for the needs-attention list."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from orderwright.application.projections.query_interface import AttentionRow, DeliveryRow, OverdueRow, ReadModels
from orderwright.application.time_input import start_of_day
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.process.core.attention_item import Action, ActionName, Kind
from orderwright.domain.text import Text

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

    def items(self, models: ReadModels) -> list[AttentionRow]:
        """Return one needs-attention item per delivery."""
        return [self._item(row) for row in models.overdue_deliveries(self._today(), self.now - MAX_TRANSIT)]

    def _today(self) -> date:
        return self.now.astimezone(self.zone).date()

    def _item(self, row: OverdueRow) -> AttentionRow:
        if row.expected_on:
            since = start_of_day(row.expected_on + timedelta(days=1), self.zone)
            cause: str = Text("was due on ", row.expected_on)
        else:
            since = row.announced_at + MAX_TRANSIT
            cause = f"left more than {MAX_TRANSIT.days} days ago"
        cancellations = [ActionName.CANCEL_DELIVERY]
        if row.is_transfer:
            cancellations = [ActionName.CANCEL_LOST_TRANSFER, ActionName.CANCEL_RETURNED_TRANSFER]
        names = (ActionName.SHOW_DELIVERY, ActionName.RECEIVE_DELIVERY, ActionName.MOVE_DELIVERY, *cancellations)
        actions = tuple(Action(name, delivery=row.delivery) for name in names)
        goods = f"{format_count(row.units, 'unit')} of {format_count(row.skus, 'product')}"
        return AttentionRow(
            kind=Kind.OVERDUE_DELIVERY,
            order_id="",
            key=f"delivery-{row.delivery}",
            since=since,
            problem=Text(
                f"{'Transfer' if row.is_transfer else 'Delivery'} {row.delivery} ",
                cause,
                f", and {goods} did not arrive at {', '.join(row.warehouses)}",
            ),
            action="Receive it, move its date, or cancel it. If a count already included its units, cancel "
            f"it{' as lost' if row.is_transfer else ''}.",
            command=actions[0].command,
            actions=actions,
        )
