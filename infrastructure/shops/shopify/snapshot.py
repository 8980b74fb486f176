"""Derive the status, goods and money of a Shopify order from its GraphQL representation."""

from collections import Counter
from datetime import datetime
from typing import Annotated, Any, Generic, NamedTuple, TypeVar

from msgspec import Meta

from orderwright.application.amounts import parse_spreadsheet_amount
from orderwright.application.imports.json_object import JsonObject
from orderwright.application.imports.shopify_graphql import GraphqlOrder, numeric_id
from orderwright.application.imports.value_parsers import parse_currency
from orderwright.application.shops.api import OrderSnapshot, Shipment
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.shop_connection import ShopLine, ShopStatus
from orderwright.infrastructure.shops.shopify.client import Model, parse

T = TypeVar("T")
Time = Annotated[datetime, Meta(tz=True)]

_SHIPPABLE = {"OPEN", "IN_PROGRESS"}
_COMMITTED = {*_SHIPPABLE, "ON_HOLD"}  # a scheduled fulfillment order may not commit its units until it opens
_WAITING = {"ON_HOLD": "on hold in the shop", "SCHEDULED": "scheduled for later in the shop"}
_COLLECTED = {"PAID", "AUTHORIZED", "PARTIALLY_PAID", "PARTIALLY_REFUNDED", "REFUNDED"}
_ROUNDING = 5  # minor units that currency conversion can leave outstanding in a paid order


class Assignment(NamedTuple):
    """The unshipped units of an order's line in one fulfillment order."""

    line: str
    units: int
    fulfillment_order: str
    fulfillment_order_line: str
    status: str
    is_ours: bool


class _Nodes(Model, Generic[T], frozen=True):
    nodes: list[T]


class _Id(Model, frozen=True):
    id: str


class _Amount(Model, frozen=True):
    amount: str
    currency_code: str = ""


class _Money(Model, frozen=True):
    presentment_money: _Amount


class _Variant(Model, frozen=True):
    sku: str | None


class _Line(Model, frozen=True):
    id: str
    sku: str | None
    variant: _Variant | None
    quantity: int
    current_quantity: int
    requires_shipping: bool

    @property
    def variant_sku(self) -> str:
        return ((self.variant and self.variant.sku) or "").strip()


class _AssignedLine(Model, frozen=True):
    id: str
    remaining_quantity: int
    inventory_item_id: str | None
    line_item: _Id


class _AssignedLocation(Model, frozen=True):
    location: _Id | None


class _DeliveryMethod(Model, frozen=True):
    method_type: str


class _FulfillmentOrder(Model, frozen=True):
    id: str
    status: str
    assigned_location: _AssignedLocation
    delivery_method: _DeliveryMethod | None
    line_items: _Nodes[_AssignedLine]

    def is_at(self, location: str) -> bool:
        return self.assigned_location.location == _Id(location)

    def ships_from(self, location: str) -> bool:
        """Return whether the location ships these goods. It does not ship what a customer buys at its counter."""
        return self.is_at(location) and self.delivery_method != _DeliveryMethod("RETAIL")


class _ShippedLine(Model, frozen=True):
    quantity: int | None
    line_item: _Id


class _Tracking(Model, frozen=True):
    company: str | None
    number: str | None


class _Fulfillment(Model, frozen=True):
    id: str
    status: str
    tracking_info: list[_Tracking]
    fulfillment_line_items: _Nodes[_ShippedLine]


class _Transaction(Model, frozen=True):
    kind: str
    status: str
    amount_set: _Money


class _Refund(Model, frozen=True):
    total_refunded_set: _Money
    refund_line_items: _Nodes[object]
    refund_shipping_lines: _Nodes[object]


