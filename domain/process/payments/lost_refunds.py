"""Keep a refund request that is sent again after a restore from paying a second time.

A restore loses the caller's idempotency key together with the refund. The gateway therefore keeps a digest of the key
with each refund, and the recovery check reads it back. If the gateway keeps none, a refund of the same amount waits for
an operator.
"""

import json
from hashlib import sha256
from itertools import accumulate

from orderwright.domain.payment.events import NO_KEY
from orderwright.domain.payment.state import Refund
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import LocalJobKey, OrderView
from orderwright.domain.process.core.restore import RESUBMISSION_PERIOD


def digest_of(request_id: str, *terms: object) -> str:
    """Identify a request by its idempotency key and what it asks for. Gateways store the result, so never change it."""
    if not request_id:
        return NO_KEY
    return sha256(json.dumps([request_id, *terms]).encode()).hexdigest()[:32]


def paid_before_restore(view: OrderView, request_digest: str) -> int:
    """Return the minor units that the gateway refunded for this request before the database lost it."""
    return 0 if request_digest == NO_KEY else sum(_recovered_amounts(view, request_digest))


def reason_to_confirm(view: OrderView, job: LocalJobKey) -> str:
    """Return why an operator must confirm the job by retrying it, or an empty string."""
    recovery = view.process.recovery
    step, _, ordinal = job
    if job in recovery.unconfirmed:  # the recovery check has already asked for a confirmation
        return recovery.unconfirmed[job]
    if step is not Step.REFUND or job in recovery.confirmed or not view.payment.recovered_refunds:
        return ""
    number, _, share = view.payment.share_of(ordinal)
    was_sent = share.tries > 0
    if was_sent or not _may_repeat_a_lost_request(view, view.payment.refunds[number]):
        return ""
    return "the gateway had already refunded the same amount, possibly for the same request"


def _may_repeat_a_lost_request(view: OrderView, refund: Refund) -> bool:
    """Return whether a refund was requested soon after a restore, for an amount that was refunded without a digest."""
    restored_at = view.process.recovery.restored_at
    has_digest = refund.request_digest not in {"", NO_KEY}
    if not (has_digest and restored_at and refund.approved_at):
        return False
    if refund.approved_at > restored_at + RESUBMISSION_PERIOD:
        return False
    # One request makes consecutive refunds at the gateway, one for each capture. The sum of any consecutive refunds is
    # the difference between two running totals.
    totals = set(accumulate(_recovered_amounts(view, request_digest=""), initial=0))
    return any(total + refund.amount() in totals for total in totals)


def _recovered_amounts(view: OrderView, request_digest: str) -> list[int]:
    """Return the amounts of the lost refunds that the gateway has with this digest. An empty one means it kept none."""
    payment = view.payment
    references = [reference for reference, digest in payment.recovered_refunds.items() if digest == request_digest]
    return [payment.external_refunds[reference].amount.amount for reference in references]
