"""The refunds that Orderwright makes through WooCommerce: their requests, and how to recognize them in the shop."""

import re
import time
from contextlib import suppress
from decimal import Decimal, localcontext
from math import inf

from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.shops.api import RefundRequest
from orderwright.domain.currencies import DECIMAL_CONTEXT
from orderwright.domain.errors import Poison, Transient
from orderwright.domain.values import major_units, spread
from orderwright.infrastructure.shops.woocommerce.client import Client, Resource

LAST_REQUEST = "_orderwright_refunds"
"""The meta key with the number of the order's last refund request. It is written before the request is sent."""
METHODS_MAX_AGE_S = 600

_TAX_DECIMALS = 6  # the most that the shop stores
# The shop stores a refund's reason before it calls the payment provider, but its meta data only afterward.
_REASON = re.compile(r"Orderwright \d+-(\d{1,9})")


class PaymentMethods:
    """Caches which of the shop's payment methods can refund."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._refunding = set[str]()
        self._read_at = -inf

    def can_refund(self, method: object) -> bool:
        """Use the last answer if the shop does not list its methods, so that orders are still read."""
        if time.monotonic() - self._read_at > METHODS_MAX_AGE_S:
            with suppress(Transient, Poison):
                self._refunding = refunding_methods(self._client)
                self._read_at = time.monotonic()
        return isinstance(method, str) and method in self._refunding


def refunding_methods(client: Client) -> set[str]:
    reply, _ = client.request("/payment_gateways", {"_fields": "id,method_supports"})
    methods = [method for method in reply if isinstance(method, dict)] if isinstance(reply, list) else []
    return {str(method.get("id")) for method in methods if "refunds" in _values(method.get("method_supports"))}


def request_number(refund: JsonObject) -> int:
    """Return the number of the request that made a refund, or 0 if it is not Orderwright's."""
    match = _REASON.fullmatch(str(refund.values.get("reason")))
    return int(match[1]) if match else 0


def request_body(order: JsonObject, currency: str, request: RefundRequest) -> Resource:
    """State every amount, because the shop would send an empty one to the payment provider."""
    items = []
    rest = request.amount
    for line in order.children("line_items"):
        if named := request.lines.get(line.text("id")):
            items.append(_item(line, currency, named.amount) | {"quantity": named.quantity})
            rest -= named.amount
    for name, limit in (("shipping_lines", request.shipping), ("fee_lines", rest if request.lines else 0)):
        remaining = min(limit, rest)
        for line in order.children(name):
            amount = min(remaining, line.amount("total", currency) + line.amount("total_tax", currency))
            if amount > 0:
                items.append(_item(line, currency, amount))
                remaining -= amount
                rest -= amount
    return {
        "amount": str(major_units(request.amount, currency)),
        "reason": f"Orderwright {order.text('id')}-{request.number}",
        "api_refund": True,
        "api_restock": False,
        "line_items": items,
    }


def _item(line: JsonObject, currency: str, amount: int) -> Resource:
    """Split an amount into the net part and each tax, in the proportions of the line.

    The shop rounds the line's tax and each rate's part separately, so the parts only give the proportions.
    """
    with localcontext(DECIMAL_CONTEXT):
        total_tax = Decimal(line.text("total_tax") or 0)
        gross = Decimal(line.text("total") or 0) + total_tax
        rates = {int(tax.text("id")): Decimal(tax.text("total")) for tax in line.children("taxes") if tax.text("total")}
        weights = [int(abs(part).scaleb(_TAX_DECIMALS)) for part in rates.values()]
        tax = round(amount * total_tax / gross) if gross and any(weights) else 0
    taxes = dict(zip(rates, spread(tax, weights), strict=True))
    return {
        "id": int(line.text("id")),
        "refund_total": float(major_units(amount - sum(taxes.values()), currency)),
        "refund_tax": [{"id": rate, "refund_total": float(major_units(tax, currency))} for rate, tax in taxes.items()],
    }


def _values(supports: object) -> list[object]:
    """PHP encodes a list as an object once a plugin has removed one of its entries."""
    if isinstance(supports, dict):
        return list(supports.values())
    return supports if isinstance(supports, list) else []
