"""Commands that approve a refund, withdraw it or record its failure."""

from dataclasses import dataclass

from orderwright.application.commands.command import (
    CommandContext,
    OrderCommand,
    Transition,
    as_units,
    require_bundles,
    with_skus,
)
from orderwright.application.commands.result import Effect, Status
from orderwright.application.commands.validation import Lines, checked_lines, one_of, positive
from orderwright.application.payments.money_effects import total_of
from orderwright.application.submission import parse_note
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import RefundReason
from orderwright.domain.process import OrderView, OutsideRefundApproved
from orderwright.domain.process.core.context import Changes, on_payment
from orderwright.domain.process.payments import lost_refunds, refunds, uncollected_cash
from orderwright.domain.process.payments.refund_limits import refundable_for_shipped
from orderwright.domain.values import by_line

_UNKNOWN_CODE = "bounced"  # the failure code if the caller gives none; it matches any recorded code


@dataclass(frozen=True, kw_only=True)
class RefundOrder(OrderCommand):
    """Refund `lines`, `shipping`, or an `amount` in minor units. Omit all three to refund all shipped goods.

    The `shipping` or an `amount` of a prepaid order can be refunded before it ships. To refund unshipped goods, cancel them.

    Orderwright cannot refund money that was paid by gift card or through a marketplace. It adds that part to the
    needs-attention list for an operator to refund. An explicit `amount` is always refunded through the payment gateway.

    Args:
        order_id: The shop's order ID.
        lines: Quantities to refund by line number (from 1), such as `{2: 1}`.
        shipping: Refund the shipping cost, alone or with `lines`.
        amount: An amount in minor units, instead of `lines` and `shipping`.
        reason: The reason for the refund.
        note: An explanation, stored in the order's history.
    """

    operation = "refund"
    records = (payments.RefundPromised, OutsideRefundApproved)
    explanations = ("reason", "note")

    lines: Lines | None = None
    shipping: bool = False
    amount: int | None = None
    reason: RefundReason = RefundReason.GOODWILL
    note: str = ""

    def validate(self) -> dict[str, object]:
        if self.amount is not None:
            positive(self.amount, "amount")
        return {
            "lines": checked_lines(self.lines),
            "reason": one_of(RefundReason, self.reason),
            "note": parse_note(self.note),
        }

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        refundable = refunds.refundable_units(view)
        require_bundles(view, self.lines, refundable, "paid and left to refund", "not_refundable")
        quantities = by_line(as_units(view, self.lines))
        if self.amount is None:
            uncollected_cash.require_collected(view, quantities, refundable, shipping=self.shipping)
        digest = self._digest(context)
        return refunds.approve_refund(
            view,
            request_digest=digest,
            already_paid=lost_refunds.paid_before_restore(view, digest),
            lines=list(quantities.items()),
            amount=self.amount,
            shipping=self.shipping,
            reason=self.reason,
            by=context.actor,
            note=context.encrypt(view, self.note),
            now=context.now,
        )

    def status(self, change: Transition) -> Status:
        """Without events, the request is a duplicate: the gateway paid it before a database restore."""
        return Status.APPLIED if change.events else Status.DUPLICATE

    def effect(self, change: Transition) -> Effect:
        gateway = change.find(payments.RefundPromised)
        outside = change.find(OutsideRefundApproved)
        return Effect(
            units=with_skus(change.before, by_line((gateway or outside)[0].units)),
            refunded=total_of([share.amount for refund in gateway for share in refund.shares]),
            owed=outside[0].amount if outside else None,
            refund_number=gateway[0].number if gateway else None,
        )

    def matches(self, earlier: Transition, context: CommandContext) -> bool:
        gateway = earlier.find(payments.RefundPromised)
        outside = earlier.find(OutsideRefundApproved)
        refund = (gateway or outside)[0]
        has_same_units = by_line(refund.units) == by_line(as_units(earlier.before, self.lines))
        if not has_same_units or bool(refund.shipping) != bool(self.shipping):
            return False
        if self.lines or self.shipping:
            return self.amount is None
        already_paid = lost_refunds.paid_before_restore(earlier.before, self._digest(context))
        requested = self.amount - already_paid if self.amount else refundable_for_shipped(earlier.before)
        return requested == sum(share.amount.amount for part in gateway for share in part.shares)

    def notice(self, after: OrderView) -> str:
        if refunds.amount_awaiting_decision(after):
            return "A refund may repeat the one for the cancelled goods, so it waits in the needs-attention list."
        if orders.HoldReason.PAYMENT_REVIEW in after.order.holds and refunds.is_refunded_in_full(after):
            return "The order is on hold, because its whole payment is refunded. Cancel or release it."
        return ""

    def _digest(self, context: CommandContext) -> str:
        lines = sorted(dict(self.lines or ()).items())
        return lost_refunds.digest_of(context.request_id, lines, bool(self.shipping), self.amount)


