"""Read the current state of a payment from Stripe, including its refunds and disputes.

Stripe's `status` field is not enough, because it does not change when a payment is refunded or disputed.
"""

from datetime import datetime

from orderwright.domain.outside import DisputeState, PaymentState, RefundState
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.intent_status import AWAITING_CUSTOMER, has_expired
from orderwright.infrastructure.gateways.stripe.objects import Dispute, Intent, Page, Refund, Session

_LOST_BY_STATUS = {"lost": True, "won": False, "warning_closed": False}
"""Any other status is undecided, including an inquiry (`warning_...`), which has withdrawn no funds yet."""
_LOST_BY_PREVENTION: dict[str | None, bool] = {"resolution": True, "block": False}
"""A resolution refunds the customer, and a block does not. A prevented dispute of any other type is undecided."""


def read(client: Client, order_id: str, reference: str, now: datetime) -> PaymentState | None:
    """Return the state of a PaymentIntent or Checkout Session, or None if it is missing or not this order's."""
    if reference.startswith("cs_"):
        session = client.find_optional(f"checkout/sessions/{reference}", Session)
        if session is None or not client.installation.claim(session.id, session.metadata, order_id):
            return None
        if session.payment_intent is None:
            return _unpaid_session(session)
        reference = session.payment_intent
    intent = client.find_optional(intent_path(reference), Intent, WITH_CHARGE)
    if intent is None or not client.installation.claim(intent.id, intent.metadata, order_id):
        return None
    of_intent, disputed = {"payment_intent": intent.id}, intent.latest_charge and intent.latest_charge.disputed
    return PaymentState(
        reference=intent.id,
        captured=from_stripe(intent.amount_received, intent.currency),
        capturable=from_stripe(intent.amount_capturable, intent.currency).amount,
        expired=has_expired(intent, now),
        awaiting_customer=intent.status in AWAITING_CUSTOMER,
        refunds=tuple(map(_refund, client.list("refunds", Page[Refund], of_intent))) if intent.amount_received else (),
        disputes=tuple(map(_dispute, client.list("disputes", Page[Dispute], of_intent))) if disputed else (),
    )


def _unpaid_session(session: Session) -> PaymentState | None:
    if session.status != "open" or session.currency is None:
        return None
    nothing = from_stripe(0, session.currency)
    return PaymentState(reference=session.id, captured=nothing, capturable=0, awaiting_customer=True)


def _refund(refund: Refund) -> RefundState:
    failed = refund.status in {"failed", "canceled"}
    return RefundState(
        reference=refund.id,
        amount=from_stripe(refund.amount, refund.currency),
        status="failed" if failed else "succeeded" if refund.status == "succeeded" else "pending",
        ours=metadata.KEY in refund.metadata,
        code=(refund.failure_reason or refund.status) if failed else "",
    )


def _dispute(dispute: Dispute) -> DisputeState:
    lost = _LOST_BY_STATUS.get(dispute.status)
    if dispute.status == "prevented" and (details := dispute.payment_method_details) and details.card:
        lost = _LOST_BY_PREVENTION.get(details.card.case_type)
    return DisputeState(
        reference=dispute.id,
        amount=from_stripe(dispute.amount, dispute.currency),
        reason=dispute.reason,
        lost=lost,
    )
