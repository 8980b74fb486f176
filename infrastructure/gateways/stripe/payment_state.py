"""Read the current state of a payment from Stripe, including its refunds and disputes.

Stripe's `status` field is not enough, because it does not change when a payment is refunded or disputed.
"""

from collections.abc import Sequence
from datetime import datetime

from orderwright.domain.outside import DisputeState, PaymentState, RefundState
from orderwright.infrastructure.gateways.stripe import metadata, radar
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.intent_status import AWAITING_CUSTOMER, has_expired
from orderwright.infrastructure.gateways.stripe.objects import Dispute, Intent, Page, Refund, Session
from orderwright.infrastructure.gateways.stripe.session_payment import intent_of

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
    refunds = list(client.list("refunds", Page[Refund], of_intent)) if intent.amount_received else []
    disputes = client.list("disputes", Page[Dispute], of_intent) if disputed else ()
    return PaymentState(
        reference=intent.id,
        captured=from_stripe(intent.amount_received, intent.currency),
        capturable=from_stripe(intent.amount_capturable, intent.currency).amount,
        expired=has_expired(intent, now),
        awaiting_customer=intent.status in AWAITING_CUSTOMER,
        refunds=tuple(map(_refund, refunds)),
        disputes=tuple(_dispute(dispute, refunds) for dispute in disputes),
        fraud_alerts=(*radar.review_of(client, intent), *radar.warnings_of(client, intent)),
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
