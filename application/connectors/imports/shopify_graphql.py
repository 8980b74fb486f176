"""Parse an order in the format of Shopify's GraphQL Admin API, by translating it to the REST format."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any

from orderwright.application.connectors.imports.amount_inference import ExportedAmounts
from orderwright.application.connectors.imports.order_conversion import Details, ExportedOrder, SkipReason
from orderwright.application.connectors.imports.shopify import ShopifyOrder
from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.domain.errors import CommandRefused
from orderwright.domain.weights import GRAMS_PER_OUNCE, GRAMS_PER_POUND

ORDER_GID = "gid://shopify/Order/"

_AMOUNT = "presentmentMoney.amount"
_ADDRESS = {
    "name": "name",
    "company": "company",
    "address1": "address1",
    "address2": "address2",
    "city": "city",
    "provinceCode": "province_code",
    "zip": "zip",
    "countryCodeV2": "country_code",
}
# Without one of these fields, a wrong order could ship. Other amounts are optional, because the total reveals them.
_ORDER_FIELDS = (
    *("id", "name", "test", "cancelledAt", "closedAt", "displayFinancialStatus", "displayFulfillmentStatus"),
    *("taxesIncluded", "currentSubtotalLineItemsQuantity", "currentTotalPriceSet.presentmentMoney.currencyCode"),
    *(f"{name}.{_AMOUNT}" for name in ("currentTotalPriceSet", "currentTotalTaxSet")),
    *(f"shippingAddress.{name}" for name in _ADDRESS),
)
_LINE_FIELDS = (
    *("id", "sku", "name", "quantity", "currentQuantity", "unfulfilledQuantity", "requiresShipping"),
    *("customAttributes.key", "customAttributes.value"),
    *(f"{name}.{_AMOUNT}" for name in ("originalUnitPriceSet", "discountAllocations.allocatedAmountSet")),
    f"taxLines.priceSet.{_AMOUNT}",
)
_SHIPPING_FIELDS = ("title", f"currentDiscountedPriceSet.{_AMOUNT}", f"taxLines.priceSet.{_AMOUNT}")
_FULFILLMENT_STATUSES = {"open": "", "fulfillment_not_required": "", "partially_fulfilled": "partial"}
GRAMS = {"GRAMS": 1, "KILOGRAMS": 1000, "OUNCES": GRAMS_PER_OUNCE, "POUNDS": GRAMS_PER_POUND}


class GraphqlOrder(ExportedOrder):
    """A Shopify order with the same IDs, amounts and rules as in the REST format."""

    shop = ShopifyOrder.shop

    def __init__(self, order: JsonObject) -> None:
        self._order = order

    def number(self) -> str:
        if not self._order.has("name"):
            require_fields(self._order)
        return self._order.text("name")

    def internal_id(self) -> str:
        return numeric_id(self._order.text("id"))

    def ordered_at(self) -> str:
        return self._order.text("createdAt")

    def skip_reasons(self) -> set[SkipReason]:
        return self._rest.skip_reasons()

    def other_status(self) -> str:
        return self._rest.other_status()

    def amounts(self) -> ExportedAmounts:
        order = self._order
        for name in ("lineItems", "shippingLines"):
            if order.child(name).child("pageInfo").flag("hasNextPage"):
                raise CommandRefused("has more pages; query all of them, or use a bulk operation", field=name)
        found = sum(line.quantity("currentQuantity") for line in _nodes(order, "lineItems"))
        if found < (expected := order.quantity("currentSubtotalLineItemsQuantity")):
            raise CommandRefused(
                f"lists only {found} of {expected} units; select all lines in the query, and check that the file is complete",
                field="lineItems",
            )
        return self._rest.amounts()

    def details(self) -> Details:
        return self._rest.details()

    @cached_property
    def _rest(self) -> ShopifyOrder:
        require_fields(self._order)
        return ShopifyOrder(JsonObject(_as_rest(self._order)))


def shopify_order(order: JsonObject) -> ExportedOrder:
    """Return the reader for an order in either of Shopify's JSON formats."""
    return GraphqlOrder(order) if is_graphql(order.values) else ShopifyOrder(order)


def is_graphql(order: Mapping[str, object]) -> bool:
    has_gid = isinstance(gid := order.get("id"), str) and gid.startswith("gid://")
    return "line_items" not in order and (has_gid or "lineItems" in order or "displayFinancialStatus" in order)


def numeric_id(gid: str) -> str:
    """Return the REST API's ID for a global ID such as `gid://shopify/Order/1`."""
    return gid.partition("?")[0].rpartition("/")[2]


def require_fields(order: JsonObject) -> None:
    """Raise `CommandRefused` with all fields that the query should have selected."""
    missing = [gap for path in _ORDER_FIELDS for gap in _missing(order.values, path)]
    if order.values.keys().isdisjoint(("shippingLine", "shippingLines")):
        missing.append("shippingLine")
    for name, nodes, paths in (
        ("lineItems", _nodes(order, "lineItems"), _LINE_FIELDS),
        ("shippingLine", _shipping_lines(order), _SHIPPING_FIELDS),
    ):
        missing += [f"{name}.{gap}" for node in nodes for path in paths for gap in _missing(node.values, path)]
    if missing:
        raise CommandRefused(
            f"the GraphQL query did not select {', '.join(dict.fromkeys(missing))}; export the orders again with the "
            "query in examples/shopify_orders.graphql"
        )


