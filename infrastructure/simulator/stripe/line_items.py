"""Stripe's rules for the `amount_details` of a payment.

See docs.stripe.com/payments/payment-line-items and its page flexible-payment-scenarios. Stripe documents the rules and
the status 400, but not the errors' codes and messages.
"""

from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.request_bodies import AmountDetails, CaptureIntent
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def validate(stored: dict[str, int], details: AmountDetails, amount: int) -> dict[str, int]:
    """Apply a request's details to the stored parts, and return the result if it adds up to the amount."""
    parts = {name: value for name, value in (stored | details.amounts()).items() if value}
    total = sum(parts.values())
    if "line_items" in parts and details.enforce_arithmetic_validation and total != amount:
        raise invalid_request(f"The line items add up to {total}, but the amount is {amount}.")
    return parts


def capture(store: ObjectStore, intent: StripeObject, body: CaptureIntent, amount: int) -> None:
    """Check the details of a capture, and store them for the next one."""
    stored = store.amount_details[intent["id"]]
    sent = body.amount_details.amounts()
    is_later_capture = intent["amount_received"] > 0
    if (
        "line_items" in sent
        and store.get("charge", intent["latest_charge"])["payment_method_details"]["type"] == "paypal"
    ):
        raise invalid_request("PayPal does not support line items in a capture.")
    if is_later_capture and sent and not stored:
        raise invalid_request("A later capture cannot add amount_details.")
    if (is_later_capture or not body.final_capture) and stored.keys() - sent.keys():
        raise invalid_request("A multicapture must pass or unset the payment's amount_details.")
    store.amount_details[intent["id"]] = validate(stored, body.amount_details, amount)
