"""Parse an order in the JSON format of WooCommerce's REST API (v2 or v3) and webhooks."""

import re
from collections.abc import Collection
from html import unescape

from orderwright.application.connectors.imports.amount_inference import ExportedAmounts, ExportedLine
from orderwright.application.connectors.imports.order_conversion import Details, ExportedOrder, SkipReason, as_label
from orderwright.application.connectors.imports.value_parsers import JsonObject, parse_currency
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused

STATUSES = {
    "processing": set(),
    "on-hold": {SkipReason.UNPAID},
    # These checkouts were never completed, so they stay skipped when unpaid orders are included.
    "pending": {SkipReason.UNPAID, SkipReason.OTHER_STATUS},
    "failed": {SkipReason.UNPAID, SkipReason.OTHER_STATUS},
    "completed": {SkipReason.FULFILLED},
    "shipped": {SkipReason.FULFILLED},
    "delivered": {SkipReason.FULFILLED},
    "partial-shipped": {SkipReason.PARTIALLY_FULFILLED},
    "cancelled": {SkipReason.CANCELLED},
    "trash": {SkipReason.CANCELLED},
    "refunded": {SkipReason.REFUNDED},
}
LANGUAGE_KEYS = ("wpml_language", "trp_language", "weglot_language")
"""The meta keys in which WPML, TranslatePress and Weglot store an order's language."""
_LANGUAGE = re.compile(r"[a-z]{2,3}(?:[-_][A-Za-z]{2})?(?![A-Za-z0-9])")  # without a variant, as in de_DE_formal
_META_DATA = {
    "_wcpay_mode": {"test": SkipReason.TEST},
    # WooCommerce's order fulfillments, which are recorded separately from the order's status.
    "_fulfillment_status": {"fulfilled": SkipReason.FULFILLED, "partially_fulfilled": SkipReason.PARTIALLY_FULFILLED},
}
PICKUP_METHODS = ("local_pickup", "legacy_local_pickup", "pickup_location")
_NO_REGION = frozenset({"CH", "DE", "HU", "NZ", "RS"})
"""The countries for which WooCommerce has codes of states, although their postal addresses have none."""
_HTML_TAG = re.compile(r"</?(span|a|p|b|strong|em|br)\b[^<>]*>")


