"""Derive the status, goods and money of a Shopify order from its GraphQL representation."""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Annotated, Any, Generic, NamedTuple, TypeVar

from msgspec import Meta

from orderwright.application.connectors.imports.order_conversion import Details, as_label
from orderwright.application.connectors.imports.shopify_graphql import GraphqlOrder, numeric_id
from orderwright.application.connectors.imports.value_parsers import JsonObject, parse_currency
from orderwright.application.connectors.shops.api import (
    NO_PRODUCT,
    CounterMovement,
    OrderedProduct,
    OrderSnapshot,
    Refund,
    RefundLine,
    Shipment,
    SkuLookup,
)
from orderwright.application.pipeline.amounts import parse_spreadsheet_amount
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.shop_connection import ShopLine, ShopStatus
from orderwright.infrastructure.shops.shopify.client import Model, parse

T = TypeVar("T")
Time = Annotated[datetime, Meta(tz=True)]

PAYMENT_DUE_LATER = "Payment due later"  # a name for `pay_later_methods`, which reports do not show

_SHIPPABLE = {"OPEN", "IN_PROGRESS"}
_COMMITTED = {*_SHIPPABLE, "ON_HOLD"}  # a scheduled fulfillment order may not commit its units until it opens
_FINISHED = {"CLOSED", "CANCELLED"}
_WAITING = {"ON_HOLD": "on hold in the shop", "SCHEDULED": "scheduled for later in the shop"}
_COLLECTED = {"PAID", "AUTHORIZED", "PARTIALLY_PAID", "PARTIALLY_REFUNDED", "REFUNDED"}
_PENDING = {"PENDING", "AWAITING_RESPONSE", "UNKNOWN"}
_NOT_PAYMENTS = {"REFUND", "VOID", "CHANGE"}
_STORED_VALUE = {"gift_card", "shopify_store_credit"}  # Shopify does not document whether these gateways are manual
_ROUTING_TIME = timedelta(minutes=5)  # after it, a line without a fulfillment order has one that the app cannot see
_ASSESSMENT_TIME = timedelta(hours=1)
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
    id: str
    sku: str | None


class _Line(Model, frozen=True):
    id: str
    sku: str | None
    variant: _Variant | None
    quantity: int
    current_quantity: int
    requires_shipping: bool
    is_gift_card: bool
    is_detached: bool = False  # `replace_skus` adds it

    @property
    def variant_sku(self) -> str:
        return ((self.variant and self.variant.sku) or "").strip()

    @property
    def ordered_sku(self) -> str:
        return (self.sku or "").strip() or self.variant_sku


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
    created_at: Time
    updated_at: Time
    location: _Id | None
    tracking_info: list[_Tracking]
    fulfillment_line_items: _Nodes[_ShippedLine]

    def units(self) -> Counter[str]:
        units = Counter[str]()
        for shipped in self.fulfillment_line_items.nodes:
            units[numeric_id(shipped.line_item.id)] += shipped.quantity or 0
        return +units


class _Transaction(Model, frozen=True):
    kind: str
    status: str
    amount_set: _Money
    processed_at: Time | None = None
    gateway: str | None = None
    formatted_gateway: str | None = None
    manual_payment_gateway: bool = False


class _RefundedLine(Model, frozen=True):
    quantity: int
    restock_type: str
    location: _Id | None
    line_item: _Id
    subtotal_set: _Money
    total_tax_set: _Money


class _RefundedShipping(Model, frozen=True):
    subtotal_amount_set: _Money
    tax_amount_set: _Money


class _Refund(Model, frozen=True):
    id: str
    created_at: Time | None
    total_refunded_set: _Money
    refund_line_items: _Nodes[_RefundedLine]
    refund_shipping_lines: _Nodes[_RefundedShipping]

    def returned_to(self, location: str) -> Counter[str]:
        """Return, by line, the shipped units that staff have put back into the location's stock."""
        units = Counter[str]()
        for line in self.refund_line_items.nodes:
            if line.restock_type == "RETURN" and line.location == _Id(location):
                units[numeric_id(line.line_item.id)] += line.quantity
        return units


