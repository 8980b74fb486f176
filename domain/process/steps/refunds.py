"""Refunds: what a person may promise to a customer, and the step that pays it back.

A refund that the gateway refuses, or that bounces, is a dead letter: a person tries again, or says that the customer got the money elsewhere.
It stops nothing else of its order.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import OrderPlaced
from orderwright.domain.personal import Note
from orderwright.domain.process.order_view import OrderView, fulfillment_id
from orderwright.domain.process.pricing import units_of
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    accepted,
    ask,
    intent,
    on_payment,
    unexpected_response,
)
from orderwright.domain.values import Money, Units


def promise(  # noqa: PLR0913 - what a refund says
    view: OrderView,
    *,
    lines: Sequence[tuple[int, int]] = (),
    amount: int | None = None,
    shipping: bool = False,
    reason: payments.RefundReason,
    by: str,
    note: Note,
    now: datetime,
) -> Changes:
    """So many units of some lines (by number), the shipping, an amount in minor units; of none of these, all that is left.

    Raises `CommandRefused`.
    """
    placed = accepted(view)
    if amount is not None and (lines or shipping):
        raise CommandRefused("an amount is refunded by itself, without lines and shipping", field="amount")
    units = _units(view, placed, lines)
    fee = _shipping_left(view, placed) if shipping else 0
    if amount is None:
        goods = sum([_price(view, placed, some) for some in units])
        amount = goods + fee if lines or shipping else view.payment.most_refundable()
    command = payments.PromiseRefund(
        amount=Money(amount=amount, currency=placed.total.currency),
        reason=reason,
        by=by,
        note=note,
        at=now,
        units=units,
        shipping=fee,
    )
    return on_payment(view, command)


def _units(view: OrderView, placed: OrderPlaced, lines: Sequence[tuple[int, int]]) -> tuple[Units, ...]:
    """Only what was paid, and each unit once."""
    paid: Counter[int] = Counter()
    for number, parcel in view.fulfillments.items():
        if fulfillment_id(view.order_id, number) in view.payment.captured:
            paid += units_of(parcel)
    wanted: Counter[int] = Counter()
    for line, quantity in lines:
        wanted[line] += quantity
    back = _refunded(view)
    skus = {line.number: line.sku for line in placed.lines}
    for line, quantity in wanted.items():
        if line not in skus:
            raise CommandRefused(f"there is no line {line}", field="lines")
        if quantity > (left := paid[line] - back[line]):
            raise CommandRefused(f"of line {line} {left} units are paid and not refunded yet", field="lines")
    return tuple([Units(line=line, sku=skus[line], quantity=quantity) for line, quantity in sorted(wanted.items())])


def _refunded(view: OrderView) -> Counter[int]:
    units: Counter[int] = Counter()
    for refund in view.payment.refunds.values():
        for some in refund.units if refund.kept() else ():
            units[some.line] += some.quantity
    return units


def _price(view: OrderView, placed: OrderPlaced, some: Units) -> int:
    """The units of a line add up to its amount to the last cent, however they are refunded."""
    before = _refunded(view)[some.line]
    line = next(line for line in placed.lines if line.number == some.line)
    return line.amount * (before + some.quantity) // line.quantity - line.amount * before // line.quantity


def _shipping_left(view: OrderView, placed: OrderPlaced) -> int:
    refunded = sum([one.shipping for one in view.payment.refunds.values() if one.kept()])
    left = placed.shipping.amount - refunded
    if not left:
        raise CommandRefused("no shipping was charged, or it is refunded already", field="shipping")
    return left


def begin_refund(view: OrderView, key: RunKey, context: Context) -> StepResult:
    _, parcel, share = view.payment.share_of(key.ordinal)
    receipt, asked = view.payment.receipts[parcel], view.payment.open
    changes = on_payment(view, payments.StartRefund(ordinal=key.ordinal, at=context.now))
    if share.state == "bounced":
        return StepResult(
            changes=changes, failed=f"the refund came back ({share.code}): the customer does not have the money"
        )
    request = outside.RefundPayment(
        key=intent(changes, asked.key if asked else None),
        authorization=receipt.authorization,
        capture=receipt.capture,
        amount=share.amount,
    )
    return ask(changes, request, asked.started_at if asked else None, context)


def conclude_refund(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.PaymentRefunded(reference=reference, amount=amount):
            done = payments.RecordRefunded(reference=reference, amount=amount, at=context.now)
            return StepResult(changes=on_payment(view, done))
        case outside.Refused(code=code):
            refused = payments.RecordRefundRefused(code=code, at=context.now)
            return StepResult(changes=on_payment(view, refused), failed=f"the gateway refused the refund ({code})")
        case _:
            raise unexpected_response(key, answer)
