"""A stateful fake of the WooCommerce REST API. It is based on recordings of WooCommerce 10.9.1 with HPOS."""

import hmac
import json
import re
import ssl
from base64 import b64encode
from collections import defaultdict
from contextlib import suppress
from datetime import datetime, timedelta
from decimal import Decimal
from functools import partial
from itertools import count
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from tests.kit.servers.fake_shop import NO_REPLY, FakeShop, NotPossible, Reply, Request

RECORDINGS = {
    path.stem: json.loads(path.read_text())
    for path in Path(__file__).with_name("woocommerce_recordings").glob("*.json")
}
COMPLETED_EMAIL = "email_customer_completed_order/enabled"
COMPLETED_SUBJECT = "email_customer_completed_order/subject"
NOTE_EMAIL = "email_customer_note/enabled"
HPOS = "advanced/woocommerce_custom_orders_table_enabled"
MANAGE_STOCK = "products/woocommerce_manage_stock"
WEIGHT_UNIT = "products/woocommerce_weight_unit"

_OFFSET = timedelta(hours=1)  # of the shop's time zone
_ENDED = {"cancelled", "refunded", "trash"}
_REFUNDABLE = ("processing", "on-hold", "completed", "cancelled")
_SHIPPING, _SHIPPING_TAX = 412, 78
_TITLES = {"stripe": "Credit card", "bacs": "Bank transfer", "cod": "Cash on delivery"}
_METHODS = {"bacs": ["products"], "cheque": ["products"], "cod": ["products"], "stripe": ["products", "refunds"]}
_NO_REFUND = "woocommerce_rest_cannot_create_order_refund"
GATEWAY_OUTCOMES = ("pays", "refuses", "pays_with_error", "pays_late", "refuses_late", "php_ends", "pays_and_php_ends")
"""What can happen to a refund. A late outcome follows in `finish_delayed`, after the client has given up."""


class ApiError(Exception):
    def __init__(self, status, code):
        self.status, self.body = status, {"code": code, "message": "Refused.", "data": {"status": status}}
        if code == _NO_REFUND:
            self.body["data"] = status


