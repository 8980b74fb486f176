"""The commands that approve refunds and pay them through the payment gateway, each with its rule.

Each parcel has its own capture, so a refund is split into "shares", one for each capture that it is paid from. The
approved refunds never exceed the captured amount, so repeated or concurrent requests cannot refund money twice.
"""

from msgspec.structs import asdict, replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import commands, events
from orderwright.domain.payment.state import Payment, Share
from orderwright.domain.personal import Note
from orderwright.domain.values import Money, Units, format_money


class PromiseRefund(commands.PaymentCommand, frozen=True, kw_only=True):
    """Approve a refund of captured money. `units` and `shipping` (in minor units) only record what it covers."""

    amount: Money
    reason: events.RefundReason
    by: str
    note: Note
    units: tuple[Units, ...] = ()
    shipping: int = 0
    request_digest: str = events.NO_KEY  # the gateway keeps it, so that the request can be recognized after a restore

    def decide(self, payment: Payment) -> commands.Events:
        """Split the refund over the captures, newest first, because those stay refundable the longest."""
        remaining = self.amount.amount
        currency = self.amount.currency
        if remaining <= 0:
            raise CommandRefused(
                "there is nothing to refund: the refund amount must be greater than zero", field="amount"
            )
        if payment.has_open_dispute():
            raise CommandRefused(
                "the payment is disputed, so a refund could pay the customer twice; wait until the dispute is decided"
            )
        limit = payment.most_refundable(currency)
        if remaining > limit:
            raise CommandRefused(
                f"cannot refund {format_money(self.amount)}: only "
                f"{format_money(replace(self.amount, amount=limit))} is captured and not yet refunded. Cancel units "
                "that have not shipped instead. Refund any money paid outside the payment gateway separately, for "
                "example in your gift card system",
                field="amount",
            )
        shares = []
        for parcel, refundable in reversed(payment.refundable_by_capture(currency).items()):
            if remaining and refundable:
                share = Money(amount=min(refundable, remaining), currency=currency)
                shares.append(events.ParcelShare(fulfillment_id=parcel, amount=share))
                remaining -= share.amount
        approved = events.RefundPromised(
            number=len(payment.refunds) + 1,
            shares=tuple(shares),
            reason=self.reason,
            by=self.by,
            note=self.note,
            at=self.at,
            units=self.units,
            shipping=self.shipping,
            request_digest=self.request_digest,
        )
        return [approved]


class StartRefund(commands.PaymentCommand, frozen=True, kw_only=True):
    """Record that the share with this `ordinal` is about to be sent to the gateway."""

    ordinal: int

    def decide(self, payment: Payment) -> commands.Events:
        """Start the call. A share that failed after it was issued is not sent again until an operator retries it."""
        number, parcel, share = payment.share_of(self.ordinal)
        operation = commands.pending_operation(payment, "refund")
        if operation and operation.ordinal == self.ordinal:
            return []
        if payment.open:
            raise CommandRefused(commands.OPERATION_PENDING)
        if share.state == "bounced":
            key = refund_key(parcel, share)
            return [events.RefundRefused(key=key, number=number, fulfillment_id=parcel, code=share.code, at=self.at)]
        if not share.is_unsent():
            return []
        key = refund_key(parcel, replace(share, tries=share.tries + 1))
        return [events.RefundStarted(key=key, number=number, fulfillment_id=parcel, amount=share.amount, at=self.at)]


class RecordRefunded(commands.PaymentCommand, frozen=True, kw_only=True):
    reference: str
    amount: Money

    def decide(self, payment: Payment) -> commands.Events:
        operation = commands.pending_operation(payment, "refund")
        if operation is None:
            return []
        number, parcel, _ = payment.share_of(operation.ordinal)
        operation.insist_on(self.amount, "refunded")
        return [events.Refunded(key=operation.key, number=number, fulfillment_id=parcel, **asdict(self))]


class RecordRefundPending(commands.PaymentCommand, frozen=True, kw_only=True):
    """Record that the gateway accepted a refund and will pay it later."""

    reference: str

    def decide(self, payment: Payment) -> commands.Events:
        operation = commands.pending_operation(payment, "refund")
        if operation is None:
            return []
        number, parcel, _ = payment.share_of(operation.ordinal)
        return [events.RefundPending(key=operation.key, number=number, fulfillment_id=parcel, **asdict(self))]


class RecordRefundRefused(commands.PaymentCommand, frozen=True, kw_only=True):
    code: str

    def decide(self, payment: Payment) -> commands.Events:
        operation = commands.pending_operation(payment, "refund")
        if operation is None:
            return []
        number, parcel, _ = payment.share_of(operation.ordinal)
        return [events.RefundRefused(key=operation.key, number=number, fulfillment_id=parcel, **asdict(self))]


class RecordBounced(commands.PaymentCommand, frozen=True, kw_only=True):
    """Record that a refund failed after it was reported as successful. `reference` is the gateway's refund ID."""

    reference: str
    code: str

    def decide(self, payment: Payment) -> commands.Events:
        for number, parcel, share in payment.shares():
            if not share.reference or share.reference != self.reference:
                continue
            if share.state != "refunded":
                return []
            key = refund_key(parcel, share)
            bounced = events.RefundBounced(
                key=key, number=number, fulfillment_id=parcel, amount=share.amount, code=self.code, at=self.at
            )
            return [bounced]
        raise CommandRefused("the order has no refund with this reference", field="reference")


class SettleRefund(commands.PaymentCommand, frozen=True, kw_only=True):
    """Mark a refund as paid elsewhere or withdrawn. Without `fulfillment_id`, this covers all its unpaid shares."""

    number: int
    how: events.RefundEnd
    by: str
    note: Note
    fulfillment_id: str | None = None

    def decide(self, payment: Payment) -> commands.Events:
        refund = payment.refunds.get(self.number)
        if refund is None:
            raise CommandRefused(
                f"there is no refund {self.number} in this order; check the refund number", field="refund"
            )
        operation = commands.pending_operation(payment, "refund")
        ordinals = {share.ordinal for share in refund.shares.values()}
        if operation and operation.ordinal in ordinals:
            raise CommandRefused(commands.WAITING_FOR_GATEWAY)
        owed_states = {share.state for share in refund.shares.values() if share.is_owed()}
        if owed_states == {"pending"}:
            raise CommandRefused(f"refund {self.number} is pending at the payment provider; wait for its result")
        return [
            events.RefundSettled(
                number=self.number,
                fulfillment_id=parcel,
                amount=share.amount,
                how=self.how,
                by=self.by,
                note=self.note,
                at=self.at,
            )
            for parcel, share in refund.shares.items()
            if share.is_unsent() and self.fulfillment_id in (None, parcel)
        ]


def refund_key(parcel: str, share: Share) -> str:
    """Return the idempotency key of the share's latest attempt."""
    return f"{parcel}:refund:{share.ordinal}:{share.tries}"
