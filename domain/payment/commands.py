"""The commands of an order's payment, each with its rule. Those for refunds are in `refund.py`.

A worker authorizes the payment, captures each parcel's amount, and voids the unused amount. Before each call to the
payment gateway, an event records an idempotency key that stays the same across retries. A payment has at most one
active authorization and at most one pending gateway call, `payment.open`. A result that does not belong to that call is
a duplicate and is ignored. The captured amount never exceeds the authorized amount. `AuthorizationExpiring` marks the
authorization as `lapsed`, so that a worker voids its remainder and replaces it.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import events
from orderwright.domain.payment.state import OpenOperation, Payment, evolve
from orderwright.domain.personal import Note
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Money

Events = Sequence[events.PaymentEvent]

OPERATION_PENDING = "another payment operation is pending for this order; try again later"
WAITING_FOR_GATEWAY = "the order is waiting for the payment gateway's response to an earlier request; try again later"


class PaymentCommand(Struct, frozen=True, kw_only=True):
    """A request to start a payment operation, or to record a result that the gateway or an operator reported."""

    at: datetime

    def decide(self, payment: Payment) -> Events:
        """Return the new events; none if the command was already applied. Raises `CommandRefused`."""
        raise NotImplementedError


def decide(command: PaymentCommand, payment: Payment) -> Events:
    return command.decide(payment)


DECIDER: Decider[PaymentCommand, Payment, events.PaymentEvent] = Decider(Payment(), decide, evolve)


# --- authorization ---


@redact_repr("token")
class StartAuthorization(PaymentCommand, frozen=True, kw_only=True):
    """Record that an authorization is about to be requested. An empty `token` means the original payment method."""

    order_id: str
    amount: Money
    token: str = ""

    def decide(self, payment: Payment) -> Events:
        is_authorized = payment.authorized is not None and not payment.lapsed
        if payment.open or is_authorized:
            return []
        if payment.declined == "hard" and payment.authorized is None:  # a hard decline of a renewal is not final
            raise CommandRefused("the card was permanently declined, so the payment cannot be authorized again")
        ordinal = payment.authorizations + 1
        key = f"{self.order_id}:auth:{ordinal}"
        return [events.AuthorizationStarted(key=key, ordinal=ordinal, amount=self.amount, token=self.token, at=self.at)]


class RecordAuthorized(PaymentCommand, frozen=True, kw_only=True):
    """Record a successful authorization. `taken` is the capture's ID if the checkout has already captured the money."""

    reference: str
    amount: Money
    expires_at: datetime
    one_capture: bool = False  # the gateway releases the rest after the first capture
    one_use: bool = False  # the payment method cannot be charged again
    taken: str = ""

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "authorize")
        if operation is None:
            return []
        is_prepaid = self.taken and operation.is_covered_by(self.amount)  # the excess of a prepayment is refunded
        if not is_prepaid:
            operation.insist_on(self.amount, "authorized")
        return [
            events.Authorized(
                key=operation.key,
                at=self.at,
                reference=self.reference,
                amount=self.amount,
                expires_at=self.expires_at,
                one_capture=self.one_capture,
                one_use=self.one_use,
                taken=self.taken,
            )
        ]


class RecordDeclined(PaymentCommand, frozen=True, kw_only=True):
    code: str
    hard: bool  # this payment method must not be retried

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "authorize")
        if operation is None:
            return []
        kind: Literal["hard", "soft"] = "hard" if self.hard else "soft"
        return [events.AuthorizationDeclined(key=operation.key, code=self.code, kind=kind, at=self.at)]


class RecordExpiring(PaymentCommand, frozen=True, kw_only=True):
    """Record that the authorization will expire before the next capture, or was closed by the previous one."""

    def decide(self, payment: Payment) -> Events:
        if payment.open or not payment.holds_money():
            return []
        return [events.AuthorizationExpiring(at=self.at)]


