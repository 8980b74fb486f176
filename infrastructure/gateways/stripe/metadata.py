"""Names of the metadata fields that Orderwright sets on Stripe objects to link them to orders.

Staff see these fields in the Stripe Dashboard, and Orderwright reads them to learn whether a request took effect.
"""

from hashlib import sha256

from orderwright.domain import id_encoding

MAX_KEY_LENGTH = 255

INSTALLATION = "orderwright_installation"
ORDER = "orderwright_order"
KEY = "orderwright_key"
# Stripe allows only 50 fields per object (docs.stripe.com/api/metadata), so each capture overwrites this one field.
# That is safe because an order has only one payment request in progress at a time.
CAPTURE = "orderwright_capture"
EXPECTED = "orderwright_expected_by"
"""The order that is waiting for this payment. It only routes webhooks and does not reserve the payment."""


def to_stripe_key(key: str) -> str:
    """Hash an idempotency key that exceeds Stripe's length limit, as keys of non-Latin order IDs can."""
    return key if len(key) <= MAX_KEY_LENGTH else f"sha256:{sha256(key.encode()).hexdigest()}"


def authorization_fields(order_id: str, key: str) -> dict[str, str]:
    """Return the form fields that tag an authorization with its order ID and idempotency key."""
    return {f"metadata[{ORDER}]": id_encoding.decode_id(order_id), f"metadata[{KEY}]": to_stripe_key(key)}