class WooCommerceOrder(ExportedOrder):
    """A WooCommerce order.

    The API gives amounts after discounts and before tax, even if the shop's prices include tax.
    """

    shop = "WooCommerce"

    def __init__(self, order: JsonObject) -> None:
        self._order = order

    def number(self) -> str:
        """Return `id` rather than `number`. Plugins can change `number`, and a renumbered order would ship again."""
        self._order.require("id")
        return self._order.text("id")

    def ordered_at(self) -> str:
        utc = self._order.text("date_created_gmt")
        return f"{utc.removesuffix('Z')}Z" if utc else self._order.text("date_created")

    def skip_reasons(self) -> set[SkipReason]:
        order = self._order
        order.require("status")
        reasons = set(STATUSES.get(order.text("status").lower().removeprefix("wc-"), {SkipReason.OTHER_STATUS}))
        if order.array("refunds"):
            reasons.add(SkipReason.PARTIALLY_REFUNDED)
        if order.text("payment_method") == "cod":
            reasons.add(SkipReason.UNPAID)
        for entry in order.children("meta_data"):
            if (values := _META_DATA.get(entry.text("key"))) and (reason := values.get(entry.text("value"))):
                reasons.add(reason)
        return reasons

    def refund_revision(self) -> str:
        refunds = self._order.array("refunds")
        return f"{len(refunds)} refunds" if refunds else ""

    def other_status(self) -> str:
        return self._order.text("status")

    def amounts(self) -> ExportedAmounts:
        order = self._order
        order.require("total", "line_items")
        if order.has("total_shipping") and not order.has("shipping_total"):
            raise CommandRefused(
                "the order is from WooCommerce's legacy API, which is not supported; export the order from "
                "/wp-json/wc/v3/orders"
            )
        currency = parse_currency(order.text("currency"))
        # Gift card plugins subtract the redeemed amount from the total.
        gift_cards = order.children("gift_cards") + order.children("pw_gift_cards_redeemed")
        # The API rounds every amount to the number of decimals that the shop displays.
        without_decimals = isinstance(order.values["total"], str) and order.text("total").isdecimal()
        redeemed = sum(card.amount("amount", currency) for card in gift_cards)
        return ExportedAmounts(
            currency=currency,
            lines=[_line(item, currency, self._variant_options(item)) for item in order.children("line_items")],
            fees=[
                (as_label(plain_text(fee.text("name"))) or "Fee", fee.amount("total", currency))
                for fee in order.children("fee_lines")
            ]
            + [("Tax on discounts", self._negative_fee_tax(currency))],
            shipping=order.amount("shipping_total", currency),
            shipping_tax=order.amount("shipping_tax", currency),
            tax=order.amount("total_tax", currency) - self._negative_fee_tax(currency),
            stated_tax=order.amount("total_tax", currency) if order.has("total_tax") else None,
            tax_included=False,
            total=order.amount("total", currency) + redeemed,
            gift_cards=redeemed,
            payment_methods=[order.text("payment_method")],
            rounding_step=10 ** EXPONENTS[currency] if without_decimals else 1,
        )

    def details(self) -> Details:
        order = self._order
        if order.text("parent_id") not in {"", "0"}:
            raise CommandRefused(
                "marks this order as a suborder of another order. If both orders list the same items, those items "
                "could ship twice. To ship the suborder anyway, set parent_id to 0",
                field="parent_id",
            )
        billing, shipping, methods = order.child("billing"), order.child("shipping"), order.children("shipping_lines")
        shipped = [method for method in methods if not method.text("method_id").startswith(PICKUP_METHODS)]
        ship_to = shipping if shipping.text("address_1", "address_2", "city") else billing
        return Details(
            ship_to=self._address(ship_to),
            bill_to=self._address(billing),
            region_code=plain_text(ship_to.text("state")),
            shipping_method=plain_text((shipped or methods)[0].text("method_title")) if methods else "",
            all_methods={plain_text(method.text("method_title")) for method in methods},
            pickup=bool(methods) and not shipped,
            email=billing.text("email"),
            phone=shipping.text("phone") or billing.text("phone"),
            note=plain_text(order.text("customer_note")),
            language=self._language(),
        )

    def _language(self) -> str:
        """Return the language of the checkout, which only a translation plugin records."""
        for entry in self._order.children("meta_data"):
            tag = entry.values.get("value")
            if entry.text("key") in LANGUAGE_KEYS and isinstance(tag, str) and (match := _LANGUAGE.match(tag)):
                return match[0]
        return ""

    def _variant_options(self, item: JsonObject) -> Collection[tuple[str, str]] | None:
        """Return the labels and values that the line's SKU implies. Only the catalog has them, and not a file.

        None means that the SKU is that of the parent product, so it does not even imply the values in the line's name.
        """
        return ()

    def _region_name(self, country: str, code: str) -> str:
        """Return what to print for a state. Only the shop has the names, and not a file."""
        return code

    def _address(self, address: JsonObject) -> dict[str, str]:
        country = address.text("country")
        parts = {
            "name": f"{address.text('first_name')} {address.text('last_name')}",
            "company": address.text("company"),
            "street": address.text("address_1"),
            "street2": address.text("address_2"),
            "city": address.text("city"),
            "region": "" if country in _NO_REGION else self._region_name(country, address.text("state")),
            "postal_code": address.text("postcode"),
            "country": country,
        }
        return {name: plain_text(text) for name, text in parts.items()}

    def _negative_fee_tax(self, currency: str) -> int:
        """Return the tax of negative fees. Plugins use them as discounts, which leave the lines' tax unchanged."""
        return sum(min(fee.amount("total_tax", currency), 0) for fee in self._order.children("fee_lines"))


def _line(item: JsonObject, currency: str, variant_options: Collection[tuple[str, str]] | None) -> ExportedLine:
    """Read a line. Its visible meta data is personalization, except for a backorder and for what the SKU implies.

    An option that the variation leaves open ("Any size") stays personalization, because only the text tells the picker.
    """
    item.require("total")
    amount = item.amount("total", currency)
    name = plain_text(item.text("name"))
    values_in_name = [] if variant_options is None else _variant_values(item)
    visible = []
    personal = []
    for entry in item.children("meta_data"):
        key = entry.text("key")
        if key.startswith("_") or not isinstance(entry.values.get("value"), str) or not entry.text("value"):
            continue
        label = entry.text("display_key", "key")
        value = entry.text("display_value", "value")
        visible.append(f"{label}: {value}")
        value_name = plain_text(value).casefold()
        if key == key.lower() and value_name in values_in_name:  # the key of an attribute is a lowercase slug
            values_in_name.remove(value_name)
        elif (plain_text(label), plain_text(value)) in (variant_options or ()):
            name += f", {plain_text(value)}"
        elif key != "Backordered":
            personal.append(f"{label}: {value}")
    return ExportedLine(
        sku=item.text("sku"),
        name=name,
        quantity=item.quantity("quantity"),
        amount=amount,
        discount=max(item.amount("subtotal", currency) - amount, 0),
        tax=item.amount("total_tax", currency),
        line_id=item.text("id"),
        text=plain_text("; ".join(personal)),
        text_with_variant=plain_text("; ".join(visible)),
    )


def _variant_values(item: JsonObject) -> list[str]:
    """Return the values at the end of a variation's name: `m` and `blue` for `Shirt - M, Blue`."""
    if item.text("variation_id") in {"", "0"}:
        return []
    name = plain_text(item.text("name")).removeprefix(plain_text(item.text("parent_name")))
    _, *suffixes = re.split(" [-\u2013] ", name, maxsplit=1)
    return [value.rpartition(": ")[2] for suffix in suffixes for value in suffix.casefold().split(", ")]


def plain_text(html: str) -> str:
    return unescape(_HTML_TAG.sub("", html[:4000])).strip()