class AskAgain(PaymentCommand, frozen=True, kw_only=True):
    """Request a new authorization for shipped goods whose payment could not be captured.

    Without `always`, it is refused if no payment has failed, and does nothing if the authorization has already lapsed.
    """

    always: bool = False

    def decide(self, payment: Payment) -> Events:
        if payment.open:
            raise CommandRefused(WAITING_FOR_GATEWAY, code="operation_pending")
        if not self.always:
            if not (payment.capture_failed or payment.can_collect_nothing()):
                raise CommandRefused(
                    "there is nothing to collect: the order has no shipped parcel with a failed payment"
                )
            if payment.lapsed:
                return []
        return [events.AuthorizationExpiring(at=self.at)]


# --- capture ---


class StartCapture(PaymentCommand, frozen=True, kw_only=True):
    """Record that the payment for a parcel is about to be captured.

    `allowance` is the value of all parcels handed over so far, which total captures never exceed. `last` marks the
    authorization's final capture. `along` lists the parts of `amount` that pay for other parcels.
    """

    fulfillment_id: str
    amount: Money
    allowance: Money
    last: bool = False
    along: tuple[events.ParcelShare, ...] = ()

    def decide(self, payment: Payment) -> Events:
        """Start the capture, unless it is done or pending. Refuse more than is authorized or has shipped."""
        if payment.is_paid(self.fulfillment_id):
            return []
        if payment.open:
            if payment.open.fulfillment_id == self.fulfillment_id:
                return []
            raise CommandRefused(OPERATION_PENDING, code="operation_pending")
        if self.amount.amount > payment.remainder():
            raise CommandRefused(
                "the amount to capture exceeds the authorized amount of the order's payment", field="amount"
            )
        if payment.captured_total() + self.amount.amount > self.allowance.amount:
            raise CommandRefused(
                "the amount to capture exceeds the value of the goods handed over to the carrier", field="amount"
            )
        ordinal = payment.captures.get(self.fulfillment_id, 0) + 1
        started = events.CaptureStarted(
            key=f"{self.fulfillment_id}:capture:{ordinal}",
            ordinal=ordinal,
            fulfillment_id=self.fulfillment_id,
            amount=self.amount,
            at=self.at,
            last=self.last,
            along=self.along,
        )
        return [started]


class RecordCaptured(PaymentCommand, frozen=True, kw_only=True):
    fulfillment_id: str
    reference: str
    amount: Money

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "capture")
        if operation is None or operation.fulfillment_id != self.fulfillment_id:
            return []
        operation.insist_on(self.amount, "captured")
        return [
            events.Captured(
                key=operation.key,
                fulfillment_id=share.fulfillment_id,
                reference=self.reference,
                amount=share.amount,
                at=self.at,
            )
            for share in operation.shares(self.amount)
        ]


class RecordCaptureRefused(PaymentCommand, frozen=True, kw_only=True):
    fulfillment_id: str
    code: str

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "capture")
        if operation is None or operation.fulfillment_id != self.fulfillment_id:
            return []
        return [events.CaptureFailed(key=operation.key, fulfillment_id=self.fulfillment_id, code=self.code, at=self.at)]


class SettleParcel(PaymentCommand, frozen=True, kw_only=True):
    """Mark a shipped parcel whose payment cannot be captured as paid elsewhere or written off."""

    fulfillment_id: str
    amount: Money
    how: events.Settlement
    by: str
    note: Note
    was_cancelled: bool = False  # the goods shipped although they were cancelled
    repaid: int = 0  # the minor units of `amount` that the customer had paid in advance and has got back

    def decide(self, payment: Payment) -> Events:
        """Settle a parcel only if the gateway cannot capture its payment, so that the customer never pays twice."""
        if payment.is_paid(self.fulfillment_id):
            return []
        capture_failed = self.fulfillment_id in payment.capture_failed
        if not (self.was_cancelled or capture_failed or payment.can_collect_nothing()):
            raise CommandRefused(
                "the payment gateway can still capture this parcel's payment, so you can neither write off the "
                "payment nor record it as paid elsewhere"
            )
        settled = events.ParcelSettled(
            fulfillment_id=self.fulfillment_id,
            amount=self.amount,
            how=self.how,
            by=self.by,
            note=self.note,
            at=self.at,
            repaid=self.repaid,
        )
        return [settled]


