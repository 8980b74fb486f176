"""The `ShopApi` of WooCommerce."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import cast

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.imports.woocommerce import PICKUP_METHODS, plain_text
from orderwright.application.connectors.shops.api import (
    ChangePage,
    OrderSnapshot,
    ParcelReport,
    Product,
    RefundRequest,
    SkuLookup,
    StockResult,
)
from orderwright.domain.errors import CommandRefused, Incident, OutcomeUnknown, Poison, Transient
from orderwright.infrastructure.gateways.connection import is_body_too_large
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.woocommerce.catalog import Catalog, Kind, ProductKey, product_key
from orderwright.infrastructure.shops.woocommerce.changes import changed_orders, orders_with_status
from orderwright.infrastructure.shops.woocommerce.checks import check_shop, enabled_methods
from orderwright.infrastructure.shops.woocommerce.client import Client, Refused, Resource, error_code
from orderwright.infrastructure.shops.woocommerce.refunds import LAST_REQUEST, PaymentMethods, request_body
from orderwright.infrastructure.shops.woocommerce.shipments import meta_data, note_text
from orderwright.infrastructure.shops.woocommerce.snapshots import (
    FIELDS,
    LINE_SKU,
    META_FILTER,
    REPORTED,
    SUMMARY_FIELDS,
    snapshot,
)


class WooCommerceApi:
    """One WooCommerce shop. WooCommerce has no rate limit of its own, so the adapter never waits."""

    stock_includes_orders = False
    listing_lag = timedelta(0)

    def __init__(self, context: ShopContext) -> None:
        self._settings = context.settings
        self._client = Client(context)
        self._catalog = Catalog(self._client, follows_stock=context.settings.follow_stock)
        self._methods = PaymentMethods(self._client)

    def changes(self, since: datetime) -> Iterator[ChangePage]:
        return changed_orders(self._client, since)

    def open_orders(self) -> Iterator[ChangePage]:
        return orders_with_status(self._client, {"processing", "on-hold", *self._settings.ship_statuses})

    def read(self, ids: Sequence[str], skus: SkuLookup | None = None) -> dict[str, OrderSnapshot]:
        wanted, orders = [each for each in ids if re.fullmatch(r"[1-9][0-9]{0,17}", each)], dict[str, Resource]()
        for status in ("any", "trash"):
            missing = [each for each in wanted if each not in orders]
            orders |= {str(order["id"]): order for order in self._list(missing, status)}
        # Only a request for the order itself proves that it does not exist.
        orders |= {each: order for each in wanted if each not in orders and (order := self._get(each))}
        keys = set[ProductKey]()
        for order in orders.values():
            with suppress(CommandRefused):  # the snapshot reports it
                keys.update(map(product_key, JsonObject(order).children("line_items")))
        kinds = self._catalog.kinds(keys)
        if skus:
            kinds |= dict.fromkeys(self._replace_skus(orders, kinds, skus), "physical")
        snapshots = {
            each: snapshot(orders[each], self._settings, kinds, partial(self._related, each), self._catalog)
            for each in wanted
            if each in orders
        }
        for each, found in snapshots.items():
            if not (self._settings.send_refunds and self._methods.can_refund(orders[each].get("payment_method"))):
                snapshots[each] = replace(found, refundable=0)
            with suppress(CommandRefused):
                found.exported.details()  # fetches the names of states now, so that no command waits for the shop
        return snapshots

    def report(self, order: OrderSnapshot, parcel: ParcelReport, *, notify: bool) -> None:
        """Mark the order before adding the note, so that `read` looks for the note whenever it can exist.

        The customer does not get the note of a last parcel without a tracking number, because the shop's email about
        the completed order says as much.
        """
        source, path = _source(order), f"/orders/{order.id}"
        if not meta_data(source).has(REPORTED):
            marked = self._client.post(path, {"meta_data": [{"key": REPORTED, "value": "1"}]}, _fields="id,meta_data")
            if not meta_data(JsonObject(marked)).has(REPORTED):
                raise Poison(f"the shop did not store the order's meta key {REPORTED}; a plugin may be removing it")
        has_news = bool(parcel.tracking) or not parcel.is_last
        note = {"note": note_text(parcel), "customer_note": notify and has_news}
        self._client.post(f"{path}/notes", note)

    def refund(self, order: OrderSnapshot, request: RefundRequest) -> None:
        """WooCommerce has no conditional refund. The reply to the first write shows any that staff have made since."""
        source = _source(order)
        path = f"/orders/{order.id}"
        body = request_body(source, order.currency, request)
        number = {"key": LAST_REQUEST, "value": str(request.number)}
        current = JsonObject(self._client.post(path, {"meta_data": [number]}, **META_FILTER, _fields=FIELDS))
        if meta_data(current).text(LAST_REQUEST) != number["value"]:
            raise Poison(f"the shop did not store the order's meta key {LAST_REQUEST}, so the refund was not sent")
        if _essentials(current) != _essentials(source):
            raise Poison("the order changed in the shop a moment before, so the refund was not sent")
        self._client.post(f"{path}/refunds", body, _fields="id")

    def complete(self, order: OrderSnapshot) -> None:
        """Complete an open order, and undo that if its status changed just before.

        WooCommerce accepts any status change and has no conditional update. An empty update in the same batch returns
        the status that the second update replaces.
        """
        current = self._get(order.id) if order.status == "open" else None
        if not current or _essentials(JsonObject(current)) != _essentials(_source(order)):
            return
        changes: list[Resource] = [{"id": current["id"]}, {"id": current["id"], "status": "completed"}]
        before, after = self._client.update("/orders", changes, "status")
        if code := error_code(after.get("error")):
            raise Poison(f"the shop refused to complete the order ({code})")
        if before.get("status") not in (None, "completed", *self._settings.ship_statuses):
            self._restore(order.id, before["status"])
        elif after.get("status") == current["status"]:
            raise Poison("the shop did not complete the order; a plugin may be preventing it")

    def products(self, *, with_weights: bool = False) -> Iterator[Product]:
        return self._catalog.products(with_weights=with_weights)

    def set_stock(self, quantities: Sequence[tuple[Product, int]]) -> list[StockResult]:
        return self._catalog.set_stock(quantities)

    def payment_methods(self) -> dict[str, str]:
        """Add the methods of recent orders to the enabled ones, because staff can enter an order with another."""
        orders = self._client.page("/orders", _fields="id,payment_method").items
        used = {str(order["payment_method"]): "" for order in orders if order.get("payment_method")}
        return used | enabled_methods(self._client)

    def shipping_methods(self) -> set[str]:
        """Add the methods of recent orders to those of the zones, because a plugin can name its rates at checkout."""
        methods = []
        for zone in self._client.page("/shipping/zones", _fields="id").items:
            offered = self._client.page(f"/shipping/zones/{zone['id']}/methods", _fields="id,title,method_id,enabled")
            methods += [JsonObject(method) for method in offered.items if method.get("enabled")]
        for order in self._client.page("/orders", _fields="id,shipping_lines").items:
            with suppress(CommandRefused):  # the import reports an unreadable order
                methods += JsonObject(order).children("shipping_lines")
        titles = set()
        for method in methods:
            with suppress(CommandRefused):
                if not method.text("method_id").startswith(PICKUP_METHODS):
                    titles.add(plain_text(method.text("title", "method_title")))
        return titles - {""}

    def check(self) -> Iterator[Finding]:
        return check_shop(self._client, self._settings)

    def _replace_skus(
        self, orders: dict[str, Resource], kinds: dict[ProductKey, Kind], skus: SkuLookup
    ) -> list[ProductKey]:
        """Put Orderwright's SKU into the lines of physical products, and return their new keys."""
        lines = []
        products = []
        for order_id, order in orders.items():
            with suppress(CommandRefused):  # the snapshot reports it
                for line in JsonObject(order).children("line_items"):
                    if product := self._catalog.ordered_product(order_id, line, kinds.get(product_key(line))):
                        lines.append(line)
                        products.append(product)
        for line, ours in zip(lines, skus(products), strict=True):
            cast("Resource", line.values).update({"sku": ours.sku, LINE_SKU: ours})
        return [product_key(line) for line in lines]

    def _restore(self, order: str, status: str) -> None:
        try:
            if status == "trash":
                self._client.post(f"/orders/{order}", {}, _method="DELETE", _fields="id")
            else:
                self._client.post(f"/orders/{order}", {"status": status}, _fields="id")
        except (Transient, Poison) as error:
            raise Incident(
                f"the order got the status {status!r} in the shop just before Orderwright completed it, and restoring "
                f"that status failed; set it again in the shop ({error})"
            ) from error

    def _list(self, ids: Sequence[str], status: str) -> list[Resource]:
        """List orders, in smaller parts if the reply is too large. `_get` handles an order that is too large alone."""
        try:
            query = {"include": ",".join(ids), "status": status, **META_FILTER, "_fields": FIELDS}
            return self._client.page("/orders", 0, **query).items if ids else []
        except OutcomeUnknown as error:
            if not is_body_too_large(error):
                raise
        half = len(ids) // 2
        return self._list(ids[:half], status) + self._list(ids[half:], status) if half else []

    def _get(self, order: str, fields: str = FIELDS) -> Resource | None:
        try:
            return self._client.get(f"/orders/{order}", **META_FILTER, _fields=fields)
        except Refused as error:
            if error.code != "woocommerce_rest_shop_order_invalid_id":
                raise
            return None
        except OutcomeUnknown as error:
            if not is_body_too_large(error) or fields == SUMMARY_FIELDS:
                raise
            return self._get(order, SUMMARY_FIELDS)

    def _related(self, order: str, name: str) -> list[JsonObject]:
        path = f"/orders/{order}/{name}"
        try:
            if name == "refunds":
                fields = "id,date_created_gmt,amount,reason,refunded_payment,line_items,shipping_lines,fee_lines"
                items = list(self._client.all(path, _fields=fields))
            else:  # these lists have no pages
                items = sorted(self._client.page(path).items, key=lambda item: item["id"])
        except Refused as error:  # the order may have been deleted a moment ago
            raise Transient(f"cannot read the {name} of the shop's order {order}: {error}") from error
        return [JsonObject(item, f"{name}.") for item in items]


def _source(order: OrderSnapshot) -> JsonObject:
    return cast("JsonObject", order.raw)


def _essentials(order: JsonObject) -> list[object]:
    """Return what staff can change. The modification time would miss a change within the same second."""
    lines = [(line.text("id"), line.text("quantity")) for line in order.children("line_items")]
    return [lines, *map(order.values.get, ("status", "total", "refunds", "shipping"))]
