"""Parse an order in the JSON format of Shopify's REST API and webhooks."""

from functools import cached_property

from orderwright.application.connectors.imports.amount_inference import ExportedAmounts, ExportedLine, TotalMismatch
from orderwright.application.connectors.imports.order_conversion import (
    REMOVED_LINE_STATUSES,
    Details,
    ExportedOrder,
    SkipReason,
)
from orderwright.application.connectors.imports.value_parsers import JsonObject, parse_currency
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import DUTIES_FEE

_FINANCIAL_STATUSES = {
    "paid": None,
    "authorized": None,  # Shopify captures the payment, often only on fulfillment
    "pending": SkipReason.UNPAID,
    "partially_paid": SkipReason.UNPAID,
    "expired": SkipReason.UNPAID,
    "voided": SkipReason.CANCELLED,
    "refunded": SkipReason.REFUNDED,
    "partially_refunded": SkipReason.PARTIALLY_REFUNDED,
}
_FULFILLMENT_STATUSES = {
    "": None,
    "unfulfilled": None,
    "partial": SkipReason.PARTIALLY_FULFILLED,
    "fulfilled": SkipReason.FULFILLED,
    "restocked": SkipReason.CANCELLED,
}
_DONE = {"fulfilled", "partial"}


class ShopifyOrder(ExportedOrder):
    """A Shopify order. Amounts are in the currency that the customer paid, and reflect edits to the order."""

    shop = "Shopify"

    def __init__(self, order: JsonObject) -> None:
        self._order = order

    def number(self) -> str:
        self._order.require("name")
        return self._order.text("name")

    def internal_id(self) -> str:
        return self._order.text("id")

    def ordered_at(self) -> str:
        return self._order.text("created_at")

    def skip_reasons(self) -> set[SkipReason]:
        order = self._order
        order.require("financial_status")
        reasons = {
            _FINANCIAL_STATUSES.get(order.text("financial_status").lower(), SkipReason.OTHER_STATUS),
            _FULFILLMENT_STATUSES.get(order.text("fulfillment_status").lower(), SkipReason.OTHER_STATUS),
            SkipReason.TEST if order.flag("test") else None,
            SkipReason.CANCELLED if order.text("cancelled_at") else None,
            SkipReason.OTHER_STATUS if order.text("closed_at") else None,
        }
        done = [item for item in order.children("line_items") if _status(item) in _DONE]
        if any(item.flag("requires_shipping", default=True) for item in done):
            reasons.add(SkipReason.PARTIALLY_FULFILLED)
        elif done:  # Shopify fulfills gift cards at once
            reasons.discard(SkipReason.PARTIALLY_FULFILLED)
        return {reason for reason in reasons if reason}

    def refund_revision(self) -> str:
        refunds = self._order.array("refunds")
        return f"{len(refunds)} refunds" if refunds else ""

    def other_status(self) -> str:
        words = {self._order.text(key).lower() for key in ("financial_status", "fulfillment_status")}
        return " ".join(sorted(words - _FINANCIAL_STATUSES.keys() - _FULFILLMENT_STATUSES.keys()))

    def amounts(self) -> ExportedAmounts:
        order, items = self._order, self._order.children("line_items")
        order.require("total_price", "line_items")
        lines = [self._line(item) for item in items]
        for index, (item, line) in enumerate(zip(items, lines, strict=True)):
            _check_fulfillable(item, line, f"line_items[{index}]")
        shipping = [line for line in order.children("shipping_lines") if not line.flag("is_removed")]
        current = "current_" if order.has("current_total_price") else ""
        allocated = any(part.array("discount_allocations") for part in items + order.children("shipping_lines"))
        tax = self._money(order, f"{current}total_tax")
        total = self._money(order, f"{current}total_price")
        balance = self._unexplained_balance(items, lines, f"{current}total_price")
        is_balance_known = balance in {0, total} or order.text("currency") == self._currency
        return ExportedAmounts(
            currency=self._currency,
            lines=lines,
            fees=[
                ("Tip", 0 if any(line.is_tip() for line in lines) else self._money(order, "total_tip_received")),
                (DUTIES_FEE, 0 if order.flag("duties_included") else self._money(order, "current_total_duties")),
                ("Additional fees", self._money(order, "current_total_additional_fees")),
            ],
            duties_included=order.flag("duties_included"),
            shipping=sum(self._money(line, "price") - self._discount(line) for line in shipping),
            shipping_tax=sum(map(self._tax, shipping)),
            tax=tax,
            stated_tax=tax if order.has(f"{current}total_tax") else None,
            tax_included=order.flag("taxes_included") if order.has("taxes_included") else None,
            discount=0 if allocated else self._money(order, f"{current}total_discounts"),
            total=total,
            balance=balance,
            balance_field="total_outstanding",
            payment_methods=[str(name) for name in order.array("payment_gateway_names")] if is_balance_known else [],
        )

    def details(self) -> Details:
        order, ship_to = self._order, self._order.child("shipping_address")
        methods = [line for line in order.children("shipping_lines") if not line.flag("is_removed")]
        return Details(
            ship_to=_address(ship_to),
            bill_to=_address(order.child("billing_address")),
            shipping_method=methods[0].text("title") if methods else "",
            all_methods={method.text("title") for method in methods},
            # Local pickup is a free shipping line named after the store, without a shipping address.
            pickup=bool(methods) and not ship_to.values and not self._money(methods[0], "price"),
            email=order.text("email", "contact_email"),
            phone=ship_to.text("phone") or order.text("phone"),
            note=order.text("note"),
            language=order.text("customer_locale"),
            tags=order.text("tags"),
        )

    @cached_property
    def _currency(self) -> str:
        paid = self._order.child("total_price_set").child("presentment_money")
        return parse_currency(paid.text("currency_code") or self._order.text("currency"))

    def _unexplained_balance(self, items: list[JsonObject], lines: list[ExportedLine], total_key: str) -> int:
        """Return the outstanding balance, or 0 if the lines already reflect the edit that caused it.

        For example, staff remove an item of 22.50 from a paid order, and `total_outstanding` becomes -22.50. If the item
        has a `current_quantity` of 0, the lines are right, and the result is 0. If nothing shows which item was removed,
        the result is -2250, and `check_balance` refuses the order so that the item does not ship.
        """
        balance = self._order.amount("total_outstanding", self._currency)
        if any(line.quantity < item.quantity("quantity") for item, line in zip(items, lines, strict=True)):
            return 0
        if balance < 0 and all(item.has("current_quantity") for item in items):
            return 0
        # The balance may be in the shop's currency. If it is the whole total, use the total in the customer's currency.
        is_whole_total = balance and balance == self._order.amount(total_key, self._currency)
        return self._money(self._order, total_key) if is_whole_total else balance

    def _line(self, item: JsonObject) -> ExportedLine:
        item.require("price")
        ordered = item.quantity("quantity")
        quantity = (
            item.quantity("current_quantity")
            if item.has("current_quantity")
            else ordered - self._removed.get(item.text("id"), 0)
        )
        # Discounts and taxes still cover the units that an edit removed.
        discount, tax = (amount * quantity // max(ordered, 1) for amount in (self._discount(item), self._tax(item)))
        properties = [entry for entry in item.children("properties") if not entry.text("name").startswith("_")]
        return ExportedLine(
            sku=item.text("sku"),
            name=item.text("name", "title"),
            quantity=quantity,
            amount=self._money(item, "price") * quantity - discount,
            discount=discount,
            tax=tax,
            digital=not item.flag("requires_shipping", default=True),
            line_id=item.text("id"),
            text="; ".join(
                f"{entry.text('name')}: {entry.text('value')}" for entry in properties if entry.text("value")
            ),
            weight_g=item.quantity("grams") * quantity if item.has("grams") else 0,
        )

    @cached_property
    def _removed(self) -> dict[str, int]:
        """The removed units by line ID, for API versions without `current_quantity`."""
        removed: dict[str, int] = {}
        for refund in self._order.children("refunds"):
            for item in refund.children("refund_line_items"):
                line_id = item.text("line_item_id")
                removed[line_id] = removed.get(line_id, 0) + item.quantity("quantity")
        return removed

    def _discount(self, line: JsonObject) -> int:
        return sum(self._money(allocation, "amount") for allocation in line.children("discount_allocations"))

    def _tax(self, line: JsonObject) -> int:
        return sum(self._money(tax, "price") for tax in line.children("tax_lines"))

    def _money(self, part: JsonObject, key: str) -> int:
        paid = part.child(f"{key}_set").child("presentment_money")
        if paid.text("currency_code").upper() == self._currency:
            return paid.amount("amount", self._currency)
        amount = part.amount(key, self._currency)
        if amount and self._currency != self._order.text("currency").upper():
            raise CommandRefused(
                f"has an amount only in the shop's currency, but the customer paid in {self._currency}; export the "
                f"order with its `{key}_set` field",
                field=key,
            )
        return amount


def _status(item: JsonObject) -> str:
    return item.text("fulfillment_status").lower()


def _check_fulfillable(item: JsonObject, line: ExportedLine, path: str) -> None:
    """Raise `TotalMismatch` if Shopify does not expect all of the line's units to ship."""
    if line.digital or not line.quantity or _status(item) in _DONE:
        return
    if _status(item) in REMOVED_LINE_STATUSES:
        key, value = "fulfillment_status", _status(item)
    elif item.has("fulfillable_quantity") and item.quantity("fulfillable_quantity") < line.quantity:
        key, value = "fulfillable_quantity", f"{item.quantity('fulfillable_quantity')} of {line.quantity}"
    else:
        return
    raise TotalMismatch(
        f"is {value}, so units may have been removed, put on hold or sent to another fulfillment service; check the "
        "order in the shop, and export it again",
        field=f"{path}.{key}",
    )


def _address(address: JsonObject) -> dict[str, str]:
    return {
        "name": address.text("name") or f"{address.text('first_name')} {address.text('last_name')}".strip(),
        "company": address.text("company"),
        "street": address.text("address1"),
        "street2": address.text("address2"),
        "city": address.text("city"),
        "region": address.text("province_code", "province"),
        "postal_code": address.text("zip"),
        "country": address.text("country_code", "country"),
    }