class FakeWooCommerce(FakeShop):
    """`orders` and `products` hold the resources by their numeric ID, and `options` the shop's settings.

    `gateway` chooses the outcome of each refund through the API. `ledger` has the cents that the payment provider has
    paid back by order, also those of which the shop knows nothing. `refund_requests` has the bodies of the API's requests,
    and `paid_through_api` their payments by order, each with whether the shop learned of it.

    As in a new shop, both emails are on. For `emails = "orderwright"`, set `options[COMPLETED_EMAIL] = "no"`.
    """

    def __init__(self, *, live: bool = False) -> None:
        super().__init__(live=live)
        self.key, self.secret, self.can_write = "ck_fake", "cs_fake", True
        self.options = {COMPLETED_EMAIL: "yes", NOTE_EMAIL: "yes", MANAGE_STOCK: "yes", HPOS: "yes", WEIGHT_UNIT: "kg"}
        self.options[COMPLETED_SUBJECT] = ""
        self.statuses = {"pending", "processing", "on-hold", "completed", "failed", "checkout-draft", *_ENDED}
        self.payment_methods = {"bacs", "stripe"}  # those that the checkout offers
        receiver = "https://orders.example/webhooks/shops/main"
        self.hooks = [
            {"id": number, "topic": f"order.{topic}", "status": "active", "delivery_url": receiver}
            for number, topic in enumerate(("updated", "created", "deleted"), 1)
        ]
        self.lists_all_variations = True
        self.zone_methods = [{"id": 1, "title": "Flat rate", "method_id": "flat_rate", "enabled": True}]
        self.orders, self.products = {}, {}
        self.notes, self.refunds, self.fulfillments = defaultdict(list), defaultdict(list), defaultdict(list)
        self._ids, self._skus, self._prices, self._emails = count(11), {}, {}, defaultdict(int)
        self.gateway = lambda: "pays"
        self.ledger, self.refund_requests, self._gateway_calls = defaultdict(list), [], []
        self.paid_through_api = defaultdict(list)
        self._line_skus, self._before_trash = {}, {}

    def settings(self):
        secrets = {"key": self.key, "secret": self.secret, "webhook_secret": "fakewebhooksecret"}
        return {"platform": "woocommerce", "url": self.url, **secrets}

    def use_tls(self, context: ssl.SSLContext) -> None:
        self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.url = self.url.replace("http:", "https:")

    # Customers and staff

    def add_product(self, sku, *, price=1000, stock=0, virtual=False, parent=0):
        """With `parent`, add a variation of that product. Return the ID."""
        with self.lock:
            product = next(self._ids)
            self.products[product] = RECORDINGS["variation-parent-stock" if parent else "product-tea-book"] | {
                "id": product,
                "parent_id": parent,
                "name": f"{sku} &amp; more",
                "sku": sku,
                "virtual": virtual,
                "attributes": [],
                "manage_stock": stock is not None,
                "stock_quantity": stock,
                "weight": "" if parent or virtual else "0.2",
            }
            if parent:
                self.products[parent]["type"] = "variable"
            self._skus[sku], self._prices[product] = product, price
            return product

    def add_variant(self, sku, *, price=1000, stock=0, of="SHIRT"):
        with self.lock:
            parent = self._skus.get(of) or self.add_product(of, stock=None)
            variation = self.add_product(sku, price=price, stock=stock, parent=parent)
            size = sku.rpartition("-")[2]
            self.products[variation] |= {"name": size, "attributes": [{"name": "Size", "slug": "size", "option": size}]}
            return variation

    def set_sku(self, sku, shown):
        with self.lock:
            self.products[self._skus[sku]]["sku"] = shown

    def delete_product(self, sku):
        with self.lock:
            self.products[self._skus[sku]]["status"] = "trash"

    def recreate_product(self, sku, *, old_name, stock, is_deleted=False):
        """Give a product a new ID. The old one goes to the trash as `old_name`, or is deleted for good."""
        with self.lock:
            old, new = self._skus[sku], next(self._ids)
            self.products[new] = self.products[old] | {"id": new}
            self._skus |= {sku: new, old_name: old}
            self._prices[new] = self._prices[old]
            self.type_stock(sku, stock)
            self.delete_product(old_name)
            if is_deleted:
                del self.products[old]

    def restore_product(self, sku):
        with self.lock:
            self.products[self._skus[sku]]["status"] = "publish"

    def set_weight(self, sku, grams):
        self.products[self._skus[sku]]["weight"] = f"{grams / 1000:g}" if grams else ""

    def type_stock(self, sku, quantity):
        with self.lock:
            self.products[self._skus[sku]] |= {"manage_stock": quantity is not None, "stock_quantity": quantity}

    def stock_figure(self, sku):
        return self.products[self._skus[sku]]["stock_quantity"]

    def checkout(self, units, *, paid=True, street="Torstraße 1", method=""):
        with self.lock:
            for sku, quantity in units.items():
                if (stock := self._stock(self._skus[sku])) and stock["stock_quantity"] < quantity:
                    raise NotPossible(f"{sku} is sold out")
            template, number = RECORDINGS["order-partially-refunded"], next(self._ids)
            order = self.orders[number] = template | {
                "id": number,
                "number": str(number),
                "status": "pending",
                "created_via": "store-api",
                "payment_method": method or ("stripe" if paid else "bacs"),
                "payment_method_title": _TITLES.get(method or ("stripe" if paid else "bacs"), ""),
                "billing": template["billing"] | {"address_1": street},
                "shipping": template["shipping"] | {"address_1": street},
                "line_items": [self._line(sku, quantity) for sku, quantity in units.items()],
                **{name: [] for name in ("meta_data", "fee_lines", "coupon_lines", "tax_lines", "refunds")},
                **self._date("created"),
                "transaction_id": f"pi_{number}" if paid and method in {"", "stripe"} else "",
                "date_completed": None,
                "date_completed_gmt": None,
                "date_paid": None,
                "date_paid_gmt": None,
            }
            _calculate(order)
            self._set_status(order, "processing" if paid else "on-hold", "order.created")
            return str(number)

    def sell_at_counter(self, units, *, has_address=False):
        """Create a completed order without a shipping method, as staff or a point of sale do."""
        with self.lock:
            order = self.checkout(units)
            found = self._order(order, "processing")
            for name in ("shipping",) if has_address else ("billing", "shipping"):
                found[name] = dict.fromkeys(found[name], "")
            found |= {"created_via": "admin", "shipping_lines": [], "shipping_total": "0.00", "shipping_tax": "0.00"}
            found["total"] = _decimal(sum(self._prices[self._skus[sku]] * count for sku, count in units.items()))
            found["total_tax"] = _decimal(sum(round(float(line["total_tax"]) * 100) for line in found["line_items"]))
            self._set_status(found, "completed")
            return order

    def choose_pickup(self, order):
        found = self.orders[int(order)]
        pickup = {"method_id": "local_pickup", "method_title": "Local pickup"}
        found["shipping_lines"] = [found["shipping_lines"][0] | pickup]

    def return_at_counter(self, order, units, *, restock=True):
        self.refund(order, units, restock=restock)

    def pay(self, order):
        with self.lock:
            if self._order(order, "on-hold", "pending", "failed")["date_paid"]:
                raise NotPossible("the order is paid")
            self.set_status(order, "processing")

    def pay_by_card(self, order):
        """Pay through the order's payment link. As `payment_complete` does, this keeps an earlier payment date."""
        with self.lock:
            found = self.orders[int(order)]
            found |= {"payment_method": "stripe", "payment_method_title": _TITLES["stripe"]}
            found["transaction_id"] = f"pi_{order}"
            if not found["date_paid"]:
                found |= self._date("paid")
            self._set_status(found, "completed" if found["status"] == "completed" else "processing")

    def hold(self, order, *, held=True):
        with self.lock:
            if not self._order(order, "processing" if held else "on-hold")["date_paid"] and not held:
                raise NotPossible("the order waits for its payment")
            self.set_status(order, "on-hold" if held else "processing")

    def cancel(self, order):
        with self.lock:
            self._set_status(self._order(order, *self.statuses - _ENDED), "cancelled")

    def delete(self, order):
        with self.lock:
            found = self._order(order, *self.statuses - {"trash"})
            self._before_trash[str(order)] = found["status"]
            self._set_status(found, "trash", "order.deleted")

    def set_status(self, order, status):
        with self.lock:
            self._set_status(self.orders[int(order)], status)

    def set_quantity(self, order, sku, quantity):
        """Staff must put a processing order on hold for an edit. This includes that step and the release."""
        with self.lock:
            found = self._order(order, "pending", "on-hold", "processing")
            line = self._find_line(found, sku)
            if quantity == (line["quantity"] if line else 0) or (line and quantity < self._refunded(found, line)):
                raise NotPossible("the quantity is unchanged, or less than was refunded")
            if not line:
                found["line_items"].append(line := self._line(sku, quantity))
            line |= {"quantity": quantity, **_amounts(self._prices[self._skus[sku]] * quantity)}
            if found["status"] != "pending":
                self._reduce_to(line, quantity - self._refunded(found, line))
            found["line_items"] = [each for each in found["line_items"] if each["quantity"]]
            _calculate(found)
            self._save(found)

    def apply_coupon(self, order, percent):
        """Discount the order's current lines. WooCommerce does not discount a line that staff add later."""
        with self.lock:
            found = self._order(order, "pending", "on-hold", "processing")
            for line in found["line_items"]:
                price = self._prices[self._skus[line["sku"]]] * line["quantity"]
                discounted = _amounts(price * (100 - percent) // 100)
                line |= {"total": discounted["total"], "total_tax": discounted["total_tax"]}
            _calculate(found)
            self._save(found)

    def set_price(self, order, sku, price):
        """Type another gross price per unit into a line, and recalculate the total."""
        with self.lock:
            found = self._order(order, "pending", "on-hold", "processing")
            if not (line := self._find_line(found, sku)):
                raise NotPossible("the order has no such line")
            line |= _amounts(price * line["quantity"])
            _calculate(found)
            self._save(found)

    def renumber(self, order, number):
        """Give the order a number other than its ID, as a numbering plugin does."""
        with self.lock:
            self.orders[int(order)]["number"] = number
            self._save(self.orders[int(order)])

    def change_address(self, order, street):
        with self.lock:
            found = self._order(order, *self.statuses - {"trash"})
            found["shipping"] = found["shipping"] | {"address_1": street}
            self._save(found)

    def change_note(self, order, text):
        with self.lock:
            found = self._order(order, *self.statuses - {"trash"})
            found["customer_note"] = text
            self._save(found)

    def change_text(self, order, sku, size):
        """Set an option that the SKU does not determine, and return the line's ID."""
        with self.lock:
            found = self._order(order, "pending", "processing", "on-hold")
            line = self._find_line(found, sku)
            if line is None:
                raise NotPossible
            others = [entry for entry in line["meta_data"] if entry["key"] != "any_size"]
            line["meta_data"] = [*others, {"key": "any_size", "display_key": "Size", "value": size}]
            self._save(found)
            return str(line["id"])

    def change_shipping_method(self, order, title):
        with self.lock:
            found = self._order(order, *self.statuses - {"trash"})
            found["shipping_lines"] = [found["shipping_lines"][0] | {"method_title": title}]
            self._save(found)

    def refund(
        self, order, units=None, *, amount=0, restock=True, with_quantities=True, fee=0, shipping=False, manually=False
    ):
        """Without `with_quantities`, staff type each line's amount and leave its quantity empty.

        `fee` is withheld from each line's amount. A refund that staff make `manually` moves no money.
        """
        with self.lock:
            found, template = self._order(order, *_REFUNDABLE), RECORDINGS["refund-partial"]
            lines = [(self._find_line(found, sku), sku, quantity) for sku, quantity in (units or {}).items()]
            amount = sum(self._prices[self._skus[sku]] * quantity - fee for _, sku, quantity in lines) or amount
            amount += (_SHIPPING + _SHIPPING_TAX) * shipping
            left = _left_to_refund(found)
            if not (found["date_paid"] and 0 < amount <= left) or any(
                not line or quantity > line["quantity"] - self._refunded(found, line) for line, _, quantity in lines
            ):
                raise NotPossible("the refund exceeds what is left")
            refund = template | {"id": next(self._ids), "amount": _decimal(amount), "line_items": []}
            refund["refunded_payment"] = not manually and found["payment_method"] == "stripe"
            if shipping:
                totals = {"total": _decimal(-_SHIPPING), "total_tax": _decimal(-_SHIPPING_TAX)}
                refund["shipping_lines"] = [found["shipping_lines"][0] | totals]
            for line, sku, quantity in lines:
                if restock and with_quantities:
                    self._restock(line, quantity)
                meta = [_meta("_refunded_item_id", str(line["id"]))]
                amounts = _amounts(fee - self._prices[self._skus[sku]] * quantity)
                named = -quantity if with_quantities else 0
                refund["line_items"].append(
                    line | amounts | {"id": next(self._ids), "quantity": named, "meta_data": meta}
                )
            self._add_refund(found, refund)
            if not manually:
                self.ledger[found["id"]].append(amount)
            self._set_status(found, "refunded" if amount == left else found["status"])

    def delete_refund(self, order):
        """Delete the last refund. That changes neither the stock, the status nor the modification time."""
        with self.lock:
            found = self._order(order, *self.statuses - {"trash"})
            if not found["refunds"]:
                raise NotPossible("the order has no refund")
            del self.refunds[found["id"]][-1], found["refunds"][0]

    def delete_unpaid_refunds(self, order):
        """Delete the refunds through the API that the payment provider has not confirmed."""
        with self.lock:
            for refund in list(self.refunds[int(order)]):
                if refund["reason"].startswith("Orderwright") and not refund["refunded_payment"]:
                    self._remove_refund(self.orders[int(order)], refund)

    def finish_delayed(self):
        with self.lock:
            super().finish_delayed()
            while self._gateway_calls:
                with suppress(ApiError):
                    self._gateway_calls.pop(0)()

    def restore(self, order):
        """Take the order out of the trash, or set a cancelled order to Processing again."""
        with self.lock:
            found = self._order(order, "trash", "cancelled")
            is_payable = found["date_paid"] or found["payment_method"] == "cod"
            reopened = "processing" if is_payable else "on-hold"
            self._set_status(found, self._before_trash[order] if found["status"] == "trash" else reopened)

    def fail_payment(self, order):
        with self.lock:
            if self._order(order, "on-hold", "pending")["date_paid"]:
                raise NotPossible("the order is paid")
            self.set_status(order, "failed")

    def ship(self, order, tracking=""):
        """Complete the order. A tracking number is stored as the Shipment Tracking extension does."""
        with self.lock:
            found = self._order(order, "processing")
            if tracking:
                item = {"tracking_id": f"t{order}", "tracking_provider": "DHL", "tracking_number": tracking}
                _set_meta(found, "_wc_shipment_tracking_items", [item])
            self._set_status(found, "completed")

    def undo_completion(self, order):
        with self.lock:
            self._set_status(self._order(order, "completed"), "processing")

    def ship_part(self, order, units, tracking):
        """Record one of WooCommerce's order fulfillments, which leaves the status alone."""
        with self.lock:
            found = self.orders[int(order)]
            items = [{"item_id": self._find_line(found, sku)["id"], "qty": quantity} for sku, quantity in units.items()]
            meta = [_meta("_items", items), _meta("_tracking_number", tracking)]
            fulfillment = RECORDINGS["fulfillment"] | {"id": next(self._ids), "entity_id": order, "meta_data": meta}
            self.fulfillments[found["id"]].append(fulfillment)
            _set_meta(found, "_fulfillment_status", "partially_fulfilled")
            self._save(found)

    # Observations

    def product_id(self, sku):
        return str(self._skus[sku])

    def available(self, sku):
        return self._stock(self._skus[sku])["stock_quantity"]

    def wanted(self, order):
        found = self.orders[int(order)]
        units = {line["sku"]: line["quantity"] - self._refunded(found, line) for line in found["line_items"]}
        return {} if found["status"] in _ENDED else {sku: quantity for sku, quantity in units.items() if quantity}

    def street(self, order):
        return self.orders[int(order)]["shipping"]["address_1"]

    def state(self, order):
        status = self.orders[int(order)]["status"]
        return "ended" if status in _ENDED else {"processing": "open", "completed": "completed"}.get(status, "waiting")

    def reports(self, order):
        found = (re.search(r'data-orderwright="\d+/(.*?)/.*?/(.*?)"', note["note"]) for note in self.notes[int(order)])
        return [
            (unquote(match[2]), {self._line_skus[int(i)]: int(n) for i, n in re.findall(r"(\d+)x(\d+)", match[1])})
            for match in found
            if match
        ]

    def tracking_numbers(self, order):
        notes = "".join(note["note"] for note in self.notes[int(order)])
        return [unquote(number) for number in re.findall(r'/([^/"]+)">', notes)]

    def shipping_emails(self, order):
        """A customer note and the completion each send one."""
        return self._emails[int(order)]

    # The API

    def respond(self, request: Request) -> Reply:
        target = urlsplit(request.target)
        query, headers = dict(parse_qsl(target.query)), {"Content-Type": "application/json; charset=UTF-8"}
        if not target.path.startswith("/wp-json/wc/v3/"):
            return 404, {"Content-Type": "text/html"}, b"<html><h1>Not Found</h1></html>"
        try:
            self._authenticate(request, target.path, query)
            method, path = query.get("_method", request.method), target.path.split("/")[4:]
            path = [int(part) if part.isdecimal() else part for part in path]
            if method == "GET":
                result = self._get(path, query, headers)
            else:
                result = self._write(method, path, json.loads(request.body or "{}"))
        except ApiError as error:
            return error.status, headers, json.dumps(error.body).encode()
        if isinstance(result, int):  # the status of a reply without a body
            return result, {}, b""
        result = [_select(item, query) for item in result] if isinstance(result, list) else _select(result, query)
        return (
            201 if method == "POST" and path[-1] in {"notes", "refunds"} else 200,
            headers,
            json.dumps(result).encode(),
        )

    def _authenticate(self, request, path, query):
        """Accept Basic authentication and keys in the query only with TLS."""
        basic = "Basic " + b64encode(f"{self.key}:{self.secret}".encode()).decode()
        in_query = (query.get("consumer_key"), query.get("consumer_secret")) == (self.key, self.secret)
        if not (self.url.startswith("https:") and (in_query or request.headers.get("authorization") == basic)):
            if "oauth_signature" not in query:
                raise ApiError(401, "woocommerce_rest_cannot_view")
            names = sorted(query.keys() - {"oauth_signature"})
            pairs = [f"{quote(name)}={quote(query[name], safe='')}" for name in names]
            text = f"{request.method}&{quote(self.url + path, safe='')}&{quote('&'.join(pairs), safe='')}"
            signature = b64encode(hmac.digest(f"{self.secret}&".encode(), text.encode(), "sha256")).decode()
            if (query["oauth_consumer_key"], query["oauth_signature"]) != (self.key, signature):
                raise ApiError(401, "woocommerce_rest_authentication_error")
        if request.method != "GET" and not self.can_write:
            raise ApiError(401, "woocommerce_rest_authentication_error")

    def _get(self, path, query, headers):  # noqa: C901, PLR0911, PLR0912 - one case per route
        match path:
            case ["orders"]:
                return [self._view_order(order) for order in _page(self._find_orders(query), query, headers)]
            case ["orders", int(order)]:
                return self._view_order(self._existing(order, 404))
            case ["orders", int(order), "notes"]:
                return self.notes[self._existing(order, 404)["id"]][::-1]
            case ["orders", int(order), "refunds"]:
                return _page(self.refunds[self._existing(order, 404)["id"]], query, headers)
            case ["orders", int(order), "fulfillments"] if self.fulfillments:
                return self.fulfillments.get(order, [])
            case ["products"]:
                return self._list_products({0}, query, headers)
            case ["products", int(parent), "variations"]:
                return self._list_products({parent}, query, headers)
            case ["variations"] if self.lists_all_variations:
                return self._list_products(set(map(int, query["parent"].split(","))), query, headers)
            case ["settings", group, name] if f"{group}/{name}" in self.options:
                return {"id": name, "value": self.options[f"{group}/{name}"]}
            case ["shipping", "zones"]:
                return [{"id": 0}]
            case ["shipping", "zones", 0, "methods"]:
                return self.zone_methods
            case ["data", "countries", "JP"]:
                return {"code": "JP", "name": "Japan", "states": [{"code": "JP13", "name": "Tokyo"}]}
            case ["payment_gateways"]:
                return [
                    {
                        "id": name,
                        "title": _TITLES.get(name, ""),
                        "enabled": name in self.payment_methods,
                        "method_supports": supports,
                    }
                    for name, supports in _METHODS.items()
                ]
            case ["webhooks"]:
                return _page(self.hooks, query, headers)
        raise ApiError(404, "rest_no_route")

    def _write(self, method, path, body):  # noqa: PLR0911 - one case per route
        match path:
            case ["orders", "batch"]:
                return _batch(body, self._update_order)
            case ["orders", int(order)] if method == "DELETE":
                before = self._view_order(self._existing(order, 404))
                self.delete(order)
                return before
            case ["orders", int(order)]:
                return self._update_order(body | {"id": order})
            case ["orders", int(order), "notes"]:  # a note does not change the order's modification time
                note = {"id": next(self._ids), "note": body["note"], "customer_note": body.get("customer_note", False)}
                self.notes[self._existing(order, 404)["id"]].append(note)
                self._emails[order] += note["customer_note"] and self.options[NOTE_EMAIL] == "yes"
                return note
            case ["orders", int(order), "refunds"]:
                return self._create_refund(self._existing(order, 404), body)
            case ["products", "batch"]:
                return _batch(body, lambda change: self._update_product(0, change))
            case ["products", int(parent), "variations", "batch"]:
                return _batch(body, lambda change: self._update_product(parent, change))
        raise ApiError(404, "rest_no_route")

    def _create_refund(self, order, body):
        """Store the refund and call the gateway. Like the real endpoint, recognize no repetition and check no quantity."""
        self.refund_requests.append(body)
        lines = {line["id"]: line for line in order["line_items"] + order["shipping_lines"] + order["fee_lines"]}
        refund = RECORDINGS["refund-partial"] | {
            "id": next(self._ids),
            "reason": body.get("reason", ""),
            "meta_data": [],
        }
        refund |= {"line_items": [], "shipping_lines": [], "fee_lines": []}
        total = 0
        for item in body.get("line_items", []):
            line = lines[item["id"]]
            net = _cents(str(item.get("refund_total", 0)))
            tax = sum(_cents(str(each["refund_total"])) for each in item.get("refund_tax", []))
            total += net + tax
            kind = next(kind for kind in ("line_items", "shipping_lines", "fee_lines") if line in order[kind])
            named = {"quantity": -item.get("quantity", 0), "meta_data": [_meta("_refunded_item_id", str(line["id"]))]}
            refund[kind].append(line | named | {"total": _decimal(-net), "total_tax": _decimal(-tax)})
        amount = _cents(body["amount"]) if "amount" in body else total
        if amount > _left_to_refund(order) or "refunds" not in _METHODS.get(order["payment_method"], ()):
            raise ApiError(500, _NO_REFUND)
        self._add_refund(order, refund | {"amount": _decimal(amount)})
        outcome = self.gateway()
        call = partial(self._call_gateway, order, self.refunds[order["id"]][-1], body, outcome)
        if outcome.endswith("_late"):
            self._gateway_calls.append(call)
            return NO_REPLY
        return call()

    def _call_gateway(self, order, refund, body, outcome):
        if outcome.startswith("pays"):
            self.ledger[order["id"]].append(_cents(refund["amount"]))
            self.paid_through_api[order["id"]].append((_cents(refund["amount"]), outcome in {"pays", "pays_late"}))
        if outcome.endswith("php_ends"):
            return 200
        if outcome not in {"pays", "pays_late"}:
            self._remove_refund(order, refund)
            raise ApiError(500, _NO_REFUND)
        refund |= {"refunded_payment": True, "meta_data": body.get("meta_data", [])}
        for item in body.get("line_items", []) if body.get("api_restock", True) else ():
            self._restock(next(line for line in order["line_items"] if line["id"] == item["id"]), item["quantity"])
        self._set_status(order, order["status"] if _left_to_refund(order) else "refunded")
        return refund

    def _find_orders(self, query):
        statuses = set(query.get("status", "any").split(","))
        if statuses - self.statuses - {"any"}:
            raise ApiError(400, "rest_invalid_param")
        if "any" in statuses:
            statuses = self.statuses - {"trash", "checkout-draft"}
        column = "date_modified_gmt" if query.get("dates_are_gmt") == "true" else "date_modified"
        after, before = _bound(query.get("modified_after", "0")), _bound(query.get("modified_before", "9"))
        orders = _included(self.orders, query)
        return [order for order in orders if order["status"] in statuses and after < order[column] < before]

    def _list_products(self, parents, query, headers):
        status = query.get("status", "any")
        products = [
            product
            for product in _included(self.products, query)
            if product["parent_id"] in parents
            and product["status"] in query.get("include_status", product["status"]).split(",")
            and (product["status"] != "trash" if status == "any" else product["status"] == status)
        ]
        return [self._view_product(product) for product in _page(products, query, headers)]

    def _update_order(self, change):
        order = self._existing(change["id"], 400)
        for entry in change.get("meta_data", []):
            _set_meta(order, entry["key"], entry["value"])
        status = change.get("status", order["status"])  # WooCommerce accepts any change
        if status == "completed" != order["status"]:
            self._emails[order["id"]] += self.options[COMPLETED_EMAIL] == "yes"
        self._set_status(order, status)
        return self._view_order(order)

    def _update_product(self, parent, change):
        product = self.products.get(change["id"])
        if not product or product["parent_id"] != parent:
            raise ApiError(400, f"woocommerce_rest_product_{'variation_' if parent else ''}invalid_id")
        if product["manage_stock"] and self.options[MANAGE_STOCK] == "yes":
            product["stock_quantity"] = change["stock_quantity"]
        return self._view_product(product)

    def _view_product(self, product):
        if self.options[MANAGE_STOCK] == "no":
            return product | {"manage_stock": False}
        if not (parent := self.products.get(product["parent_id"])):
            return product
        inherited = {"manage_stock": "parent", "stock_quantity": parent["stock_quantity"]}
        uses_parent = parent["manage_stock"] and not product["manage_stock"]
        defaults = {name: product[name] or parent[name] for name in ("sku", "weight")}
        return product | defaults | (inherited if uses_parent else {})

    def _view_order(self, order):
        """A line has the SKU that its product has now. A deleted product's ID becomes 0."""
        lines = []
        for line in order["line_items"]:
            ids = {key: line[key] if line[key] in self.products else 0 for key in ("product_id", "variation_id")}
            product = self.products.get(ids["variation_id"] or ids["product_id"])
            lines.append(line | ids | {"sku": product and self._view_product(product)["sku"]})
        return order | {"line_items": lines}

    # The shop's rules

    def _existing(self, order, status):
        if order not in self.orders:
            raise ApiError(status, "woocommerce_rest_shop_order_invalid_id")
        return self.orders[order]

    def _order(self, order, *statuses):
        if (found := self.orders[int(order)])["status"] not in statuses:
            raise NotPossible(f"the order has the status {found['status']}")
        return found

    def _line(self, sku, quantity):
        product, line = self.products[self._skus[sku]], next(self._ids)
        self._line_skus[line] = sku
        options = product["attributes"]
        values = ", ".join(each["option"] for each in options)
        return RECORDINGS["order-partially-refunded"]["line_items"][0] | {
            "id": line,
            "name": (f"Shirt - {values}" if len(options) < 3 else "Shirt") if options else product["name"],
            "parent_name": "Shirt" if options else None,
            "sku": sku,
            "product_id": product["parent_id"] or product["id"],
            "variation_id": product["parent_id"] and product["id"],
            "quantity": quantity,
            "meta_data": [
                _meta(each["slug"], each["option"]) | {"display_key": each["name"], "display_value": each["option"]}
                for each in options
            ],
            **_amounts(self._prices[product["id"]] * quantity),
        }

    @staticmethod
    def _find_line(order, sku):
        return next((line for line in order["line_items"] if line["sku"] == sku), None)

    def _refunded(self, order, line):
        items = [item for refund in self.refunds.get(order["id"], []) for item in refund["line_items"]]
        return -sum(item["quantity"] for item in items if item["meta_data"][0]["value"] == str(line["id"]))

    def _add_refund(self, order, refund):
        self.refunds[order["id"]].append(refund | self._date("created"))
        order["refunds"].insert(0, {"id": refund["id"], "reason": "", "total": f"-{refund['amount']}"})

    def _remove_refund(self, order, refund):
        self.refunds[order["id"]] = [each for each in self.refunds[order["id"]] if each["id"] != refund["id"]]
        order["refunds"] = [each for each in order["refunds"] if each["id"] != refund["id"]]

    def _restock(self, line, quantity):
        if _reduced(line) and line["product_id"] in self.products:
            self._reduce_to(line, max(_reduced(line) - quantity, 0))
            _set_meta(line, "_restock_refunded_items", str(_count(line, "_restock_refunded_items") + quantity))

    def _stock(self, product):
        """Return the product that counts the units, if any."""
        found = self.products.get(product)
        return found and (found if found["manage_stock"] else self._stock(found["parent_id"]))

    def _reduce_to(self, line, units):
        if stock := self._stock(line["variation_id"] or line["product_id"]):
            stock["stock_quantity"] -= units - _reduced(line)
            others = [entry for entry in line["meta_data"] if entry["key"] != "_reduced_stock"]
            line["meta_data"] = others + ([_meta("_reduced_stock", str(units))] if units else [])

    def _set_status(self, order, status, topic="order.updated"):
        """The statuses failed, refunded and trash do not restock."""
        is_new, order["status"] = status != order["status"], status
        if status in {"processing", "on-hold", "completed"} and not order.get("_stock_reduced"):
            order["_stock_reduced"] = True
            for line in order["line_items"]:
                self._reduce_to(line, line["quantity"])
        elif status in {"cancelled", "pending"} and order.pop("_stock_reduced", False):
            for line in order["line_items"]:
                self._reduce_to(line, 0)
        if is_new and status == "completed":
            order |= self._date("completed")
        pays = status == "completed" or (status == "processing" and order["payment_method"] != "cod")
        if is_new and pays and not order["date_paid"]:
            order |= self._date("paid")
        left = _left_to_refund(order)
        if is_new and status == "refunded" and left > 0:
            rest = {"id": next(self._ids), "amount": _decimal(left), "line_items": []}
            self._add_refund(order, RECORDINGS["refund-partial"] | rest)
        self._save(order, topic)

    def _save(self, order, topic="order.updated"):
        order |= self._date("modified")
        body = json.dumps({"id": order["id"]} if topic == "order.deleted" else _select(order, {})).encode()
        signature = b64encode(hmac.digest(self.settings()["webhook_secret"].encode(), body, "sha256")).decode()
        headers = {"Content-Type": "application/json", "X-WC-Webhook-Topic": topic, "X-WC-Webhook-Signature": signature}
        self.webhooks.append((headers, body))

    def _date(self, name):
        now = self.now.replace(tzinfo=None, microsecond=0)
        return {f"date_{name}": (now + _OFFSET).isoformat(), f"date_{name}_gmt": now.isoformat()}


def _included(resources, query):
    if "include" not in query:
        return resources.values()
    return [resources[each] for each in set(map(int, query["include"].split(","))) if each in resources]


def _bound(text):
    """WooCommerce converts a time with the suffix Z to local time, even if it compares it with UTC."""
    return (datetime.fromisoformat(text[:-1]) + _OFFSET).isoformat() if text.endswith("Z") else text


def _page(items, query, headers):
    size, offset = int(query.get("per_page", 10)), int(query.get("offset", 0))
    if not 1 <= size <= 100:
        raise ApiError(400, "rest_invalid_param")
    headers["X-WP-Total"] = str(len(items))
    column = "date_modified" if query.get("orderby") == "modified" else "id"
    ordered = sorted(items, key=lambda item: (item[column], item["id"]), reverse=query.get("order") != "asc")
    return ordered[offset : offset + size]


def _select(item, query):
    fields = query["_fields"].split(",") if "_fields" in query else item
    if "update" in item and "_fields" in query:  # a field of a batch's result has the form update.0.id
        results = enumerate(item["update"])
        return {"update": [{key: each[key] for key in each if f"update.{n}.{key}" in fields} for n, each in results]}
    item = {name: item[name] for name in fields if name in item and name != "_stock_reduced"}
    # Only the list of orders would split a value at its commas, so the fake never does.
    meta_keys = [value for name, value in query.items() if name.partition("[")[0] == "include_meta"]
    if meta_keys and "meta_data" in item:
        item["meta_data"] = [entry for entry in item["meta_data"] if entry["key"] in meta_keys]
    return item


def _batch(body, update):
    if len(body["update"]) > 100:
        raise ApiError(413, "woocommerce_rest_request_entity_too_large")
    results = []
    for change in body["update"]:
        try:
            results.append(_select(update(change), {}))
        except ApiError as error:
            results.append({"id": change["id"], "error": error.body})
    return {"update": results} if results else []


def _calculate(order):
    net, tax = (sum(_cents(line[key]) for line in order["line_items"]) for key in ("total", "total_tax"))
    full_net, full_tax = (
        sum(_cents(line[key]) for line in order["line_items"]) for key in ("subtotal", "subtotal_tax")
    )
    order |= {"discount_total": _decimal(full_net - net), "discount_tax": _decimal(full_tax - tax)}
    order |= {"cart_tax": _decimal(tax)}
    order |= {"total_tax": _decimal(tax + _SHIPPING_TAX), "total": _decimal(net + tax + _SHIPPING + _SHIPPING_TAX)}


def _left_to_refund(order):
    return _cents(order["total"]) + sum(_cents(refund["total"]) for refund in order["refunds"])


def _amounts(gross):
    net = round(gross / 1.19)
    total, tax = _decimal(net), _decimal(gross - net)
    return {
        "subtotal": total,
        "total": total,
        "subtotal_tax": tax,
        "total_tax": tax,
        "taxes": [{"id": 1, "total": tax}],
    }


def _reduced(line):
    return _count(line, "_reduced_stock")


def _count(line, key):
    return sum(int(entry["value"]) for entry in line["meta_data"] if entry["key"] == key)


def _meta(key, value):
    return {"id": 1, "key": key, "value": value}


def _set_meta(order, key, value):
    order["meta_data"] = [entry for entry in order["meta_data"] if entry["key"] != key] + [_meta(key, value)]


def _decimal(cents):
    return f"{cents / 100:.2f}"


def _cents(text):
    return int(Decimal(text) * 100)
