"""The commands that approve refunds and pay them through the payment gateway, each with its rule.

Each parcel has its own capture, so a refund is split into "shares", one for each capture that it is paid from. The
approved refunds never exceed the captured amount, so repeated or concurrent requests cannot refund money twice.
"""

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import commands, events
from orderwright.domain.payment.state import Payment, Share
from orderwright.domain.personal import Note
from orderwright.domain.text import Text
from orderwright.domain.values import Money, Units


class PromiseRefund(commands.PaymentCommand, frozen=True, kw_only=True):
    """Approve a refund of captured money. `RefundPromised` describes the fields that record what it covers."""

    amount: Money
    reason: events.RefundReason
    by: str
    note: Note
    units: tuple[Units, ...] = ()
    shipping: int = 0
    request_digest: str = events.NO_KEY  # the gateway keeps it, so that the request can be recognized after a restore
    excess: int = 0
    may_repeat: int = 0
    number: int = 0  # the lowest number that it may get, because refunds outside the gateway have numbers too

    def decide(self, payment: Payment) -> commands.Events:
        remaining = self.amount.amount
        currency = self.amount.currency
        if payment.has_open_dispute():
            raise CommandRefused(
                "the payment is disputed, so a refund could pay the customer twice; wait until the dispute is decided",
                code="payment_disputed",
            )
        if remaining <= 0:
            raise CommandRefused(
                "there is nothing to refund: the refund amount must be greater than zero", field="amount"
            )
        limit = payment.most_refundable(currency)
        if remaining > limit:
            raise CommandRefused(
                Text(
                    "cannot refund ",
                    self.amount,
                    ": only ",
                    replace(self.amount, amount=limit),
                    " is captured and not yet refunded. Cancel units that have not shipped instead. Refund any money "
                    "paid outside the payment gateway separately, for example in your gift card system",
                ),
                field="amount",
                code="not_refundable",
            )
        shares = []
        for parcel, refundable in self._sources(payment):
            if remaining and refundable:
                share = Money(amount=min(refundable, remaining), currency=currency)
                shares.append(events.ParcelShare(fulfillment_id=parcel, amount=share))
                remaining -= share.amount
        approved = events.RefundPromised(
            number=max(self.number, max(payment.refunds, default=0) + 1),
            shares=tuple(shares),
            reason=self.reason,
            by=self.by,
            note=self.note,
            at=self.at,
            units=self.units,
            shipping=self.shipping,
            request_digest=self.request_digest,
            excess=self.excess,
            may_repeat=self.may_repeat,
        )
        return [approved]

    def _sources(self, payment: Payment) -> list[tuple[str, int]]:
        """Return the captures and what each can refund, newest first, because those stay refundable the longest.

        An excess comes from money that no parcel has used. A provider rejects refunds of a payment with a lost dispute.
        """
        disputed = {dispute.payment for dispute in payment.disputes.values() if dispute.lost}
        unused = {payment.prepayment_id, *payment.external_captures}
        sources = list(reversed(payment.refundable_by_capture(self.amount.currency).items()))
        if self.excess:
            sources.sort(key=lambda source: source[0] not in unused)
        return sorted(sources, key=lambda source: payment.receipts[source[0]].authorization in disputed)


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
            raise CommandRefused(commands.OPERATION_PENDING, code="operation_pending")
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
        return [
            events.Refunded(
                key=operation.key,
                number=number,
                fulfillment_id=parcel,
                at=self.at,
                reference=self.reference,
                amount=self.amount,
            )
        ]


class RecordRefundPending(commands.PaymentCommand, frozen=True, kw_only=True):
    """Record that the gateway accepted a refund and will pay it later."""

    reference: str

    def decide(self, payment: Payment) -> commands.Events:
        operation = commands.pending_operation(payment, "refund")
        if operation is None:
            return []
        number, parcel, _ = payment.share_of(operation.ordinal)
        return [
            events.RefundPending(
                key=operation.key, number=number, fulfillment_id=parcel, at=self.at, reference=self.reference
            )
        ]


class RecordRefundRefused(commands.PaymentCommand, frozen=True, kw_only=True):
    code: str

    def decide(self, payment: Payment) -> commands.Events:
        operation = commands.pending_operation(payment, "refund")
        if operation is None:
            return []
        number, parcel, _ = payment.share_of(operation.ordinal)
        return [
            events.RefundRefused(key=operation.key, number=number, fulfillment_id=parcel, at=self.at, code=self.code)
        ]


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
        raise CommandRefused("the order has no refund with this reference", field="reference", code="not_found")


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
                f"there is no refund {self.number} in this order; check the refund number",
                field="refund",
                code="not_found",
            )
        operation = commands.pending_operation(payment, "refund")
        ordinals = {share.ordinal for share in refund.shares.values()}
        if operation and operation.ordinal in ordinals:
            raise CommandRefused(commands.WAITING_FOR_GATEWAY, code="operation_pending")
        was_sent = any(share.tries for share in refund.shares.values())
        if self.how == "elsewhere" and refund.may_repeat and not was_sent:
            raise CommandRefused(
                f"refund {self.number} may repeat an earlier refund. If the customer already has this money, withdraw "
                "the refund, so that it is not counted twice; otherwise retry it"
            )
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
