"""Record payment disputes (chargebacks) and put the affected order on hold."""

from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.payment import RecordDispute
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps.context import Changes, on_payment, with_hold


def record_dispute(view: OrderView, dispute: RecordDispute, *, by: str) -> Changes:
    """Record the dispute. Unless the shop won it, hold any unshipped goods for an operator to review."""
    changes = on_payment(view, dispute)
    if dispute.lost is False or view.order.closed or len(view.handed_over()) == len(view.order.assignments) > 0:
        return changes
    note = f"the customer's bank wants the money back ({dispute.reason})"
    return with_hold(view, changes, PlaceHold(reason=HoldReason.HIGH_RISK_OF_FRAUD, note=note, by=by, at=dispute.at))