class _Risk(Model, frozen=True):
    recommendation: str
    assessments: list[dict[str, str]]

    def has_level(self, level: str) -> bool:
        return {"riskLevel": level} in self.assessments


class _Order(Model, frozen=True):
    id: str
    created_at: Time
    updated_at: Time
    cancelled_at: str | None
    closed_at: str | None
    test: bool
    taxes_included: bool
    risk: _Risk
    disputes: list[dict[str, str]]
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
    received: int | None = None
    refunded: int = 0
    itemized: int = 0
    refunded_tax: int | None = None
    pending_refunds: int = 0
    refunds: Sequence[Refund] = ()
    uncaptured: int = 0
    is_paid: bool = False

    @property
    def is_refunded(self) -> bool:
        return 0 < (self.received or 0) <= self.refunded


class _Verdict(NamedTuple):
    status: ShopStatus
    reason: str = ""
    needs_attention: bool = False


def snapshot(document: dict[str, Any], location: str, settings: ShopSettings, *, now: datetime) -> OrderSnapshot:
    """Return the order as seen from a location. Its `raw` lists the assignments that the location can fulfill."""
    order = parse(document, _Order)
    age = now - order.created_at
    all_lines = {numeric_id(line.id): line for line in order.line_items.nodes}
    physical = {key: line for key, line in all_lines.items() if line.requires_shipping}
    elsewhere = _lines_elsewhere(order, physical, location, is_routed=age >= _ROUTING_TIME)
    lines = {key: line for key, line in physical.items() if key not in elsewhere}
    shipments = _shipments(order, lines)
    assignments = _assignments(order, lines, location)
    shipped = sum((Counter(shipment.units) for shipment in shipments), Counter[str]())
    assigned = Counter[str]()
    for assignment in assignments:
        assigned[assignment.line] += assignment.units
    # `currentQuantity` alone would miscount after a return. Fulfillment orders alone can be missing or hidden from the
    # app, and can still list units that were refunded without restocking.
    unshipped = dict.fromkeys(lines, 0)
    if not order.cancelled_at:
        for key, line in lines.items():
            unshipped[key] = min(line.current_quantity, max(assigned[key], line.current_quantity - shipped[key]))
    payment = _payment(order)
    financial_status = order.display_financial_status
    is_ignored_test = order.test and not settings.include_test_orders
    if is_ignored_test:
        verdict = _Verdict("ignored", "a test order")
    elif order.cancelled_at:
        verdict = _Verdict("cancelled")
    elif payment.received is None:
        verdict = _attention("paid in a currency or with amounts that cannot be read")
    elif any(unshipped.values()):
        verdict = _unshipped_verdict(
            order,
            [each for each in assignments if unshipped[each.line]],
            payment._replace(is_paid=True) if _ships_unpaid(order, settings) else payment,
            is_routed=all(units <= assigned[key] for key, units in unshipped.items()),
        )
    else:
        is_refunded = payment.is_refunded and any(line.quantity > shipped[key] for key, line in lines.items())
        parts = order.fulfillment_orders.nodes
        verdict = _Verdict("refunded" if is_refunded else "completed")
        if shipments and parts and not any(part.ships_from(location) for part in parts):
            verdict = _Verdict("ignored", "sold in a store or shipped from another location")
    if verdict.status == "open" and order.risk.has_level("PENDING") and age < _ASSESSMENT_TIME:
        verdict = _Verdict("blocked", "waiting for the shop's fraud analysis")
    # Fulfilling a gift card would issue it, which staff may have postponed on purpose.
    virtual = {key: line for key, line in all_lines.items() if not (line.requires_shipping or line.is_gift_card)}
    fulfillable = [] if order.cancelled_at else _assignments(order, lines | virtual, location)
    has_only_virtual_left = bool(lines) and not shipments and any(each.is_ours for each in fulfillable)
    if verdict.status == "completed" and has_only_virtual_left:  # no parcel will fulfill them, so staff must
        verdict = _Verdict("open")
    returned = sum((refund.returned_to(location) for refund in order.refunds), Counter[str]())
    return OrderSnapshot(
        id=numeric_id(order.id),
        created_at=order.created_at,
        updated_at=order.updated_at,
        status=verdict.status,
        paid_at=_paid_at(order),
        reason=verdict.reason,
        needs_attention=verdict.needs_attention,
        payment_warnings=dict(_payment_warnings(order)),
        exported=_ConnectedOrder(document, elsewhere, _delivery_methods(order, location)),
        lines=[ShopLine(id=key, sku=lines[key].ordered_sku, quantity=shipped[key] + unshipped[key]) for key in lines],
        lines_elsewhere=elsewhere,
        shipments=shipments,
        currency=order.current_total_price_set.presentment_money.currency_code,
        collected=financial_status in _COLLECTED,
        is_paid_manually=_is_paid_manually(order),
        is_partly_paid=bool(payment.received) and not payment.is_paid,
        pays_later=_pays_later(order, settings),
        payment_method=_payment_method(order),
        received=payment.received,
        uncaptured=payment.uncaptured,
        refunded=payment.refunded,
        itemized=payment.itemized,
        refunded_tax=payment.refunded_tax,
        pending_refunds=payment.pending_refunds,
        refunds=payment.refunds,
        returned={key: shipped[key] + unshipped[key] - line.current_quantity for key, line in lines.items()},
        url=f"{settings.url.rstrip('/')}/admin/orders/{numeric_id(order.id)}",
        restocked={key: units for key, units in returned.items() if key in lines},
        counter_movements=[] if is_ignored_test else list(_counter_movements(order, physical, location)),
        reserved=_reserved(order, physical, location),
        deducted=_deducted(order, physical, location, returned),
        detached=_detached(order, physical, location),
        raw=[each for each in fulfillable if each.is_ours and each.status in _SHIPPABLE],
    )


