"""Build the link to the shop's own payment page, from the setting `payment_url`."""

from urllib.parse import quote

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.values import Money, major_units


def payment_link(template: str, order_id: str, amount: Money) -> str:
    """Fill in the template for an encoded order ID. An empty template gives an empty link."""
    return template.format(
        order=quote(decode_id(order_id), safe=""),
        amount=major_units(amount.amount, amount.currency),
        currency=amount.currency,
    )
