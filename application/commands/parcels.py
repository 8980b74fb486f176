"""What a warehouse or a person reports of a parcel: for `Handler.on_parcel`."""

import re
from collections.abc import Sequence

from orderwright.application.commands.handler import Report
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView, shipment_reports
from orderwright.domain.process.steps import Context, picking
from orderwright.domain.process.steps.context import Changes
from orderwright.domain.values import Units

_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9 ._/-]{0,62}[A-Za-z0-9])?", re.ASCII)


def shipped(
    number: int, *, tracking: str = "", carrier: str = "", lines: Sequence[tuple[int, int]] = (), by: str
) -> Report:
    """It has left; of some `lines` (by number) only so many units, and the rest follows in another parcel. Raises `CommandRefused`."""
    for name, text in (("tracking", tracking), ("carrier", carrier)):
        if text and not _NAME.fullmatch(text):
            raise CommandRefused("must be at most 64 letters, digits, spaces and . _ / -", field=name)

    def report(view: OrderView, context: Context) -> Changes:
        return shipment_reports.shipped(
            view, number, context, by=by, tracking=tracking, carrier=carrier, units=_units(lines)
        )

    return report


def short(number: int, lines: Sequence[tuple[int, int]], *, by: str) -> Report:
    """So many units of these lines are not on the shelf."""

    def report(view: OrderView, context: Context) -> Changes:
        return picking.short(view, number, _units(lines), by, context)

    return report


def _units(lines: Sequence[tuple[int, int]]) -> tuple[Units, ...]:
    return tuple([Units(line=line, sku="", quantity=quantity) for line, quantity in lines])