def replace_skus(documents: list[dict[str, Any]], skus: SkuLookup) -> None:
    """Put Orderwright's SKU into each physical line. The line of a deleted variant has only the SKU of its checkout."""
    nodes = []
    products = []
    for document in documents:
        order = parse(document, _Order)
        for line, node in zip(order.line_items.nodes, document["lineItems"]["nodes"], strict=True):
            if line.requires_shipping and (line.variant or line.ordered_sku):
                product_id = numeric_id(line.variant.id) if line.variant else NO_PRODUCT + line.ordered_sku
                shown = line.variant_sku if line.variant else line.ordered_sku
                products.append(OrderedProduct(numeric_id(order.id), numeric_id(line.id), product_id, shown))
                nodes.append(node)
    for node, ours in zip(nodes, skus(products), strict=True):
        node["sku"] = ours.sku
        node["isDetached"] = ours.is_detached
        if node["variant"]:
            node["variant"]["sku"] = ours.sku


def is_due_later(financial_status: str | None, transactions: Sequence[object]) -> bool:
    """Return whether a payment is pending without any attempt. Reading `paymentTerms` would need another scope."""
    return financial_status == "PENDING" and not transactions


class _ConnectedOrder(GraphqlOrder):
    """An order as the location ships it. The lines of others are virtual in it, so that the total stays right."""

    def __init__(self, document: dict[str, Any], elsewhere: set[str], methods: set[str]) -> None:
        nodes = document["lineItems"]["nodes"]
        lines = [line | {"requiresShipping": False} if numeric_id(line["id"]) in elsewhere else line for line in nodes]
        # The snapshot's status covers the balance.
        super().__init__(JsonObject(document | {"lineItems": {"nodes": lines}, "totalOutstandingSet": None}))
        self._methods = methods

    def details(self) -> Details:
        """Use the type of the delivery method. Staff can name a shipping rate "Local pickup", so its name still counts."""
        details = super().details()
        if self._methods == {"PICK_UP"}:
            details.pickup = True
        elif "PICK_UP" in self._methods:
            raise CommandRefused("is pickup for some lines and delivery for others", field="delivery_method")
        elif self._methods:
            details.pickup = False
        if "LOCAL" in self._methods:
            details.delivery = "local"
        elif "PICKUP_POINT" in self._methods:
            details.delivery = "to a pickup point"
        return details


