"""What a person found out about an operation whose outcome nobody knew: it happened, or it did not.

What happened is recorded as if the gateway had answered now. What did not is closed without effect: it may begin again, with the next
ordinal and so under a key that no gateway has seen, or the order may be cancelled. A parcel that is under way can be concluded, too.
"""

from typing import cast, get_args

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.open_operations import is_open
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps.context import Context, StepResult, on_fulfillment, on_payment
from orderwright.domain.process.steps.definitions import DEFINITIONS, is_payment
from orderwright.domain.process.steps.manual_answers import BY_HAND, captured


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
    step = DEFINITIONS[key.step]
    if step.manual is None or step.conclude is None or not can_conclude(view, key):
        raise CommandRefused(f"{key}: nothing was asked of the outside that waits for its outcome")
    if happened:
        if not reference.strip() and step.manual.needs_reference:
            raise CommandRefused("what happened has a reference at the other side", field="reference")
        answer = captured if taken else step.manual.answer
        return step.conclude(view, key, answer(view, key, reference.strip(), context), context)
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