@dataclass(frozen=True, kw_only=True)
class WithdrawRefund(OrderCommand):
    """Cancel the part of an approved refund that the payment gateway has not paid yet.

    Args:
        order_id: The shop's order ID.
        number: The refund's number within the order.
        note: An explanation, stored in the order's history.
    """

    operation = "withdraw"
    records = (payments.RefundSettled,)

    number: int
    note: str = ""

    def validate(self) -> dict[str, object]:
        return {"number": positive(self.number, "number"), "note": parse_note(self.note)}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        note = context.encrypt(view, self.note)
        changes = on_payment(
            view,
            payments.SettleRefund(number=self.number, how="withdrawn", by=context.actor, note=note, at=context.now),
        )
        if changes:
            return changes
        shares = view.payment.refunds[self.number].shares.values()
        if all(share.state != "withdrawn" for share in shares):
            raise CommandRefused(f"refund {self.number} was already paid, so it cannot be withdrawn", field="number")
        return ()

    def effect(self, change: Transition) -> Effect:
        amounts = [event.amount for event in change.find(payments.RefundSettled)]
        return Effect(withdrawn=total_of(amounts), refund_number=self.number)

    def matches(self, earlier: Transition, _context: CommandContext) -> bool:
        return all(event.number == self.number for event in earlier.find(payments.RefundSettled))


@dataclass(frozen=True, kw_only=True)
class RecordRefundBounced(OrderCommand):
    """Record that a refund failed after the gateway confirmed it.

    Args:
        order_id: The shop's order ID.
        reference: The gateway's ID of the refund.
        code: The gateway's failure code.
    """

    operation = "bounced"
    records = (payments.RefundBounced,)

    reference: str
    code: str = _UNKNOWN_CODE

    def validate(self) -> dict[str, object]:
        return {"reference": self.reference.strip(), "code": parse_note(self.code, "code")}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        changes = on_payment(view, payments.RecordBounced(reference=self.reference, code=self.code, at=context.now))
        if not changes:
            self._require_same_failure(view, context)
        return changes

    def _require_same_failure(self, view: OrderView, context: CommandContext) -> None:
        """Refuse a report that changes nothing, unless it repeats a recorded failure."""
        for number, _, share in view.payment.shares():
            if share.reference != self.reference:
                continue
            if share.state == "pending":
                raise CommandRefused(
                    f"refund {number} is pending at the payment provider; read its result with "
                    "`orderwright payments sync`"
                )
            earlier = [event.code for event in context.recorded(payments.RefundBounced) if event.number == number]
            if self.code not in {_UNKNOWN_CODE, share.code, *earlier}:
                raise CommandRefused(f"refund {number} is already recorded as failed with another code", field="code")

    def effect(self, change: Transition) -> Effect:
        events = change.find(payments.RefundBounced)
        return Effect(owed=total_of([event.amount for event in events]), refund_number=events[0].number)

    def matches(self, earlier: Transition, _context: CommandContext) -> bool:
        event = earlier.find(payments.RefundBounced)[0]
        share = earlier.before.payment.refunds[event.number].shares[event.fulfillment_id]
        return share.reference == self.reference and self.code in {_UNKNOWN_CODE, event.code}
