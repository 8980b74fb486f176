"""Money that goes back, as a person or a shop's program asks for it: for `Handler.decide`."""

from collections.abc import Sequence
from datetime import datetime

from orderwright.application.commands.handler import Decision
from orderwright.application.ports.encryption import KeyStore
from orderwright.domain import payment as payments
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps import refunds
from orderwright.domain.process.steps.context import Changes, accepted, on_payment


def refund(  # noqa: PLR0913 - what a refund says
    safe: KeyStore,
    *,
    lines: Sequence[tuple[int, int]] = (),
    amount: int | None = None,
    shipping: bool = False,
    reason: payments.RefundReason,
    note: str,
    by: str,
) -> Decision:
    """Promise it; a worker pays it back. See `steps.refunds.promise`."""

    def decision(view: OrderView, now: datetime) -> Changes:
        said = safe.note(accepted(view).person.owner, note)
        return refunds.promise(
            view, lines=lines, amount=amount, shipping=shipping, reason=reason, by=by, note=said, now=now
        )

    return decision


def withdraw(number: int, safe: KeyStore, *, note: str, by: str) -> Decision:
    """What the gateway has not refunded of a promise is not refunded any more."""

    def decision(view: OrderView, now: datetime) -> Changes:
        said = safe.note(accepted(view).person.owner, note)
        return on_payment(view, payments.SettleRefund(number=number, how="withdrawn", by=by, note=said, at=now))

    return decision


def bounced(reference: str, code: str) -> Decision:
    """The gateway tells that money which it had refunded came back."""

    def decision(view: OrderView, now: datetime) -> Changes:
        return on_payment(view, payments.RecordBounced(reference=reference, code=code, at=now))

    return decision
