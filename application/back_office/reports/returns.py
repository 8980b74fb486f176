"""The return report: the units that were returned, refunded or replaced in a range of days."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from decimal import Decimal
from typing import NamedTuple

from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.shop_refunds import returns_refunded_in_shop
from orderwright.application.pipeline.order_views import read_originals, readable, view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.domain import returns
from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.refund_outcome import RefundOutcome, refund_outcome
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.returns import Resolution, ReturnReceived, ReturnSettled
from orderwright.domain.streams import require_order_id
from orderwright.domain.values import Units, major_units
from orderwright.domain.variations import named_sku

_RETURN_ACTIONS: Mapping[type, str] = {
    returns.ReturnRequested: "requested",
    returns.ClaimOpened: "claimed",
    returns.ReturnRejected: "rejected",
    returns.ReturnCancelled: "cancelled",
}
_SETTLEMENTS = {Resolution.REFUND: "refunded", Resolution.REPLACE: "replaced", Resolution.NONE: "not_compensated"}


class ReturnRow(NamedTuple):
    """One order line in a step of a return, such as being requested or being received.

    Amounts are in major units. Only the first row of a settlement has them, so that the columns can be summed.
    `refund` is the part of `approved_refund` that has gone back to the customer by now.
    `bundle_line_id` is the shop's ID of the bundle's line, if the row is about a single component.
    """

    date: date
    order_id: str
    return_number: int
    action: str
    line: int
    line_id: str
    sku: str
    quantity: int
    reason: str
    warehouse: str
    currency: str
    refund: Decimal
    fee: Decimal
    replacement_id: str
    original_order_id: str
    position: int
    bundle_line_id: str
    approved_refund: Decimal


def return_rows(store: HistoryStore, period: Period) -> Iterator[ReturnRow]:
    """Yield the period's rows, oldest first. Only one page of orders is in memory."""
    types = (*_RETURN_ACTIONS, ReturnReceived, ReturnSettled, ShopRefundRecorded)
    in_shop: dict[int, dict[int, int]] = {}

    def load(order_id: str, history: list[RecordedEvent]) -> OrderView:
        in_shop.update(returns_refunded_in_shop(order_id, history))
        return read_originals(store, view_of(order_id, history))

    for page in read_history(store, types, since=period.start, until=period.end):
        in_shop.clear()
        views = readable(store, {require_order_id(recorded.stream) for recorded in page}, load)
        for recorded in page:
            view = views.get(require_order_id(recorded.stream))
            if view is None:
                continue
            refunds = in_shop.get(recorded.position, {})
            own = [] if isinstance(recorded.event, ShopRefundRecorded) else [recorded.event.number]
            for number in sorted({*own, *refunds}):
                yield from _rows_of_return_step(recorded, view, number, refunds.get(number, 0), period)


def _rows_of_return_step(
    recorded: RecordedEvent, view: OrderView, number: int, shop_refund: int, period: Period
) -> Iterator[ReturnRow]:
    event = recorded.event
    placed = view.placed
    item, currency = view.returns.require(number), placed.total.currency
    lines = placed.lines_by_number()
    if isinstance(event, ReturnSettled) and event.refunded and item.is_settled_by_shop():
        shop_refund = event.refunded.amount
    settled = event if isinstance(event, ReturnSettled) and not shop_refund else None
    approved, fee = (settled.refunded.amount, settled.fee) if settled and settled.refunded else (shop_refund, 0)
    outcome = (refund_outcome(view, number) if settled else None) or RefundOutcome(refunded=shop_refund)
    refund = outcome.refunded
    in_shop = {"refunded_in_shop": item.settlement.units} if shop_refund and item.settlement else None
    for action, group in (in_shop or _units_by_action(event, item, outcome)).items():
        for units in as_ordered(placed.bundles, group):
            bundle = lines.get(lines[units.line].bundle)
            yield ReturnRow(
                date=period.day_of(recorded),
                order_id=decode_id(view.order_id),
                return_number=number,
                action=action,
                line=units.line,
                line_id=lines[units.line].line_id,
                sku=decode_id(named_sku(lines[units.line])),
                quantity=units.quantity,
                reason=item.reason,
                warehouse=event.warehouse if isinstance(event, ReturnReceived) else item.opened.warehouse,
                currency=currency,
                refund=major_units(refund, currency),
                fee=major_units(fee, currency),
                replacement_id=decode_id(settled.replacement_id) if settled else "",
                original_order_id=decode_id(view.paid_order_id()) if view.returns.link else "",
                position=recorded.position,
                bundle_line_id=bundle.line_id if bundle else "",
                approved_refund=major_units(approved, currency),
            )
            approved = refund = fee = 0


def _units_by_action(event: object, item: returns.Return, outcome: RefundOutcome) -> Mapping[str, Sequence[Units]]:
    match event:
        case ReturnReceived():
            return {"restocked": event.restocked, "written_off": event.written_off}
        case ReturnSettled():
            state = next(iter(outcome.parts()), "refunded")
            action = _SETTLEMENTS[event.resolution] if state == "refunded" else f"refund_{state}"
            return {action: event.units, "already_refunded": event.already_refunded}
        case _:
            return {_RETURN_ACTIONS[type(event)]: item.opened.units}