def _delivery_methods(order: _Order, location: str) -> set[str]:
    """Return the method types of the location's unfinished fulfillment orders, or else that of its last one."""
    parts = [part for part in order.fulfillment_orders.nodes if part.ships_from(location)]
    parts = [part for part in parts if part.delivery_method != _DeliveryMethod("NONE")]
    unfinished = [part for part in parts if part.status not in _FINISHED]
    return {part.delivery_method.method_type for part in unfinished or parts[-1:] if part.delivery_method}


def _lines_elsewhere(order: _Order, lines: dict[str, _Line], location: str, *, is_routed: bool) -> set[str]:
    """Return the lines of which the location ships no unit, unless that is true of all, so that the order is not ours."""
    assignments = _assignments(order, lines, location)
    ours = {each.line for each in assignments if each.is_ours}
    others = {each.line for each in assignments if not each.is_ours} | _counter_lines(order, location)
    for fulfillment in order.fulfillments:
        if fulfillment.status != "SUCCESS":
            continue
        if fulfillment.location in {_Id(location), None}:
            ours |= fulfillment.units().keys() - _counter_lines(order, location)
        else:
            others |= fulfillment.units().keys()
    if is_routed and any(part.ships_from(location) for part in order.fulfillment_orders.nodes):
        others |= {key for key, line in lines.items() if line.current_quantity}
    elsewhere = (others - ours) & lines.keys()
    return set() if elsewhere == lines.keys() else elsewhere


def _counter_lines(order: _Order, location: str) -> set[str]:
    """Return the lines that the location sells at its counter and does not also ship."""
    sold = set[str]()
    shipped = set[str]()
    for part in order.fulfillment_orders.nodes:
        keys = {numeric_id(line.line_item.id) for line in part.line_items.nodes}
        if part.ships_from(location):
            shipped |= keys
        elif part.is_at(location):
            sold |= keys
    return sold - shipped


def _counter_movements(order: _Order, lines: dict[str, _Line], location: str) -> Iterator[CounterMovement]:
    """Yield what the location has sold at its counter, and what it has taken back."""
    counter_lines = _counter_lines(order, location)
    shipped_here = set[str]()
    for fulfillment in order.fulfillments:
        if fulfillment.location not in {_Id(location), None} or fulfillment.status not in {"SUCCESS", "CANCELLED"}:
            continue
        for key, units in fulfillment.units().items():
            if key not in counter_lines or key not in lines:
                shipped_here.add(key)
                continue
            name = f"{numeric_id(fulfillment.id)}-{key}"
            yield CounterMovement(name, lines[key].ordered_sku, -units, fulfillment.created_at)
            if fulfillment.status == "CANCELLED":
                yield CounterMovement(f"{name}-cancelled", lines[key].ordered_sku, units, fulfillment.updated_at)
    for refund in order.refunds:
        for key, units in refund.returned_to(location).items():
            if key in lines:
                name = f"{numeric_id(refund.id)}-{key}-returned"
                at = refund.created_at or order.updated_at
                yield CounterMovement(name, lines[key].ordered_sku, units, at, needs_count=key in shipped_here)


def _paid_at(order: _Order) -> datetime | None:
    payments = [each for each in order.transactions if each.kind != "REFUND" and each.status == "SUCCESS"]
    return min((each.processed_at for each in payments if each.processed_at), default=None)


