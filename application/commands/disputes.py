"""Money that a customer's bank wants back, as the gateway tells it: for `Handler.decide`."""

from datetime import datetime

from orderwright.application.commands.handler import Decision
from orderwright.domain import payment as payments
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps.context import Changes, held_by, on_payment
from orderwright.domain.values import Money


def disputed(reference: str, amount: Money, reason: str, *, lost: bool | None, by: str) -> Decision:
    """Record it; what has not left yet does not leave before a person has looked at it."""

    def decision(view: OrderView, now: datetime) -> Changes:
        heard = payments.RecordDispute(reference=reference, amount=amount, reason=reason, lost=lost, at=now)
        changes = on_payment(view, heard)
        if lost is False or view.order.closed or len(view.handed_over()) == len(view.order.assignments) > 0:
            return changes
        note = f"the customer's bank wants the money back ({reason})"
        return held_by(view, changes, PlaceHold(reason=HoldReason.HIGH_RISK_OF_FRAUD, note=note, by=by, at=now))

    return decision