class _Order(Model, frozen=True):
    id: str
    created_at: Time
    updated_at: Time
    cancelled_at: str | None
    closed_at: str | None
    test: bool
    display_financial_status: str | None
    current_total_price_set: _Money
    total_outstanding_set: _Money
    total_capturable_set: _Money
    total_received_set: _Money
    transactions: list[_Transaction]
    refunds: list[_Refund]
    line_items: _Nodes[_Line]
    fulfillment_orders: _Nodes[_FulfillmentOrder]
    fulfillments: list[_Fulfillment]


class _Payment(NamedTuple):
    received: int
    refunded: int
    itemized: int
    is_paid: bool

    @property
    def is_refunded(self) -> bool:
        return 0 < self.received <= self.refunded


class _Verdict(NamedTuple):
    status: ShopStatus
    reason: str = ""
    needs_attention: bool = False


def snapshot(document: dict[str, Any], location: str, *, include_unpaid: bool) -> OrderSnapshot:
    """Return the order as seen from a location. Its `raw` lists the assignments that the location can fulfill."""
    order = parse(document, _Order)
    lines = {numeric_id(line.id): line for line in order.line_items.nodes if line.requires_shipping}
    shipments, assignments = _shipments(order, lines), _assignments(order, lines, location)
    shipped, assigned = Counter[str](), Counter[str]()
    for shipment in shipments:
        shipped.update(shipment.units)
    for assignment in assignments:
        assigned[assignment.line] += assignment.units
    # `currentQuantity` alone would miscount after a return. Fulfillment orders alone can be missing or hidden from the
    # app, and can still list units that were refunded without restocking.
    unshipped = {
        key: 0
        if order.cancelled_at
        else min(line.current_quantity, max(assigned[key], line.current_quantity - shipped[key]))
        for key, line in lines.items()
    }
    payment, financial_status = _payment(order), order.display_financial_status
    if order.test:
        verdict = _Verdict("ignored", "a test order")
    elif order.cancelled_at:
        verdict = _Verdict("cancelled")
    elif payment is None:
        verdict = _attention("paid in a currency or with amounts that cannot be read")
    elif any(unshipped.values()):
        verdict = _unshipped_verdict(
            order,
            [each for each in assignments if unshipped[each.line]],
            payment._replace(is_paid=True) if include_unpaid and financial_status == "PENDING" else payment,
            is_routed=all(units <= assigned[key] for key, units in unshipped.items()),
        )
    else:
        is_refunded = payment.is_refunded and any(line.quantity > shipped[key] for key, line in lines.items())
        parts = order.fulfillment_orders.nodes
        is_elsewhere = shipments and parts and not any(part.ships_from(location) for part in parts)
        elsewhere = _Verdict("ignored", "sold in a store or shipped from another location")
        verdict = elsewhere if is_elsewhere else _Verdict("refunded" if is_refunded else "completed")
    return OrderSnapshot(
        id=numeric_id(order.id),
        created_at=order.created_at,
        updated_at=order.updated_at,
        status=verdict.status,
        reason=verdict.reason,
        needs_attention=verdict.needs_attention,
        exported=GraphqlOrder(JsonObject(document | {"totalOutstandingSet": None})),  # the status covers the balance
        lines=[
            ShopLine(id=key, sku=(line.sku or "").strip() or line.variant_sku, quantity=shipped[key] + unshipped[key])
            for key, line in lines.items()
        ],
        shipments=shipments,
        currency=order.current_total_price_set.presentment_money.currency_code,
        collected=financial_status in _COLLECTED,
        received=payment.received if payment else None,
        refunded=payment.refunded if payment else 0,
        itemized=payment.itemized if payment else 0,
        reserved=_reserved(order, lines, location),
        raw=[each for each in assignments if each.is_ours and each.status in _SHIPPABLE and not order.cancelled_at],
    )