def _is_paid_manually(order: _Order) -> bool:
    """Return whether the order has payments or authorizations, and staff have entered all of them."""
    attempts = [each for each in order.transactions if each.kind not in _NOT_PAYMENTS]
    payments = [each for each in attempts if each.status == "SUCCESS"]
    are_manual = all(each.manual_payment_gateway and each.gateway not in _STORED_VALUE for each in payments)
    return bool(payments) and are_manual


def _ships_unpaid(order: _Order, settings: ShopSettings) -> bool:
    return order.display_financial_status == "PENDING" and (settings.include_unpaid or _pays_later(order, settings))


def _pays_later(order: _Order, settings: ShopSettings) -> bool:
    method = _payment_method(order)
    names = [method, *method.split(" + ")]
    if is_due_later(order.display_financial_status, order.transactions):
        names.append(PAYMENT_DUE_LATER)
    return any(map(settings.pays_later, names))


def _payment_method(order: _Order) -> str:
    """Name the gateways that have paid, and the latest one that is to pay the rest, such as `Gift Card + PayPal`.

    Only the transactions show which attempts have failed, so `paymentGatewayNames` is not enough.
    """
    attempts = [each for each in order.transactions if each.kind not in _NOT_PAYMENTS]
    payments = [each for each in attempts if each.status == "SUCCESS" and each.kind in {"SALE", "CAPTURE"}]
    if order.display_financial_status in {"PENDING", "AUTHORIZED", "PARTIALLY_PAID"}:
        payments += [each for each in attempts if each.status in {"SUCCESS", "PENDING"} and each not in payments][-1:]
    names = {as_label(each.formatted_gateway or "") for each in payments}
    return " + ".join(sorted(names - {""}))


def _payment_warnings(order: _Order) -> Iterator[tuple[str, str]]:
    if order.risk.recommendation == "CANCEL" or order.risk.has_level("HIGH"):
        yield "fraud-risk", "the shop rates the risk of fraud as high"
    if any(dispute.get("status") != "WON" for dispute in order.disputes):
        yield "dispute", "the customer has disputed the payment"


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
        units = {key: quantity for key, quantity in fulfillment.units().items() if key in lines}
        if units and fulfillment.status == "SUCCESS":
            tracking = next(iter(fulfillment.tracking_info), _Tracking("", ""))
            number = tracking.number or ""
            carrier = tracking.company or ""
            shipments.append(Shipment(id=numeric_id(fulfillment.id), tracking=number, carrier=carrier, units=units))
    return shipments


def _assignments(order: _Order, lines: dict[str, _Line], location: str) -> list[Assignment]:
    return [
        Assignment(key, line.remaining_quantity, part.id, line.id, part.status, part.ships_from(location))
        for part in order.fulfillment_orders.nodes
        if part.status not in _FINISHED
        for line in part.line_items.nodes
        if (key := numeric_id(line.line_item.id)) in lines and line.remaining_quantity > 0
    ]


def _reserved(order: _Order, lines: dict[str, _Line], location: str) -> dict[str, int]:
    """Return the committed units by the variant's current SKU, under which the catalog lists their stock."""
    reserved = Counter[str]()
    for part in order.fulfillment_orders.nodes:
        for each in part.line_items.nodes if part.is_at(location) and part.status in _COMMITTED else ():
            if (line := lines.get(numeric_id(each.line_item.id))) and each.inventory_item_id:
                reserved[line.ordered_sku if line.is_detached else line.variant_sku] += each.remaining_quantity
    return {sku: units for sku, units in reserved.items() if sku and units > 0}


def _detached(order: _Order, lines: dict[str, _Line], location: str) -> dict[str, int]:
    detached = {key: line for key, line in lines.items() if line.is_detached}
    return {line.ordered_sku: 0 for line in detached.values()} | _reserved(order, detached, location)


