"""Money that goes back to the customer: promised first, then asked of the gateway, share by share.

What is promised and not withdrawn never exceeds what was captured, so nobody is refunded twice, whoever asks, and however often.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment.commands import (
    PromiseRefund,
    RecordBounced,
    RecordRefunded,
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
    RefundPromised,
    RefundRefused,
    RefundSettled,
    RefundStarted,
)
from orderwright.domain.payment.state import OpenOperation, Payment, Share
from orderwright.domain.values import Money


def decide(command: RefundCommand, payment: Payment) -> Sequence[PaymentEvent]:
    """The events that follow from a command. Raises `CommandRefused`; a repeat is no event."""
    match command:
        case PromiseRefund():
            return _promise(command, payment)
        case StartRefund():
            return _start(command, payment)
        case RecordBounced():
            return _bounce(command, payment)
        case SettleRefund():
            return _settle(command, payment)


def record(command: Result, operation: OpenOperation, payment: Payment) -> Sequence[PaymentEvent]:
    """The gateway's answer to the refund that is open."""
    key = operation.key
    number, parcel, _ = payment.share_of(operation.ordinal)
    match command:
        case RecordRefunded(reference=reference, amount=amount, at=at):
            operation.insist_on(amount, "refunded")
            refunded = Refunded(
                key=key, number=number, fulfillment_id=parcel, reference=reference, amount=amount, at=at
            )
            return [refunded]
        case RecordRefundRefused(code=code, at=at):
            return [RefundRefused(key=key, number=number, fulfillment_id=parcel, code=code, at=at)]
        case _:
            return []


def _promise(command: PromiseRefund, payment: Payment) -> Sequence[PaymentEvent]:
    """The last parcels that were paid give first: their captures can be refunded for the longest time."""
    wanted = command.amount.amount
    if wanted <= 0:
        raise CommandRefused("there is nothing to refund", field="amount")
    room = {parcel: payment.refundable(parcel) for parcel in payment.captured}
    most = payment.most_refundable()
    if wanted > most:
        raise CommandRefused(
            f"the gateway has captured only {most} {command.amount.currency} (minor units) that the customer does not "
            f"have back yet, and {wanted} are asked for; what was paid elsewhere is given back there",
            field="amount",
        )
    shares = []
    for parcel, left in reversed(room.items()):
        if wanted and left:
            share = Money(amount=min(left, wanted), currency=command.amount.currency)
            shares.append(ParcelShare(fulfillment_id=parcel, amount=share))
            wanted -= share.amount
    promised = RefundPromised(
        number=len(payment.refunds) + 1,
        shares=tuple(shares),
        reason=command.reason,
        by=command.by,
        note=command.note,
        at=command.at,
        units=command.units,
        shipping=command.shipping,
    )
    return [promised]


def _start(command: StartRefund, payment: Payment) -> Sequence[PaymentEvent]:
    """What bounced is not asked for again until a person wants it."""
    number, parcel, share = payment.share_of(command.ordinal)
    if payment.open:
        if (payment.open.operation, payment.open.ordinal) == ("refund", command.ordinal):
            return []
        raise CommandRefused(f"another operation is open ({payment.open.key})")
    if share.state == "bounced":
        key = _key(parcel, share)
        return [RefundRefused(key=key, number=number, fulfillment_id=parcel, code=share.code, at=command.at)]
    if not share.is_owed():
        return []
    key = _key(parcel, replace(share, tries=share.tries + 1))
    return [RefundStarted(key=key, number=number, fulfillment_id=parcel, amount=share.amount, at=command.at)]


def _key(parcel: str, share: Share) -> str:
    return f"{parcel}:refund:{share.ordinal}:{share.tries}"


def _bounce(command: RecordBounced, payment: Payment) -> Sequence[PaymentEvent]:
    """Heard of twice, it bounced once."""
    for number, refund in payment.refunds.items():
        for parcel, share in refund.shares.items():
            if not share.reference or share.reference != command.reference:
                continue
            if share.state != "refunded":
                return []
            bounced = RefundBounced(
                key=_key(parcel, share),
                number=number,
                fulfillment_id=parcel,
                amount=share.amount,
                code=command.code,
                at=command.at,
            )
            return [bounced]
    raise CommandRefused("the gateway has made no refund with this reference", field="reference")


def _settle(command: SettleRefund, payment: Payment) -> Sequence[PaymentEvent]:
    refund = payment.refunds.get(command.number)
    if refund is None:
        raise CommandRefused(f"there is no refund {command.number}", field="refund")
    open_run = payment.open.ordinal if payment.open and payment.open.operation == "refund" else 0
    if payment.open and open_run in {share.ordinal for share in refund.shares.values()}:
        raise CommandRefused(f"the payment gateway's answer is awaited ({payment.open.key})")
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
        if share.is_owed() and command.fulfillment_id in (None, parcel)
    ]
