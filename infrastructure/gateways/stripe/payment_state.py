"""Read the current state of a payment from Stripe, including its refunds, disputes and Radar alerts.

Stripe's `status` field is not enough, because it does not change when a payment is refunded or disputed.

A restricted key may lack the permissions for Radar reviews and early fraud warnings. Orders then continue, and `doctor`
warns. See docs.stripe.com/radar/reviews/auth-and-capture.
"""

from collections.abc import Sequence
from datetime import datetime

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import outside
from orderwright.domain.outside import DisputeState, FraudAlertState, PaymentState, RefundState, Refused
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, KeyRefused, intent_path
from orderwright.infrastructure.gateways.stripe.intent_status import AWAITING_CUSTOMER, estimated_expiry, has_expired
from orderwright.infrastructure.gateways.stripe.objects import (
    BalanceTransaction,
    Dispute,
    FraudWarning,
    Intent,
    InvoicePayment,
    Page,
    Refund,
    Review,
    Session,
)

log = get_logger()

WARNINGS_PATH = "radar/early_fraud_warnings"
_LOST_BY_STATUS = {"lost": True, "won": False, "warning_closed": False}
"""Any other status is undecided, including an appeal (`appeal_...`) and an inquiry (`warning_...`)."""
_LOST_BY_PREVENTION: dict[str | None, bool] = {"resolution": True, "block": False}
"""A resolution refunds the customer, and a block does not. A prevented dispute of any other type is undecided."""
_RESOLUTION_LEAD_S = 600


def read(client: Client, order_id: str, reference: str, now: datetime) -> PaymentState | None:
    """Return the state of a PaymentIntent or Checkout Session, or None if it is missing or not this order's."""
    if reference.startswith("cs_"):
        session = client.find_optional(f"checkout/sessions/{reference}", Session)
        if session is None or not client.installation.claim(session.id, session.metadata, order_id):
            return None
        if not isinstance(intent_id := intent_of(client, session), str):
            return _unpaid_session(session)
        reference = intent_id
    intent = client.find_optional(intent_path(reference), Intent, WITH_CHARGE)
    if intent is None or not client.installation.claim(intent.id, intent.metadata, order_id):
        return None
    of_intent, disputed = {"payment_intent": intent.id}, intent.latest_charge and intent.latest_charge.disputed
    refunds = refunds_of(client, intent)
    disputes = client.list("disputes", Page[Dispute], of_intent) if disputed else ()
    return PaymentState(
        reference=intent.id,
        captured=from_stripe(intent.amount_received, intent.currency),
        capturable=from_stripe(intent.amount_capturable, intent.currency).amount,
        expired=has_expired(intent, now),
        awaiting_customer=intent.status in AWAITING_CUSTOMER,
        refunds=tuple(map(_refund, refunds)),
        disputes=tuple(_dispute(dispute, refunds) for dispute in disputes),
        fraud_alerts=(*_review_of(client, intent), *warnings_of(client, intent)),
        estimated_expiry=estimated_expiry(intent, now),
    )


def intent_of(client: Client, session: Session) -> str | Refused | None:
    """Return the PaymentIntent's ID, the reason why a completed session has none, or None for an unpaid session.

    In `subscription` mode, only the session's invoice refers to the PaymentIntent.
    """
    if session.payment_intent is not None or session.status != "complete":
        return session.payment_intent
    if session.payment_status == "no_payment_required":  # a free trial, or `setup` mode
        return Refused(code=outside.NOTHING_PAID)
    if session.invoice is None:
        return Refused(code=outside.INVOICE_NOT_SUPPORTED)
    try:
        listed = list(client.list("invoice_payments", Page[InvoicePayment], {"invoice": session.invoice}))
    except KeyRefused:
        return Refused(code=outside.INVOICE_NOT_READABLE)
    # The payment of a voided invoice is `canceled`, and so is one that another payment replaced.
    payments = [item for item in listed if item.status != "canceled"] or listed
    if len(payments) == 1 and (intent := payments[0].payment.payment_intent):
        return intent
    return Refused(code=outside.INVOICE_NOT_SUPPORTED)