def join_bulk_rows(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the versions of one order, each with the rows that a bulk operation wrote for its connections."""
    versions = [row for row in rows if "__parentId" not in row] or [{"id": rows[0]["__parentId"]}]
    order, children = versions[0], dict[tuple[int, str], list[object]]()
    for row in rows:
        if row.pop("__parentId", None) is None:
            order = row
        elif name := _connection_of(row):
            nodes = children.setdefault((id(order), name), [])
            nodes.append(row)
            order[name] = {"nodes": nodes}
    return versions


def _connection_of(row: Mapping[str, object]) -> str:
    if kind := re.match(r"gid://shopify/(\w+)/", str(row.get("id"))):
        return {"LineItem": "lineItems", "ShippingLine": "shippingLines"}.get(kind[1], "")
    return "lineItems" if "quantity" in row else "shippingLines" if "currentDiscountedPriceSet" in row else ""


def _missing(value: object, path: str) -> Iterator[str]:
    """Yield the path up to its first field that is absent. A field that is null was selected."""
    name, _, rest = path.partition(".")
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, Mapping) and name not in item:
            yield name
        elif isinstance(item, Mapping) and rest:
            yield from (f"{name}.{gap}" for gap in _missing(item[name], rest))


def _nodes(parent: JsonObject, name: str) -> list[JsonObject]:
    connection = parent.child(name)
    return connection.children("nodes") or [edge.child("node") for edge in connection.children("edges")]


def _shipping_lines(order: JsonObject) -> list[JsonObject]:
    return _nodes(order, "shippingLines") or ([order.child("shippingLine")] if order.has("shippingLine") else [])


def _as_rest(order: JsonObject) -> dict[str, object]:
    status = order.text("displayFulfillmentStatus").lower()
    return {
        "financial_status": order.text("displayFinancialStatus") or "unknown",
        "fulfillment_status": _FULFILLMENT_STATUSES.get(status, status),
        "test": order.flag("test"),
        "cancelled_at": order.text("cancelledAt"),
        "closed_at": order.text("closedAt"),
        "currency": order.child("currentTotalPriceSet").child("presentmentMoney").text("currencyCode"),
        "taxes_included": order.flag("taxesIncluded"),
        "duties_included": order.flag("dutiesIncluded"),
        "total_price": _amount(order, "currentTotalPriceSet"),
        "total_tax": _amount(order, "currentTotalTaxSet"),
        "total_tip_received": _amount(order, "totalTipReceivedSet"),
        "current_total_duties": _amount(order, "currentTotalDutiesSet"),
        "current_total_additional_fees": _amount(order, "currentTotalAdditionalFeesSet"),
        "total_outstanding": _amount(order, "totalOutstandingSet"),
        "payment_gateway_names": order.array("paymentGatewayNames"),
        "line_items": [_line(line) for line in _nodes(order, "lineItems")],
        "shipping_lines": [
            {
                "title": line.text("title"),
                "is_removed": line.flag("isRemoved"),
                "price": _amount(line, "currentDiscountedPriceSet"),
                "tax_lines": _taxes(line),
            }
            for line in _shipping_lines(order)
        ],
        "shipping_address": _address(order.child("shippingAddress")),
        "billing_address": _address(order.child("billingAddress")),
        "email": order.text("email"),
        "phone": order.text("phone"),
        "note": order.text("note"),
        "customer_locale": order.text("customerLocale"),
        "tags": ",".join(map(str, order.array("tags"))),
    }


def _line(line: JsonObject) -> dict[str, object]:
    quantity, unfulfilled = line.quantity("currentQuantity"), line.text("unfulfilledQuantity")
    is_returned = unfulfilled.startswith("-")  # Shopify subtracts a returned unit twice
    return {
        "id": numeric_id(line.text("id")),
        "sku": line.text("sku") or line.child("variant").text("sku"),
        "name": line.text("name"),
        "quantity": line.quantity("quantity"),
        "current_quantity": quantity,
        "fulfillment_status": "partial" if is_returned or line.quantity("unfulfilledQuantity") < quantity else "",
        "requires_shipping": line.flag("requiresShipping", default=True),
        "price": _amount(line, "originalUnitPriceSet"),
        "discount_allocations": [
            {"amount": _amount(part, "allocatedAmountSet")} for part in line.children("discountAllocations")
        ],
        "tax_lines": _taxes(line),
        "properties": [
            {"name": entry.text("key"), "value": entry.text("value")} for entry in line.children("customAttributes")
        ],
        "grams": _grams(line.child("weight")),
    }


def _amount(part: JsonObject, name: str) -> object:
    return part.child(name).child("presentmentMoney").values.get("amount")


def _taxes(line: JsonObject) -> list[dict[str, object]]:
    return [{"price": _amount(tax, "priceSet")} for tax in line.children("taxLines")]


def _grams(weight: JsonObject) -> int | None:
    if not weight.has("value"):
        return None
    with suppress(KeyError, ValueError, OverflowError):
        return round(float(weight.text("value")) * GRAMS[weight.text("unit").upper()])
    raise CommandRefused(f"must be a number with one of the units {', '.join(GRAMS)}", field="lineItems.weight")


def _address(address: JsonObject) -> dict[str, str]:
    names = _ADDRESS | {"phone": "phone"} if address.values else {}
    return {rest: address.text(name) for name, rest in names.items()}
