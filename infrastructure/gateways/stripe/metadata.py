"""Names of the metadata fields that link a Stripe object, such as a payment or refund, to an order.

Orderwright sets these fields in its requests to Stripe. If a response is lost, Orderwright looks for the fields in
Stripe to learn whether Stripe executed the request. Staff can also see the fields in the Stripe Dashboard.
"""

from hashlib import sha256

from orderwright.domain import id_encoding

MAX_KEY_LENGTH = 255

INSTALLATION = "orderwright_installation"
ORDER = "orderwright_order"
KEY = "orderwright_key"
REQUEST = "orderwright_request"
"""The `request_digest` of a refund."""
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
