"""What a person found out about an operation whose outcome nobody knew: it happened, or it did not.

What happened is recorded as if the gateway had answered now. What did not is closed without effect: it may begin again, with the next
ordinal and so under a key that no gateway has seen, or the order may be cancelled. A parcel that is under way can be concluded, too.
"""

from collections.abc import Callable, Mapping
from typing import cast, get_args

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView, is_open
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps import parcels, picking, refunds
from orderwright.domain.process.steps import payments as money
from orderwright.domain.process.steps.context import Context, StepResult, accepted, on_fulfillment, on_payment
from orderwright.domain.values import Money

BY_HAND = "by hand"

Answer = Callable[[OrderView, RunKey, str, Context], outside.Answer]
Conclude = Callable[[OrderView, RunKey, outside.Answer, Context], StepResult]


def by_hand(
    view: OrderView,
    key: RunKey,
    happened: bool,  # noqa: FBT001 - the one question
    reference: str,
    context: Context,
    *,
    taken: bool = False,
) -> StepResult:
    """The turn of a conclusion; `reference` is what the other side calls its act. Raises `CommandRefused`.

    `taken`: the money of an authorization is not only reserved, it was captured at once.
    """
    if taken and key.step is not Step.AUTHORIZE:
        raise CommandRefused("only an authorization can turn out to have taken the money", field="taken")
    if refused_refund(view, key):
        return _paid_elsewhere(view, key, happened, reference, context)
    if not can_conclude(view, key):
        raise CommandRefused(f"{key}: nothing was asked of the outside that waits for its outcome")
    if happened:
        if not reference.strip() and key.step not in _WITHOUT_REFERENCE:
            raise CommandRefused("what happened has a reference at the other side", field="reference")
        answer, conclude = (_taken, money.conclude_authorize) if taken else _HAPPENED[key.step]
        return conclude(view, key, answer(view, key, reference.strip(), context), context)
    if key.step is Step.DELIVER:
        return _not_arrived(view, key, reference.strip(), context)
    if is_payment(key.step):
        return StepResult(changes=on_payment(view, payments.RecordNotDone(at=context.now)))
    return StepResult(changes=on_fulfillment(view, key.part, fulfillments.RecordNotDone(at=context.now)))


def refused_refund(view: OrderView, key: RunKey) -> bool:
    """The gateway has said no, or the money came back: the customer still waits for it."""
    if key.step is not Step.REFUND or is_open(view, key):
        return False
    owed = {
        share.ordinal for refund in view.payment.refunds.values() for share in refund.shares.values() if share.is_owed()
    }
    return key.ordinal in owed


def _paid_elsewhere(view: OrderView, key: RunKey, happened: bool, reference: str, context: Context) -> StepResult:  # noqa: FBT001 - see above
    """The customer got it by bank transfer, say."""
    if not happened:
        raise CommandRefused("the gateway has refused it; retry the letter, or withdraw the refund")
    number, parcel, _ = view.payment.share_of(key.ordinal)
    settle = payments.SettleRefund(
        number=number, fulfillment_id=parcel, how="elsewhere", by=BY_HAND, note=reference, at=context.now
    )
    return StepResult(changes=on_payment(view, settle))


def _not_arrived(view: OrderView, key: RunKey, fate: str, context: Context) -> StepResult:
    if fate not in get_args(fulfillments.Fate):
        raise CommandRefused("a parcel that did not arrive is lost, returned, or still under way", field="reference")
    ended = fulfillments.RecordUndelivered(fate=cast("fulfillments.Fate", fate), at=context.now)
    return StepResult(changes=on_fulfillment(view, key.part, ended))


def can_conclude(view: OrderView, key: RunKey) -> bool:
    """The outside was asked by this run and its answer is not known; or the carrier has the parcel and it has not arrived."""
    parcel = view.fulfillments.get(key.part)
    return is_open(view, key) or (key.step is Step.DELIVER and parcel is not None and parcel.under_way())


def is_payment(step: Step) -> bool:
    """The step moves money."""
    return step in (Step.AUTHORIZE, Step.CAPTURE, Step.VOID, Step.REFUND)


def _authorized(view: OrderView, _key: RunKey, reference: str, context: Context) -> outside.Answer:
    asked = view.payment.open
    since = asked.started_at if asked else context.now
    expires_at = since + context.policy.authorization_life
    return outside.PaymentAuthorized(reference=reference, amount=_amount(view), expires_at=expires_at)


def _taken(view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentCaptured(reference=reference, amount=_amount(view))


def _captured(view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentCaptured(reference=reference, amount=_amount(view))


def _voided(_view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentVoided(reference=reference)


def _paid_back(view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentRefunded(reference=reference, amount=_amount(view))


def _bought(view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    cost = Money(amount=0, currency=accepted(view).total.currency)
    return outside.LabelBought(tracking=reference, carrier=BY_HAND, cost=cost)


def _picked(_view: OrderView, _key: RunKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PickAccepted(reference=reference)


def _stood_down(view: OrderView, key: RunKey, _reference: str, _context: Context) -> outside.Answer:
    return outside.PickStoodDown(reference=view.fulfillments[key.part].pick)


def _accepted(_view: OrderView, _key: RunKey, reference: str, context: Context) -> outside.Answer:
    return outside.ParcelAccepted(scan_id=reference, at=context.now)


def _refunded(view: OrderView, key: RunKey, _reference: str, _context: Context) -> outside.Answer:
    return outside.LabelRefunded(tracking=view.fulfillments[key.part].tracking or "")


def _arrived(_view: OrderView, _key: RunKey, _reference: str, context: Context) -> outside.Answer:
    return outside.ParcelStatus(status="delivered", at=context.now)


def _amount(view: OrderView) -> Money:
    asked = view.payment.open
    return asked.amount if asked and asked.amount else accepted(view).total


_HAPPENED: Mapping[Step, tuple[Answer, Conclude]] = {
    Step.AUTHORIZE: (_authorized, money.conclude_authorize),
    Step.CAPTURE: (_captured, money.conclude_capture),
    Step.VOID: (_voided, money.conclude_void),
    Step.REFUND: (_paid_back, refunds.conclude_refund),
    Step.LABEL: (_bought, parcels.conclude_label),
    Step.PICK: (_picked, picking.conclude_pick),
    Step.STAND_DOWN: (_stood_down, picking.conclude_stand_down),
    Step.HAND_OVER: (_accepted, parcels.conclude_hand_over),
    Step.REFUND_LABEL: (_refunded, parcels.conclude_refund_label),
    Step.DELIVER: (_arrived, parcels.conclude_deliver),
}
_WITHOUT_REFERENCE = frozenset({Step.STAND_DOWN, Step.REFUND_LABEL, Step.DELIVER})
