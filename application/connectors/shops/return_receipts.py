"""Receive the goods that the shop has restocked, and settle the returns that it has refunded.

These commands follow the one that reads an order, because they lock other stock. They decide on the order's state, so
the next read repeats whatever a crash has interrupted.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.engine.replacement_order_holds import read_replacements
from orderwright.domain import returns
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView, stock_stream
from orderwright.domain.process.core.context import Changes, after, on_stock
from orderwright.domain.process.returns import eligibility, restocking
from orderwright.domain.process.returns.shop_refunds import settle_with_shop_refund
from orderwright.domain.redaction import redact_repr
from orderwright.domain.stock import AllowForCount, Period, StockReceived
from orderwright.domain.values import Units


def finish_returns(
    handler: CommandHandler, view: OrderView, order: OrderSnapshot, parcels: Sequence[int], actor: str
) -> Iterator[str]:
    """Finish the returns of the order and its replacements, and restock `parcels`. Yield what was done.

    What is refused stays on the needs-attention list.
    """
    restocked_at = order.refunds[-1].at if order.refunds else order.updated_at
    commands = dict[str, OrderCommand]()
    for each in (view, *read_replacements(handler.store, view).values()):
        order_id = decode_id(each.order_id)
        for number, item in each.returns.by_number.items():
            command = _FinishReturn(order_id, number=number, restocked_at=restocked_at)
            if command.stock_streams(each):
                commands[f"return {number} of order {order_id} received"] = command
            elif item.status is returns.ReturnStatus.RECEIVED and item.shop_refund and not item.outstanding():
                settle = _FinishReturn(order_id, number=number)
                commands[f"return {number} of order {order_id} settled"] = settle
    for number in parcels:
        commands[f"parcel {number} restocked"] = _RestockParcel(
            decode_id(view.order_id),
            parcel=number,
            resolution=returns.Resolution.NONE,
            restock=True,
            restocked_at=restocked_at,
        )
    for description, each_command in commands.items():
        try:
            result = handler.execute(replace(each_command, confirm=True), actor=actor)
        except CommandRefused:
            continue
        if result.applied:
            yield description


@dataclass(frozen=True, kw_only=True)
class _FinishReturn(OrderCommand):
    """Settle a return that the shop has refunded. With `restocked_at`, first receive the units of a trusted restock."""

    operation = "shop-return"
    records = (returns.ReturnSettled, returns.ReturnReceived)
    adds_stock = True

    number: int
    restocked_at: datetime | None = None

    def linked_orders(self, view: OrderView) -> set[str]:
        return {view.paid_order_id()} - {view.order_id}

    def stock_streams(self, view: OrderView) -> set[str]:
        warehouse = view.returns.require(self.number).opened.warehouse
        return {stock_stream(warehouse, units.sku) for units in self._to_receive(view)}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        changes: Changes = ()
        restocked = self._to_receive(view)
        if restocked and self.restocked_at:
            receipt = returns.Receive(
                number=self.number,
                restocked=restocked,
                written_off=(),
                warehouse=context.known_warehouse(view.returns.require(self.number).opened.warehouse),
                by=context.actor,
                note="",
                at=context.now,
            )
            period = Period(earliest=self.restocked_at, latest=self.restocked_at, may_be_adjusted=True)
            changes = _allow_for_counts(restocking.receive(view, receipt, context), period, context)
            view = after(view, changes)
        if view.returns.require(self.number).outstanding():
            return changes
        paid = context.linked.get(view.paid_order_id(), view)
        return changes + settle_with_shop_refund(view, paid, self.number, "", context.now)

    def _to_receive(self, view: OrderView) -> tuple[Units, ...]:
        item = view.returns.require(self.number)
        is_trusted = self.restocked_at and item.shop_restock and item.shop_restock.is_trusted
        return eligibility.units_of(view, item.restocked_only_in_shop()) if is_trusted else ()


@redact_repr("note")
@dataclass(frozen=True, kw_only=True)
class _RestockParcel(ResolveParcel):
    """Put the goods of a parcel that came back into stock, as the shop did at `restocked_at`."""

    restocked_at: datetime

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        period = Period(earliest=self.restocked_at, may_be_adjusted=True)  # the parcel may have arrived only later
        return _allow_for_counts(super().decide(view, context), period, context)


def _allow_for_counts(changes: Changes, period: Period, context: CommandContext) -> Changes:
    """Let the stock decide whether it already includes the receipts among the changes.

    Raises `CommandRefused` if staff may have added the units, because the shop could then sell them twice.
    """
    receipts = [(stream, event) for stream, events in changes for event in events if isinstance(event, StockReceived)]
    for stream, receipt in receipts:
        corrections = context.stock[stream].corrections
        if corrections.may_include(receipt.quantity, period) and not corrections.include(period):
            raise CommandRefused("a count or an adjustment may already include the units")
        changes += on_stock(context, stream, AllowForCount(quantity=receipt.quantity, period=period, at=receipt.at))
    return changes
