"""What we write into the metadata of Stripe's objects, so that people see the order, and an inquiry finds what was done.

One operation of an order is open at a time, so of the captures the last one is enough (an object has room for 50 marks, /api/metadata).
"""

from orderwright.domain import keys
from orderwright.infrastructure.gateways.stripe.client import key_of

ORDER = "orderwright_order"
KEY = "orderwright_key"
CAPTURE = "orderwright_capture"
EXPECTED = "orderwright_expected_by"
"""The order that waits for this payment. It binds nobody: it only lets Stripe's events find the order."""


def of_order(order_id: str, key: str) -> dict[str, str]:
    """Parameters that mark an authorization."""
    return {f"metadata[{ORDER}]": keys.decode_id(order_id), f"metadata[{KEY}]": key_of(key)}
