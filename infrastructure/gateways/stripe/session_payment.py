"""Find the PaymentIntent of a Checkout Session. In `subscription` mode, only the session's invoice refers to it."""

from orderwright.domain.outside import INVOICE_NOT_READABLE, INVOICE_NOT_SUPPORTED, NOTHING_PAID, Refused
from orderwright.infrastructure.gateways.stripe.client import Client, KeyRefused
from orderwright.infrastructure.gateways.stripe.objects import InvoicePayment, Page, Session


def intent_of(client: Client, session: Session) -> str | Refused | None:
    """Return the PaymentIntent's ID, the reason why a completed session has none, or None for an unpaid session."""
    if session.payment_intent is not None or session.status != "complete":
        return session.payment_intent
    if session.payment_status == "no_payment_required":  # a free trial, or `setup` mode
        return Refused(code=NOTHING_PAID)
    if session.invoice is None:
        return Refused(code=INVOICE_NOT_SUPPORTED)
    try:
        listed = list(client.list("invoice_payments", Page[InvoicePayment], {"invoice": session.invoice}))
    except KeyRefused:
        return Refused(code=INVOICE_NOT_READABLE)
    # The payment of a voided invoice is `canceled`, and so is one that another payment replaced.
    payments = [item for item in listed if item.status != "canceled"] or listed
    if len(payments) == 1 and (intent := payments[0].payment.payment_intent):
        return intent
    return Refused(code=INVOICE_NOT_SUPPORTED)
