"""Read complete orders from Shopify.

Shopify reserves points for every page at its full size. So the first query requests short pages for many orders, and
only a large order needs further requests.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from orderwright.application.connectors.imports.shopify_graphql import ORDER_GID
from orderwright.domain.errors import OutcomeUnknown, Transient
from orderwright.infrastructure.gateways.connection import is_body_too_large
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.shops.shopify.client import MAX_COST, PAGE_INFO, Client, Page, next_cursor, parse

Json = dict[str, Any]

_MAX_CONNECTION_PAGES = 1000
_FIRST_BATCH = 5
_MAX_BATCH = 25  # keeps a response well below the size limit of the connection pool


class _Connection(NamedTuple):
    """A paged field of the type `owner`, with the sizes of its first page and of later ones."""

    owner: str
    name: str
    first: int
    later: int
    fields: str

    def __str__(self) -> str:
        return f"{self.name}(first: {self.first}) {{ nodes {{ {self.fields} }} {PAGE_INFO} }}"

    def next_page_query(self) -> str:
        page = f"{self.name}(first: {self.later}, after: $after) {{ nodes {{ {self.fields} }} {PAGE_INFO} }}"
        return f"query($id: ID!, $after: String) {{ node(id: $id) {{ ... on {self.owner} {{ {page} }} }} }}"


_MONEY = "{ presentmentMoney { amount } }"
_ADDRESS = "{ name company address1 address2 city provinceCode zip countryCodeV2 phone }"
_LINES = _Connection(
    "Order",
    "lineItems",
    4,
    40,
    f"""id sku name quantity currentQuantity unfulfilledQuantity requiresShipping isGiftCard variant {{ id sku }}
    weight {{ unit value }} customAttributes {{ key value }} originalUnitPriceSet {_MONEY}
    discountAllocations {{ allocatedAmountSet {_MONEY} }} taxLines {{ priceSet {_MONEY} }}""",
)
_SHIPPING = _Connection(
    "Order", "shippingLines", 1, 20, f"title currentDiscountedPriceSet {_MONEY} taxLines {{ priceSet {_MONEY} }}"
)
_ASSIGNED_LINES = _Connection(
    "FulfillmentOrder", "lineItems", 4, 200, "id remainingQuantity inventoryItemId lineItem { id }"
)
_FULFILLMENT_ORDERS = _Connection(
    "Order",
    "fulfillmentOrders",
    2,
    20,
    f"id status assignedLocation {{ location {{ id }} }} deliveryMethod {{ methodType }} {_ASSIGNED_LINES}",
)
_SHIPPED_LINES = _Connection("Fulfillment", "fulfillmentLineItems", 4, 200, "quantity lineItem { id }")
_REFUNDED_LINES = _Connection(
    "Refund",
    "refundLineItems",
    1,
    50,
    f"quantity restockType location {{ id }} lineItem {{ id }} subtotalSet {_MONEY} totalTaxSet {_MONEY}",
)
_ORDERS = f"""query($ids: [ID!]!) {{ nodes(ids: $ids) {{ ... on Order {{
    id name createdAt updatedAt cancelledAt closedAt test displayFinancialStatus displayFulfillmentStatus
    email phone note tags customerLocale taxesIncluded dutiesIncluded currentSubtotalLineItemsQuantity
    shippingAddress {_ADDRESS} billingAddress {_ADDRESS}
    currentTotalPriceSet {{ presentmentMoney {{ amount currencyCode }} }} currentTotalTaxSet {_MONEY}
    totalTipReceivedSet {_MONEY} currentTotalDutiesSet {_MONEY} currentTotalAdditionalFeesSet {_MONEY}
    totalOutstandingSet {_MONEY} totalCapturableSet {_MONEY} totalReceivedSet {_MONEY}
    paymentGatewayNames
    transactions {{ kind status gateway formattedGateway manualPaymentGateway processedAt amountSet {_MONEY} }}
    refunds {{
        id createdAt totalRefundedSet {_MONEY} {_REFUNDED_LINES}
        refundShippingLines(first: 1) {{ nodes {{ subtotalAmountSet {_MONEY} taxAmountSet {_MONEY} }} }}
    }}
    risk {{ recommendation assessments {{ riskLevel }} }} disputes {{ status }}
    fulfillments {{ id status createdAt updatedAt location {{ id }} trackingInfo {{ company number }} {_SHIPPED_LINES} }}
    {_LINES} {_SHIPPING} {_FULFILLMENT_ORDERS}
}} }} }}"""
_VERSION = "query($id: ID!) { order(id: $id) { updatedAt fulfillments { id status } } }"


def read_orders(client: Client, ids: Sequence[str]) -> Iterator[Json]:
    """Yield the orders that exist, with all pages of their connections."""
    while ids:
        cost = client.cost(_ORDERS)
        size = max(1, min(int(MAX_COST // cost), _MAX_BATCH)) if cost else _FIRST_BATCH
        batch, ids = ids[:size], ids[size:]
        for order_id, first_pages in zip(batch, _first_pages(client, batch), strict=True):
            if order := _whole_order(client, order_id, first_pages):
                yield order


def _first_pages(client: Client, ids: Sequence[str]) -> list[Json | None]:
    """Read the orders, in smaller parts if the response exceeds the size limit."""
    gids = [ORDER_GID + order_id for order_id in ids]
    try:
        orders = client.call(_ORDERS, list[Json | None], {"ids": gids}, len(ids))
    except OutcomeUnknown as error:
        if len(ids) == 1 or not is_body_too_large(error):
            raise
        half = len(ids) // 2
        return _first_pages(client, ids[:half]) + _first_pages(client, ids[half:])
    if len(orders) != len(ids) or any(o is not None and o.get("id") != g for o, g in zip(orders, gids, strict=True)):
        raise OutcomeUnknown("Shopify did not return the requested orders")
    return orders


def _whole_order(client: Client, order_id: str, order: Json | None) -> Json | None:
    """Add the later pages. Start again if the order changed meanwhile, because its pages could contradict each other."""
    for _ in range(3):
        if order is None or not _add_pages(client, order):
            return order
        latest = client.call(_VERSION, Json, {"id": order["id"]})
        if _version(latest) == _version(order):
            return order
        [order] = _first_pages(client, [order_id])
    raise Transient(f"order {order_id} kept changing in Shopify while it was read")


def _version(order: Json) -> object:
    return order.get("updatedAt"), [(each.get("id"), each.get("status")) for each in _fulfillments(order)]


def _fulfillments(order: Json) -> list[Json]:
    return parse(order.get("fulfillments"), list[Json])


def _add_pages(client: Client, order: Json) -> bool:
    """Complete the order's connections in place, and return whether that needed a request."""
    added = [_extend(client, order, connection) for connection in (_LINES, _SHIPPING, _FULFILLMENT_ORDERS)]
    added += [_extend(client, each, _ASSIGNED_LINES) for each in order["fulfillmentOrders"]["nodes"]]
    order["fulfillments"] = _fulfillments(order)  # a validated copy
    added += [_extend(client, each, _SHIPPED_LINES) for each in order["fulfillments"]]
    order["refunds"] = parse(order.get("refunds"), list[Json])
    added += [_extend(client, each, _REFUNDED_LINES) for each in order["refunds"]]
    return any(added)


def _extend(client: Client, owner: Json, connection: _Connection) -> bool:
    page, after = parse(owner.get(connection.name), Page[Json]), None
    nodes = list(page.nodes)
    limit = PageLimit(f"Shopify's list of {connection.name}", max_pages=_MAX_CONNECTION_PAGES)
    while page.page_info.has_next_page:
        after = next_cursor(page.page_info)
        limit.count(after)
        variables = {"id": owner.get("id"), "after": after}
        page = parse(client.call(connection.next_page_query(), Json, variables).get(connection.name), Page[Json])
        nodes += page.nodes
    owner[connection.name] = {"nodes": nodes}
    return after is not None
