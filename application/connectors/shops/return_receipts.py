"""Receive the goods that the shop has restocked, and settle the returns that it has refunded.

These commands follow the one that reads an order, because they lock other stock. They decide on the order's state, so
the next read repeats whatever a crash has interrupted.
"""

from collections.abc import Iterable, Iterator, Sequence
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
from orderwright.domain.process.core.context import Changes, after
from orderwright.domain.process.returns import eligibility, restocking
from orderwright.domain.process.returns.shop_refunds import settle_with_shop_refund
from orderwright.domain.stock import StockAdjusted, StockCounted
from orderwright.domain.values import Units


def finish_returns(
    handler: CommandHandler, view: OrderView, order: OrderSnapshot, parcels: Sequence[int], actor: str
) -> Iterator[str]:
    """Finish the returns of the order and its replacements, and restock `parcels`. Yield what was done.

    What is refused or in doubt stays on the needs-attention list.
    """
    restocked_at = order.refunds[-1].at if order.refunds else order.updated_at
    commands = dict[str, OrderCommand]()
    for each in (view, *read_replacements(handler.store, view).values()):
        order_id = decode_id(each.order_id)
        for number, item in each.returns.by_number.items():
            command = _FinishReturn(order_id, number=number, receives=True)
            streams = command.stock_streams(each)
            if streams and not _may_be_booked(handler, streams, restocked_at):
                commands[f"return {number} of order {order_id} received"] = command
            elif item.status is returns.ReturnStatus.RECEIVED and item.shop_refund and not item.outstanding():
                settle = _FinishReturn(order_id, number=number, receives=False)
                commands[f"return {number} of order {order_id} settled"] = settle
    for number in parcels:
        claim = ResolveParcel(decode_id(view.order_id), parcel=number, resolution=returns.Resolution.NONE, restock=True)
        if not _may_be_booked(handler, claim.stock_streams(view), restocked_at):
            commands[f"parcel {number} restocked"] = claim
    for description, each_command in commands.items():
        try:
            result = handler.execute(replace(each_command, confirm=True), actor=actor)
        except CommandRefused:
            continue
        if result.applied:
            yield description


@dataclass(frozen=True, kw_only=True)
class _FinishReturn(OrderCommand):
    """Settle a return that the shop has refunded. With `receives`, first receive the units of a trusted restock."""

    operation = "shop-return"
    records = (returns.ReturnSettled, returns.ReturnReceived)
    adds_stock = True

    number: int
    receives: bool

    def linked_orders(self, view: OrderView) -> set[str]:
        return {view.paid_order_id()} - {view.order_id}

    def stock_streams(self, view: OrderView) -> set[str]:
        warehouse = view.returns.require(self.number).opened.warehouse
        return {stock_stream(warehouse, units.sku) for units in self._to_receive(view)}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        changes: Changes = ()
        if restocked := self._to_receive(view):
            receipt = returns.Receive(
                number=self.number,
                restocked=restocked,
                written_off=(),
                warehouse=context.known_warehouse(view.returns.require(self.number).opened.warehouse),
                by=context.actor,
                note="",
                at=context.now,
            )
            changes = restocking.receive(view, receipt, context)
            view = after(view, changes)
        if view.returns.require(self.number).outstanding():
            return changes
        paid = context.linked.get(view.paid_order_id(), view)
        return changes + settle_with_shop_refund(view, paid, self.number, "", context.now)

    def _to_receive(self, view: OrderView) -> tuple[Units, ...]:
        item = view.returns.require(self.number)
        is_trusted = self.receives and item.shop_restock and item.shop_restock.is_trusted
        return eligibility.units_of(view, item.restocked_only_in_shop()) if is_trusted else ()


def _may_be_booked(handler: CommandHandler, streams: Iterable[str], since: datetime) -> bool:
    """Return whether a count or a manual adjustment since the shop's restock may already include the units."""
    for row in handler.store.read(handler.store.stock.versions_before(dict.fromkeys(streams, since))):
        event = row.event
        if isinstance(event, StockCounted) and event.counted_at >= since:
            return True
        if isinstance(event, StockAdjusted) and event.quantity > 0 and not event.by.startswith("shop:"):
            return True
    return False