def refunds_of(client: Client, intent: Intent) -> list[Refund]:
    """Return the refunds of captured money, newest first."""
    if not intent.amount_received:
        return []
    listed = client.list("refunds", Page[Refund], {"payment_intent": intent.id})
    return [refund for refund in listed if not _is_release(client, intent, refund)]


def warnings_of(client: Client, intent: Intent) -> list[FraudAlertState]:
    """Return the payment's early fraud warnings. The payment itself does not show whether it has any."""
    if intent.latest_charge is None:
        return []
    try:
        warnings = list(client.list(WARNINGS_PATH, Page[FraudWarning], {"payment_intent": intent.id}))
    except KeyRefused as error:
        log.warning("the Stripe key cannot read early fraud warnings, so they stop no goods", reason=error.reason)
        return []
    return [
        FraudAlertState(
            reference=item.id, kind="warning", reason=item.fraud_type, outcome="" if item.actionable else "reversed"
        )
        for item in warnings
    ]


def _is_release(client: Client, intent: Intent, refund: Refund) -> bool:
    """Return whether this is the uncaptured rest, which a capture before API version 2025-03-31 lists as a refund.

    Only its balance transaction distinguishes it from a real refund of the same amount (/reports/reporting-categories).
    If the key cannot read that, it counts as a refund, so that Orderwright never repays a customer twice.
    """
    if metadata.KEY in refund.metadata or refund.amount != intent.amount - intent.amount_received:
        return False
    if refund.amount > intent.amount_received:  # no real refund exceeds the captured amount
        return True
    if refund.balance_transaction is None:
        return False
    try:
        transaction = client.find(f"balance_transactions/{refund.balance_transaction}", BalanceTransaction)
    except KeyRefused as error:
        log.warning("the Stripe key cannot read the balance, so a release may count as a refund", reason=error.reason)
        return False
    return transaction.reporting_category == "partial_capture_reversal"


def _review_of(client: Client, intent: Intent) -> list[FraudAlertState]:
    """Return the review that the payment names, if any. One that the key cannot read counts as open."""
    if intent.review is None:
        return []
    try:
        review = client.find(f"reviews/{intent.review}", Review)
    except KeyRefused as error:
        log.warning("the Stripe key cannot read reviews, so the review counts as open", reason=error.reason)
        return [FraudAlertState(reference=intent.review, kind="review", reason="unknown")]
    outcome = "" if review.open else review.reason
    return [FraudAlertState(reference=review.id, kind="review", reason=review.opened_reason, outcome=outcome)]


def _unpaid_session(session: Session) -> PaymentState | None:
    if session.status != "open" or session.currency is None:
        return None
    nothing = from_stripe(0, session.currency)
    return PaymentState(reference=session.id, captured=nothing, capturable=0, awaiting_customer=True)


def _refund(refund: Refund) -> RefundState:
    return RefundState(
        reference=refund.id,
        amount=from_stripe(refund.amount, refund.currency),
        status="failed" if refund.failure else "succeeded" if refund.status == "succeeded" else "pending",
        ours=metadata.KEY in refund.metadata,
        code=refund.failure,
    )


def _dispute(dispute: Dispute, refunds: Sequence[Refund]) -> DisputeState:
    lost = _LOST_BY_STATUS.get(dispute.status)
    if dispute.status == "prevented" and (details := dispute.payment_method_details) and details.card:
        lost = _LOST_BY_PREVENTION.get(details.card.case_type)
    return DisputeState(
        reference=dispute.id,
        amount=from_stripe(dispute.amount, dispute.currency),
        reason=dispute.reason,
        lost=lost,
        refund=_resolving_refund(dispute, refunds) if lost and dispute.status == "prevented" else "",
    )


def _resolving_refund(dispute: Dispute, refunds: Sequence[Refund]) -> str:
    """Return the ID of the refund that paid a resolved dispute, if Stripe lists one.

    Stripe does not link the two. It refuses other refunds after the resolution, so this is the newest refund of the
    disputed amount, unless Orderwright made it or it is clearly older than the dispute.
    """
    for refund in refunds:
        is_recent = refund.created >= dispute.created - _RESOLUTION_LEAD_S
        if is_recent and refund.amount == dispute.amount and metadata.KEY not in refund.metadata:
            return refund.id
    return ""