def _deducted(order: _Order, lines: dict[str, _Line], location: str, returned: Counter[str]) -> dict[str, int]:
    """Return the units that the location has fulfilled and not restocked, by the variant's current SKU."""
    shipped = Counter[str]()
    for fulfillment in order.fulfillments:
        if fulfillment.status == "SUCCESS" and fulfillment.location in {_Id(location), None}:
            shipped += fulfillment.units()
    deducted = Counter[str]()
    for key, line in lines.items():
        if not line.is_detached:
            deducted[line.variant_sku] += shipped[key] - returned[key]
    return {sku: units for sku, units in deducted.items() if sku and units}


def _payment(order: _Order) -> _Payment:
    """Leave `received` unknown if an amount is unreadable, so that this order does not block others."""

    def amount(money: _Money) -> int:
        currency = parse_currency(order.current_total_price_set.presentment_money.currency_code)
        return parse_spreadsheet_amount(money.presentment_money.amount, currency, "amount", ".")

    def convert(refund: _Refund) -> Refund:
        lines = dict[str, RefundLine]()
        for line in refund.refund_line_items.nodes:
            key = numeric_id(line.line_item.id)
            earlier = lines.get(key, RefundLine(0, 0))  # a line is listed once for each way to restock it
            value = amount(line.subtotal_set) + (0 if order.taxes_included else amount(line.total_tax_set))
            lines[key] = RefundLine(earlier.quantity + line.quantity, earlier.amount + value)
        shipping = refund.refund_shipping_lines.nodes
        return Refund(
            amount=amount(refund.total_refunded_set),
            lines=lines,
            shipping=sum(amount(each.subtotal_amount_set) + amount(each.tax_amount_set) for each in shipping),
            at=refund.created_at or order.updated_at,
        )

    def named_value(refund: _Refund) -> int:
        """Return the price of the units and the shipping that a refund names. It can pay more or less."""
        converted = convert(refund)
        return converted.shipping + sum(line.amount for line in converted.lines.values())

    def itemized(refund: _Refund) -> int:
        return min(named_value(refund), amount(refund.total_refunded_set))

    def refunded_tax(refunded: int) -> int | None:
        """Return None if a refund is pending, or pays less than it names. Shopify states no tax for such a part."""
        paid = [refund for refund in order.refunds if amount(refund.total_refunded_set)]
        is_pending = refunded != sum(amount(refund.total_refunded_set) for refund in paid)
        if is_pending or any(itemized(refund) < named_value(refund) for refund in paid):
            return None
        taxes = [line.total_tax_set for refund in paid for line in refund.refund_line_items.nodes]
        taxes += [line.tax_amount_set for refund in paid for line in refund.refund_shipping_lines.nodes]
        return sum(map(amount, taxes))

    status = order.display_financial_status
    refunds = [each for each in order.transactions if each.kind == "REFUND"]
    try:
        received = amount(order.total_received_set)
        capturable = amount(order.total_capturable_set)
        unreceived = amount(order.current_total_price_set) - received
        refunded = sum(amount(each.amount_set) for each in refunds if each.status == "SUCCESS")
        # Shopify does not document whether an authorized amount counts as outstanding.
        owed = unreceived - capturable if capturable else amount(order.total_outstanding_set)
        was_authorized = capturable or status in {"EXPIRED", "VOIDED"}
        return _Payment(
            received=received,
            refunded=refunded,
            itemized=min(refunded, sum(map(itemized, order.refunds))),
            refunded_tax=refunded_tax(refunded),
            pending_refunds=sum(amount(each.amount_set) for each in refunds if each.status in _PENDING),
            refunds=sorted(map(convert, order.refunds), key=lambda refund: refund.at),
            uncaptured=max(0, unreceived) if was_authorized else 0,
            is_paid=status in _COLLECTED and owed <= (0 if status == "PARTIALLY_PAID" else _ROUNDING),
        )
    except CommandRefused:
        return _Payment()
