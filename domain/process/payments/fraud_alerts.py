"""Stop an order's goods and captures while the payment provider suspects fraud.

An alert is the provider's manual review or the card issuer's warning, and its `outcome` is empty while it is open. Each
kind has its own named hold, so that an approval cannot end a hold with another cause.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.order import HoldReason, PlaceHold, ReleaseHold
from orderwright.domain.outside_text import code_in_words
from orderwright.domain.payment.state import APPROVED
from orderwright.domain.process.core.order_view import OrderView

HOLD_NAMES = {"review": "fraud-review", "warning": "fraud-warning"}
_HOLD_REASONS = {"review": HoldReason.PAYMENT_REVIEW, "warning": HoldReason.HIGH_RISK_OF_FRAUD}


def hold_changes(
    view: OrderView, events: Sequence[payments.PaymentEvent], now: datetime
) -> Iterator[PlaceHold | ReleaseHold]:
    """Yield the holds for new alerts, and the release after an approval. `view` includes `events`."""
    alerts = view.payment.fraud_alerts
    for event in events:
        match event:
            case payments.FraudAlertOpened(kind=kind) if alerts[event.reference].outcome != APPROVED:
                has_effect = view.has_unshipped_goods() or (kind == "review" and _is_capture_in_review(view))
                if has_effect and not view.order.is_ending():
                    reason = _HOLD_REASONS[kind]
                    yield PlaceHold(name=HOLD_NAMES[kind], reason=reason, note=event.summary(), by="payment", at=now)
            case payments.FraudAlertClosed() if event.outcome == APPROVED and HOLD_NAMES["review"] in view.order.holds:
                if all(alert.outcome == APPROVED for alert in alerts.values() if alert.kind == "review"):
                    note = "the review was approved"
                    yield ReleaseHold(name=HOLD_NAMES["review"], reason=None, note=note, by="payment", at=now)
            case _:
                pass


def capture_awaits_review(view: OrderView) -> bool:
    """Return whether captures wait for a review. Releasing its hold ends the wait, but cancelling the order does not."""
    order = view.order
    if not _is_capture_in_review(view):
        return False
    was_cancelled = order.is_ending() or (bool(order.cancelled) and not view.has_unshipped_goods())
    return HOLD_NAMES["review"] in order.holds or was_cancelled


def has_open_review(view: OrderView) -> bool:
    """Return whether any of the order's payments is in review."""
    return any(alert.kind == "review" and not alert.outcome for alert in view.payment.fraud_alerts.values())


def hold_cause(view: OrderView, name: str) -> str:
    """Describe the alerts behind a hold. Return an empty string for any other hold."""
    causes = []
    for alert in view.payment.fraud_alerts.values():
        if HOLD_NAMES[alert.kind] == name and alert.outcome != APPROVED:
            state = f"was closed ({code_in_words(alert.outcome)})" if alert.outcome else "is open"
            causes.append(f"the payment provider's fraud {alert.kind} {state}")
    return "; ".join(causes)


def _is_capture_in_review(view: OrderView) -> bool:
    """Return whether the current authorization has an open review and money that is still to be captured."""
    payment = view.payment
    in_review = any(
        (alert.payment, alert.kind, alert.outcome) == (payment.reference, "review", "")
        for alert in payment.fraud_alerts.values()
    )
    return in_review and payment.holds_money() and not payment.taken  # `taken`: the checkout has already captured it
