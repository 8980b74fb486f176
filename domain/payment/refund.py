"""Business rules for approving refunds and paying them through the payment gateway.

The customer is charged separately for each parcel, so one refund may be split across several charges. The total of the
currently approved refunds never exceeds the captured amount, so repeated or concurrent requests cannot refund the same
money twice.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.money_formatting import format_money
from orderwright.domain.payment.commands import (
    PromiseRefund,
    RecordBounced,
    RecordRefunded,
    RecordRefundPending,
    RecordRefundRefused,
    RefundCommand,
    Result,
    SettleRefund,
    StartRefund,
)
from orderwright.domain.payment.events import (
    ParcelShare,
    PaymentEvent,
    RefundBounced,
    Refunded,
    RefundPending,
    RefundPromised,
    RefundRefused,
    RefundSettled,
    RefundStarted,
)
from orderwright.domain.payment.state import OpenOperation, Payment, Share
from orderwright.domain.values import Money


def decide(command: RefundCommand, payment: Payment) -> Sequence[PaymentEvent]:
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    match command:
        case PromiseRefund():
            return _approve(command, payment)
        case StartRefund():
            return _start(command, payment)
        case RecordBounced():
            return _record_late_failure(command, payment)
        case SettleRefund():
            return _settle(command, payment)


def record(command: Result, operation: OpenOperation, payment: Payment) -> Sequence[PaymentEvent]:
    """Record the gateway's response to the pending refund."""
    key = operation.key
    number, parcel, _ = payment.share_of(operation.ordinal)
    match command:
        case RecordRefunded(reference=reference, amount=amount, at=at):
            operation.insist_on(amount, "refunded")
            refunded = Refunded(
                key=key, number=number, fulfillment_id=parcel, reference=reference, amount=amount, at=at
            )
            return [refunded]
        case RecordRefundPending(reference=reference, at=at):
            return [RefundPending(key=key, number=number, fulfillment_id=parcel, reference=reference, at=at)]
        case RecordRefundRefused(code=code, at=at):
            return [RefundRefused(key=key, number=number, fulfillment_id=parcel, code=code, at=at)]
        case _:
            return []


def _approve(command: PromiseRefund, payment: Payment) -> Sequence[PaymentEvent]:
    """Split a refund over the captures, newest first, because those stay refundable the longest."""
    remaining = command.amount.amount
    if remaining <= 0:
        raise CommandRefused("there is nothing to refund: the refund amount must be greater than zero", field="amount")
    if payment.has_open_dispute():
        raise CommandRefused(
            "the payment is disputed, so a refund could pay the customer twice; wait until the dispute is decided"
        )
    refundable_by_parcel = payment.refundable_by_capture(command.amount.currency)
    limit = payment.most_refundable(command.amount.currency)
    if remaining > limit:
        raise CommandRefused(
            f"cannot refund {format_money(command.amount)}: only "
            f"{format_money(replace(command.amount, amount=limit))} is captured and not yet refunded. Cancel units "
            "that have not shipped instead. Refund any money paid outside the payment gateway separately, for "
            "example in your gift card system",
            field="amount",
        )
    shares = []
    for parcel, refundable in reversed(refundable_by_parcel.items()):
        if remaining and refundable:
            share = Money(amount=min(refundable, remaining), currency=command.amount.currency)
            shares.append(ParcelShare(fulfillment_id=parcel, amount=share))
            remaining -= share.amount
    approved = RefundPromised(
        number=len(payment.refunds) + 1,
        shares=tuple(shares),
        reason=command.reason,
        by=command.by,
        note=command.note,
        at=command.at,
        units=command.units,
        shipping=command.shipping,
        request_digest=command.request_digest,
    )
    return [approved]


def _start(command: StartRefund, payment: Payment) -> Sequence[PaymentEvent]:
    """Start paying a share. One that failed after it was issued is not sent again until an operator retries it."""
    number, parcel, share = payment.share_of(command.ordinal)
    if payment.open:
        if (payment.open.operation, payment.open.ordinal) == ("refund", command.ordinal):
            return []
        raise CommandRefused("another payment operation is pending for this order; try again later")
    if share.state == "bounced":
        key = refund_key(parcel, share)
        return [RefundRefused(key=key, number=number, fulfillment_id=parcel, code=share.code, at=command.at)]
    if not share.is_unsent():
        return []
    key = refund_key(parcel, replace(share, tries=share.tries + 1))
    return [RefundStarted(key=key, number=number, fulfillment_id=parcel, amount=share.amount, at=command.at)]


def refund_key(parcel: str, share: Share) -> str:
    """Return the idempotency key of the share's latest attempt."""
    return f"{parcel}:refund:{share.ordinal}:{share.tries}"


def _record_late_failure(command: RecordBounced, payment: Payment) -> Sequence[PaymentEvent]:
    """Record that an issued refund failed. Duplicate reports are ignored."""
    for number, refund in payment.refunds.items():
        for parcel, share in refund.shares.items():
            if not share.reference or share.reference != command.reference:
                continue
            if share.state != "refunded":
                return []
            bounced = RefundBounced(
                key=refund_key(parcel, share),
                number=number,
                fulfillment_id=parcel,
                amount=share.amount,
                code=command.code,
                at=command.at,
            )
            return [bounced]
    raise CommandRefused("the order has no refund with this reference", field="reference")


def _settle(command: SettleRefund, payment: Payment) -> Sequence[PaymentEvent]:
    refund = payment.refunds.get(command.number)
    if refund is None:
        raise CommandRefused(
            f"there is no refund {command.number} in this order; check the refund number", field="refund"
        )
    open_job = payment.open.ordinal if payment.open and payment.open.operation == "refund" else 0
    if payment.open and open_job in {share.ordinal for share in refund.shares.values()}:
        raise CommandRefused(
            "the order is waiting for the payment gateway's response to an earlier request; try again later"
        )
    if {share.state for share in refund.shares.values() if share.is_owed()} == {"pending"}:
        raise CommandRefused(f"refund {command.number} is pending at the payment provider; wait for its result")
    return [
        RefundSettled(
            number=command.number,
            fulfillment_id=parcel,
            amount=share.amount,
            how=command.how,
            by=command.by,
            note=command.note,
            at=command.at,
        )
        for parcel, share in refund.shares.items()
        if share.is_unsent() and command.fulfillment_id in (None, parcel)
    ]