def _unshipped_verdict(order: _Order, assignments: list[Assignment], payment: _Payment, *, is_routed: bool) -> _Verdict:
    ours = {each.status for each in assignments if each.is_ours}
    is_split = not all(each.is_ours for each in assignments)
    waiting = min(ours & _WAITING.keys(), default="")
    rules = (
        (is_routed and not ours, _Verdict("ignored", "assigned to another location")),
        (payment.is_refunded, _attention("refunded in full, but its goods are still to be shipped")),
        (not payment.is_paid, _Verdict("unpaid", "not paid in full")),
        (not is_routed, _Verdict("blocked", "not yet assigned to a location that the app can see")),
        (is_split, _attention("split between this location and another one")),
        (waiting, _Verdict("blocked", _WAITING.get(waiting, ""))),
        (ours - _SHIPPABLE, _attention("marked in the shop as impossible to fulfill")),
        (order.closed_at, _attention("archived in the shop, but its goods are still to be shipped")),
    )
    return next((verdict for applies, verdict in rules if applies), _Verdict("open"))


def _attention(reason: str) -> _Verdict:
    return _Verdict("blocked", reason, needs_attention=True)


def _shipments(order: _Order, lines: dict[str, _Line]) -> list[Shipment]:
    shipments = []
    for fulfillment in order.fulfillments:
        units = Counter[str]()
        for shipped in fulfillment.fulfillment_line_items.nodes:
            if (key := numeric_id(shipped.line_item.id)) in lines and shipped.quantity:
                units[key] += shipped.quantity
        if units and fulfillment.status == "SUCCESS":
            tracking = next(iter(fulfillment.tracking_info), _Tracking("", ""))
            number, carrier = tracking.number or "", tracking.company or ""
            shipments.append(
                Shipment(id=numeric_id(fulfillment.id), tracking=number, carrier=carrier, units=dict(units))
            )
    return shipments


def _assignments(order: _Order, lines: dict[str, _Line], location: str) -> list[Assignment]:
    return [
        Assignment(key, line.remaining_quantity, part.id, line.id, part.status, part.ships_from(location))
        for part in order.fulfillment_orders.nodes
        if part.status not in {"CLOSED", "CANCELLED"}
        for line in part.line_items.nodes
        if (key := numeric_id(line.line_item.id)) in lines and line.remaining_quantity > 0
    ]


def _reserved(order: _Order, lines: dict[str, _Line], location: str) -> dict[str, int]:
    """Return the committed units by the variant's current SKU, under which the catalog lists their stock."""
    reserved = Counter[str]()
    for part in order.fulfillment_orders.nodes:
        for each in part.line_items.nodes if part.is_at(location) and part.status in _COMMITTED else ():
            if (line := lines.get(numeric_id(each.line_item.id))) and line.variant_sku and each.inventory_item_id:
                reserved[line.variant_sku] += each.remaining_quantity
    return dict(+reserved)


def _payment(order: _Order) -> _Payment | None:
    """Return None if an amount is unreadable, so that this order does not block others."""

    def amount(money: _Money) -> int:
        currency = parse_currency(order.current_total_price_set.presentment_money.currency_code)
        return parse_spreadsheet_amount(money.presentment_money.amount, currency, "amount", ".")

    status = order.display_financial_status
    itemized = [each for each in order.refunds if each.refund_line_items.nodes or each.refund_shipping_lines.nodes]
    try:
        received, capturable = amount(order.total_received_set), amount(order.total_capturable_set)
        refunded = sum(amount(t.amount_set) for t in order.transactions if (t.kind, t.status) == ("REFUND", "SUCCESS"))
        # Shopify does not document whether an authorized amount counts as outstanding.
        owed = (
            amount(order.current_total_price_set) - received - capturable
            if capturable
            else amount(order.total_outstanding_set)
        )
        return _Payment(
            received=received,
            refunded=refunded,
            itemized=min(refunded, sum(amount(each.total_refunded_set) for each in itemized)),
            is_paid=status in _COLLECTED and owed <= (0 if status == "PARTIALLY_PAID" else _ROUNDING),
        )
    except CommandRefused:
        return None
