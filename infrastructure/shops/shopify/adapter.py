"""The implementation of `ShopApi` for Shopify."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import cast

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.connectors.imports.order_conversion import as_label
from orderwright.application.connectors.imports.shopify_graphql import numeric_id
from orderwright.application.connectors.shops.api import (
    ChangePage,
    OrderSnapshot,
    ParcelReport,
    Product,
    RefundRequest,
    SkuLookup,
    StockResult,
)
from orderwright.domain.errors import Misconfigured, OrderwrightError, OutcomeUnknown, Poison
from orderwright.domain.outside_text import quote
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.shopify import stock
from orderwright.infrastructure.shops.shopify.client import API_VERSION, PAGE_INFO, Client, Model, Page
from orderwright.infrastructure.shops.shopify.order_queries import read_orders
from orderwright.infrastructure.shops.shopify.snapshot import (
    PAYMENT_DUE_LATER,
    Assignment,
    Time,
    is_due_later,
    replace_skus,
    snapshot,
)

_LIST = f"""query($search: String, $after: String) {{
    orders(first: 250, query: $search, after: $after, sortKey: UPDATED_AT) {{
        nodes {{ id updatedAt displayFulfillmentStatus }} {PAGE_INFO}
    }}
}}"""
_LIST_PARTS = f"""query($search: String, $after: String) {{
    fulfillmentOrders(first: 250, query: $search, after: $after, sortKey: UPDATED_AT, includeClosed: true) {{
        nodes {{ id: orderId updatedAt }} {PAGE_INFO}
    }}
}}"""
_ORDER_OF_PART = "query($id: ID!) { node(id: $id) { ... on FulfillmentOrder { orderId } } }"
_LOCATIONS = f"""query($search: String, $after: String) {{
    locations(first: 100, query: $search, after: $after) {{ nodes {{ id name }} {PAGE_INFO} }}
}}"""
_FULFILL = """mutation($fulfillment: FulfillmentInput!) {
    fulfillmentCreate(fulfillment: $fulfillment) { fulfillment { id } userErrors { message } }
}"""
_ADD_TRACKING = """mutation($id: ID!, $tracking: FulfillmentTrackingInput!, $notify: Boolean) {
    fulfillmentTrackingInfoUpdate(fulfillmentId: $id, trackingInfoInput: $tracking, notifyCustomer: $notify) {
        fulfillment { id } userErrors { message }
    }
}"""
_SCOPES = "{ currentAppInstallation { accessScopes { handle } } }"
_ADDRESSES = f"""{{
    orders(first: 5, reverse: true) {{ nodes {{ email phone shippingAddress {{ name address1 zip }} }} {PAGE_INFO} }}
}}"""
_METHODS = f"""{{
    orders(first: 100, reverse: true) {{ nodes {{ shippingLine {{ title }} shippingAddress {{ zip }} }} {PAGE_INFO} }}
}}"""
_GATEWAYS = f"""{{
    orders(first: 100, reverse: true) {{
        nodes {{ displayFinancialStatus transactions {{ formattedGateway }} }} {PAGE_INFO}
    }}
}}"""

_REQUIRED_SCOPES = (
    "read_orders",
    "write_merchant_managed_fulfillment_orders",
    "read_products",
    "read_locations",
    "read_inventory",
)
_OPTIONAL_SCOPES = {
    "read_all_orders": "Shopify hides an order 60 days after it was placed, even if it has not shipped",
    "read_third_party_fulfillment_orders": "an order that includes goods of a fulfillment service waits five minutes",
}


class _OrderPayments(Model, frozen=True):
    display_financial_status: str | None = None
    transactions: Sequence[dict[str, str | None]] = ()


class _Listed(Model, frozen=True):
    id: str
    updated_at: Time
    display_fulfillment_status: str = ""


class _Location(Model, frozen=True):
    id: str
    name: str


class _UserError(Model, frozen=True):
    message: str


class _Fulfilled(Model, frozen=True):
    fulfillment: dict[str, str] | None
    user_errors: list[_UserError]


class _Scope(Model, frozen=True):
    handle: str


class _Installation(Model, frozen=True):
    access_scopes: list[_Scope]


class ShopifyApi:
    """One location of a Shopify shop. Any method but `check` raises `Misconfigured` if the location is not clear."""

    stock_includes_orders = True
    listing_lag = timedelta(minutes=5)  # the listing is a search, whose index follows the orders

    def __init__(self, context: ShopContext) -> None:
        self._name = context.name
        self._settings = context.settings
        self._client = Client(context)

    def changes(self, since: datetime) -> Iterator[ChangePage]:
        """List each order with the latest change to it or to its fulfillment orders, which alone may show a hold."""
        parts = dict[str, datetime]()
        times = list[datetime]()
        for page in self._list(_LIST_PARTS, since):
            times.append(self._client.now)
            for part in page:
                key = numeric_id(part.id)
                parts[key] = max(part.updated_at, parts.get(key, part.updated_at))
        for page in self._list(_LIST, since):
            orders = {numeric_id(order.id): order.updated_at for order in page}
            latest = {key: max(at, parts.pop(key, at)) for key, at in orders.items()}
            yield ChangePage(latest, self._client.now)
        yield ChangePage(parts, times[0])

    def open_orders(self) -> Iterator[ChangePage]:
        for page in self._list(_LIST, datetime(2000, 1, 1, tzinfo=UTC), " AND status:open"):
            unshipped = [order for order in page if order.display_fulfillment_status != "FULFILLED"]
            yield ChangePage({numeric_id(order.id): order.updated_at for order in unshipped}, self._client.now)

    def read(self, ids: Sequence[str], skus: SkuLookup | None = None) -> Mapping[str, OrderSnapshot]:
        location = self._location.id
        order_ids = {key: self._order_id(key) for key in ids}
        # Shopify would refuse the whole query for one malformed ID, such as an order number from a CSV file.
        valid = [each for each in dict.fromkeys(order_ids.values()) if each.isascii() and each.isdigit()]
        orders = {}
        documents = list(read_orders(self._client, valid))
        if skus:
            replace_skus(documents, skus)
        for document in documents:
            order = snapshot(document, location, self._settings, now=self._client.now)
            orders[order.id] = order
        return {key: orders[order_id] for key, order_id in order_ids.items() if order_id in orders}

    def report(self, order: OrderSnapshot, parcel: ParcelReport, *, notify: bool) -> None:
        """Fulfill the parcel's units. With the last parcel, also fulfill virtual lines, so that the order completes."""
        tracking = {"number": parcel.tracking, "company": parcel.carrier, "url": parcel.tracking_url}
        tracking = {name: value for name, value in tracking.items() if value}
        if parcel.shipment:
            fulfillment = f"gid://shopify/Fulfillment/{parcel.shipment}"
            self._save_fulfillment(_ADD_TRACKING, {"id": fulfillment, "tracking": tracking, "notify": notify})
            return
        assignments = cast("list[Assignment]", order.raw)
        left = Counter(parcel.units)
        in_parcel = []
        for assignment in assignments:
            units = min(left[assignment.line], assignment.units)
            if units > 0:
                in_parcel.append(assignment._replace(units=units))
                left[assignment.line] -= units
        if any(left.values()) or not in_parcel:  # without lines, Shopify would fulfill the whole order
            raise Poison(
                f"parcel {parcel.number} contains units that are not open for fulfillment at this location in Shopify; "
                "they may be on hold, moved, removed or already fulfilled"
            )
        physical = {line.id: line.quantity for line in order.lines}
        shipped = sum(sum(shipment.units.values()) for shipment in order.shipments)
        is_last = shipped + sum(parcel.units.values()) >= sum(physical.values())
        virtual = [assignment for assignment in assignments if assignment.line not in physical]
        if is_last and virtual:  # first, because nothing repeats this call once the shop has the parcel
            with suppress(Poison):
                self._fulfill(virtual, {}, notify=False)
        self._fulfill(in_parcel, tracking, notify=notify)

    def refund(self, order: OrderSnapshot, request: RefundRequest) -> None:
        """Refuse, because Orderwright moves no money in Shopify. No order that `read` returns is `refundable`."""
        raise Poison(f"refund {request.number} of order {order.id} must be made in Shopify")

    def complete(self, order: OrderSnapshot) -> None:
        """Do nothing, because Shopify completes an order with its last fulfillment."""

    def products(self, *, with_weights: bool = False) -> Iterator[Product]:
        return stock.products(self._client, self._location.id, with_weights=with_weights)

    def set_stock(self, quantities: Sequence[tuple[Product, int]]) -> Sequence[StockResult]:
        return stock.set_stock(self._client, self._location.id, quantities)

    def payment_methods(self) -> dict[str, str]:
        """Return the gateways of recent orders, and a name for pending orders without one. The names are the titles."""
        orders = self._client.call(_GATEWAYS, Page[_OrderPayments]).nodes
        names = {as_label(each.get("formattedGateway") or "") for order in orders for each in order.transactions}
        if any(is_due_later(order.display_financial_status, order.transactions) for order in orders):
            names.add(PAYMENT_DUE_LATER)
        return dict.fromkeys(names - {""}, "")

    def shipping_methods(self) -> set[str]:
        """Return the titles in recent orders, because listing the shop's rates would need another scope."""
        orders = self._client.call(_METHODS, Page[dict[str, dict[str, str | None] | None]]).nodes
        lines = [order.get("shippingLine") for order in orders if order.get("shippingAddress")]
        return {line.get("title") or "" for line in lines if line} - {""}

    def check(self) -> Iterator[Finding]:
        try:
            scopes = {scope.handle for scope in self._client.call(_SCOPES, _Installation).access_scopes}
        except OrderwrightError as error:
            yield Finding.fail("credentials", str(error), fix="check the shop's url and credentials")
            return
        yield Finding.ok("credentials", "Shopify accepts them")
        yield from self._check_scopes(scopes | {scope.replace("write_", "read_") for scope in scopes})
        version = self._client.served_version
        if version != API_VERSION:
            why = f"Shopify serves version {version[:20]!r} instead of {API_VERSION}"
            yield Finding.warn("API version", why, fix="upgrade Orderwright")
        try:
            yield Finding.ok("location", f"Orderwright ships for {self._location.name!r}")
        except OrderwrightError as error:
            yield Finding.fail("location", str(error), fix="check the shop's setting `location`")
        yield self._check_addresses()
        if self._settings.include_test_orders:
            why = "they ship like paid orders, although nobody has paid"
            yield Finding.warn("test orders", why, fix="remove include_test_orders after the trial")

    def _order_id(self, key: str) -> str:
        """Look up the order if a webhook named only one of its fulfillment orders."""
        if not key.startswith("gid://shopify/FulfillmentOrder/"):
            return key
        part = self._client.call(_ORDER_OF_PART, dict[str, str] | None, {"id": key})  # type: ignore[arg-type]
        return numeric_id(part.get("orderId", "")) if part else ""

    def _fulfill(self, assignments: Sequence[Assignment], tracking: Mapping[str, str], *, notify: bool) -> None:
        lines = defaultdict[str, list[object]](list)
        for each in assignments:
            lines[each.fulfillment_order].append({"id": each.fulfillment_order_line, "quantity": each.units})
        fulfillment = {
            "lineItemsByFulfillmentOrder": [
                {"fulfillmentOrderId": part, "fulfillmentOrderLineItems": items} for part, items in lines.items()
            ],
            "trackingInfo": tracking or None,
            "notifyCustomer": notify,
        }
        self._save_fulfillment(_FULFILL, {"fulfillment": fulfillment})

    def _save_fulfillment(self, mutation: str, variables: dict[str, object]) -> None:
        result = self._client.call(mutation, _Fulfilled, variables)
        if result.user_errors and not result.fulfillment:
            raise Poison(f"Shopify refused the fulfillment: {quote(repr(result.user_errors[0].message[:200]))}")
        if result.user_errors or not result.fulfillment:
            raise OutcomeUnknown("Shopify's response does not say whether it saved the fulfillment")

    def _check_scopes(self, scopes: set[str]) -> Iterator[Finding]:
        required = [*_REQUIRED_SCOPES, *["write_inventory"] * self._settings.publish_stock]
        fix = "add {} to the app's scopes, release the new version and approve it in the shop"
        if missing := ", ".join(scope for scope in required if scope not in scopes):
            yield Finding.fail("scopes", f"the app lacks {missing}", fix=fix.format(missing))
        else:
            yield Finding.ok("scopes", "the app has the required scopes")
        for scope, effect in _OPTIONAL_SCOPES.items():
            if scope not in scopes:
                yield Finding.warn("scopes", f"without {scope}, {effect}", fix=fix.format(scope))

    def _check_addresses(self) -> Finding:
        check = "customer addresses"
        try:
            orders = self._client.call(_ADDRESSES, Page[dict[str, object]]).nodes
        except OrderwrightError as error:
            fix = "give the app access to protected customer data: name, address, email and phone"
            return Finding.fail(check, str(error), fix=fix)
        if any(order.get("shippingAddress") for order in orders):
            return Finding.ok(check, "the app can read them")
        fix = "place a test order and check again"
        return Finding.warn(check, "no recent order has a shipping address to read", fix=fix)

    def _list(self, query: str, since: datetime, condition: str = "") -> Iterator[list[_Listed]]:
        def search(start: datetime) -> str:
            return f"updated_at:>='{start.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}'{condition}"

        # An order can be newer than its position in the search index, so resume at the oldest time of the page.
        return self._client.pages(
            query, _Listed, search(since), lambda page: search(min(order.updated_at for order in page))
        )

    @cached_property
    def _location(self) -> _Location:
        active = [each for page in self._client.pages(_LOCATIONS, _Location, "", lambda _: "") for each in page]
        wanted = self._settings.location.strip().casefold()
        found = [
            each
            for each in active
            if wanted in {"", each.name.strip().casefold(), each.id.casefold(), numeric_id(each.id)}
        ]
        if len(found) != 1:
            names = ", ".join(f"{each.name!r} ({numeric_id(each.id)})" for each in active)
            raise Misconfigured(f"shop {self._name}: set location to the name or ID of one active location: {names}")
        return found[0]