# --- void ---


class StartVoid(PaymentCommand, frozen=True, kw_only=True):
    """Record that the authorization's remainder or, without one, an unused checkout payment is about to be voided."""

    order_id: str

    def decide(self, payment: Payment) -> Events:
        if payment.remainder() <= 0 and not payment.unused:
            return []
        if pending_operation(payment, "void"):
            return []
        if payment.open:
            raise CommandRefused(OPERATION_PENDING, code="operation_pending")
        ordinal = payment.voids + 1
        return [events.VoidStarted(key=f"{self.order_id}:void:{ordinal}", ordinal=ordinal, at=self.at)]


class RecordVoided(PaymentCommand, frozen=True, kw_only=True):
    reference: str

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "void")
        if operation is None:
            return []
        # Only the void of an unused checkout payment has `operation.amount`. The remainder is then 0.
        authorized = operation.amount or payment.authorized
        currency = authorized.currency if authorized else ""
        amount = Money(amount=payment.remainder(), currency=currency)
        return [events.Voided(key=operation.key, reference=self.reference, amount=amount, at=self.at)]


class RecordVoidRefused(PaymentCommand, frozen=True, kw_only=True):
    code: str

    def decide(self, payment: Payment) -> Events:
        operation = pending_operation(payment, "void")
        if operation is None:
            return []
        return [events.VoidFailed(key=operation.key, code=self.code, at=self.at)]


# --- missing responses, and changes at the provider ---


class RecordUnknown(PaymentCommand, frozen=True, kw_only=True):
    """Record that the outcome of the pending operation is unknown."""

    reason: str

    def decide(self, payment: Payment) -> Events:
        pending = payment.open
        if pending is None or pending.unknown:
            return []
        return [events.OutcomeUnknown(key=pending.key, operation=pending.operation, reason=self.reason, at=self.at)]


class RecordNotDone(PaymentCommand, frozen=True, kw_only=True):
    """Record an operator's confirmation that the pending operation had no effect."""

    def decide(self, payment: Payment) -> Events:
        pending = payment.open
        if pending is None:
            return []
        return [events.OperationNotDone(key=pending.key, operation=pending.operation, at=self.at)]


class RequestSync(PaymentCommand, frozen=True, kw_only=True):
    """Request that the payment be read from the provider. A read that is in progress is repeated."""

    reason: str

    def decide(self, payment: Payment) -> Events:
        return [events.PaymentSyncRequested(reason=self.reason, at=self.at)]


class RecordDispute(PaymentCommand, frozen=True, kw_only=True):
    """Record the current status of a dispute. `lost` is None while it is undecided."""

    reference: str
    amount: Money
    reason: str
    lost: bool | None = None
    refund: str = ""  # the ID of the refund with which the provider paid the dispute, if any
    payment: str = ""  # the ID of the disputed payment

    def decide(self, payment: Payment) -> Events:
        """Record what has changed. No result is final, because an appeal can reopen or reverse it."""
        changes: list[events.PaymentEvent] = []
        known = payment.disputes.get(self.reference)
        recorded_result = known.lost if known else None
        recorded_refund = known.refund if known else ""
        is_reopened = recorded_result is not None and self.lost is None
        if known is None or is_reopened:
            changes.append(
                events.Disputed(
                    reference=self.reference, amount=self.amount, reason=self.reason, payment=self.payment, at=self.at
                )
            )
        has_new_refund = self.refund and not recorded_refund
        if self.lost is not None and (self.lost != recorded_result or has_new_refund):
            changes.append(
                events.DisputeDecided(reference=self.reference, lost=self.lost, at=self.at, refund=self.refund)
            )
        return changes


def pending_operation(payment: Payment, kind: events.Operation) -> OpenOperation | None:
    """Return the operation that has no result yet, if it is of this kind."""
    if payment.open and payment.open.operation == kind:
        return payment.open
    return None
