"""Business rules for an order's payment: authorize it, capture each parcel's amount, and void the unused amount.

Before each call to the payment gateway, an event records an idempotency key that stays the same across retries. A
payment has at most one active authorization and at most one pending gateway call. The captured amount never exceeds the
authorized amount.
"""

from collections.abc import Sequence
from typing import assert_never

from msgspec.structs import asdict

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import refund
from orderwright.domain.payment.commands import (
    AskAgain,
    PaymentCommand,
    PromiseRefund,
    RecordAuthorized,
    RecordBounced,
    RecordCaptured,
    RecordCaptureRefused,
    RecordDeclined,
    RecordDispute,
    RecordExpiring,
    RecordNotDone,
    RecordUnknown,
    RecordVoided,
    RecordVoidRefused,
    RequestSync,
    Result,
    SettleParcel,
    SettleRefund,
    StartAuthorization,
    StartCapture,
    StartRefund,
    StartVoid,
)
from orderwright.domain.payment.events import (
    AuthorizationDeclined,
    AuthorizationExpiring,
    AuthorizationStarted,
    Authorized,
    Captured,
    CaptureFailed,
    CaptureStarted,
    Disputed,
    DisputeDecided,
    OperationNotDone,
    OutcomeUnknown,
    ParcelSettled,
    PaymentEvent,
    PaymentSyncRequested,
    Voided,
    VoidFailed,
    VoidStarted,
)
from orderwright.domain.payment.state import OpenOperation, Payment, evolve
from orderwright.domain.values import Money


def decide(command: PaymentCommand, payment: Payment) -> Sequence[PaymentEvent]:  # noqa: PLR0911 - one case per command
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    match command:
        case StartAuthorization():
            return _start_authorization(command, payment)
        case StartCapture():
            return _start_capture(command, payment)
        case StartVoid():
            return _start_void(command, payment)
        case SettleParcel():
            return _settle(command, payment)
        case AskAgain():
            return _reauthorize(command, payment)
        case RecordExpiring(at=at):
            return [AuthorizationExpiring(at=at)] if payment.holds_money() and not payment.open else []
        case RecordUnknown() | RecordNotDone():
            return _record_missing_response(command, payment)
        case RequestSync(reason=reason, at=at):
            return [PaymentSyncRequested(reason=reason, at=at)]
        case RecordDispute():
            return _record_dispute(command, payment)
        case PromiseRefund() | StartRefund() | RecordBounced() | SettleRefund():
            return refund.decide(command, payment)
        case _:
            return _record_result(command, payment)


def _start_authorization(command: StartAuthorization, payment: Payment) -> Sequence[PaymentEvent]:
    if payment.open or (payment.authorized and not payment.lapsed):
        return []
    if payment.declined == "hard" and payment.authorized is None:
        raise CommandRefused("the card was permanently declined, so the payment cannot be authorized again")
    ordinal = payment.authorizations + 1
    key = f"{command.order_id}:auth:{ordinal}"
    started = AuthorizationStarted(key=key, ordinal=ordinal, amount=command.amount, token=command.token, at=command.at)
    return [started]


def _start_capture(command: StartCapture, payment: Payment) -> Sequence[PaymentEvent]:
    if payment.is_paid(command.fulfillment_id):
        return []
    if payment.open:
        if payment.open.fulfillment_id == command.fulfillment_id:
            return []
        raise CommandRefused("another payment operation is pending for this order; try again later")
    if command.amount.amount > payment.remainder():
        raise CommandRefused(
            "the amount to capture exceeds the authorized amount of the order's payment", field="amount"
        )
    if payment.captured_total() + command.amount.amount > command.allowance.amount:
        raise CommandRefused(
            "the amount to capture exceeds the value of the goods handed over to the carrier", field="amount"
        )
    ordinal = payment.captures.get(command.fulfillment_id, 0) + 1
    started = CaptureStarted(
        key=f"{command.fulfillment_id}:capture:{ordinal}",
        ordinal=ordinal,
        fulfillment_id=command.fulfillment_id,
        amount=command.amount,
        at=command.at,
        last=command.last,
        along=command.along,
    )
    return [started]


def _settle(command: SettleParcel, payment: Payment) -> Sequence[PaymentEvent]:
    """Settle a parcel only if the gateway cannot capture its payment, so that the customer never pays twice."""
    if payment.is_paid(command.fulfillment_id):
        return []
    if not (command.was_cancelled or command.fulfillment_id in payment.capture_failed or payment.can_collect_nothing()):
        raise CommandRefused(
            "the payment gateway can still capture this parcel's payment, so you can neither write off the "
            "payment nor record it as paid elsewhere"
        )
    settled = ParcelSettled(
        fulfillment_id=command.fulfillment_id,
        amount=command.amount,
        how=command.how,
        by=command.by,
        note=command.note,
        at=command.at,
    )
    return [settled]


def _reauthorize(command: AskAgain, payment: Payment) -> Sequence[PaymentEvent]:
    if payment.open:
        raise CommandRefused(
            "the order is waiting for the payment gateway's response to an earlier request; try again later"
        )
    if not (command.always or payment.capture_failed or payment.can_collect_nothing()):
        raise CommandRefused("there is nothing to collect: the order has no shipped parcel with a failed payment")
    return [] if payment.lapsed and not command.always else [AuthorizationExpiring(at=command.at)]


def _record_dispute(command: RecordDispute, payment: Payment) -> Sequence[PaymentEvent]:
    """Record the dispute's latest status. No result is final, because an appeal can reopen or reverse it."""
    events: list[PaymentEvent] = []
    reference, existing = command.reference, payment.disputes.get(command.reference)
    recorded_result = existing.lost if existing else None
    is_reopened = recorded_result is not None and command.lost is None
    if existing is None or is_reopened:
        events.append(Disputed(reference=reference, amount=command.amount, reason=command.reason, at=command.at))
    has_new_refund = command.refund and not (existing and existing.refund)
    if command.lost is not None and (command.lost != recorded_result or has_new_refund):
        events.append(DisputeDecided(reference=reference, lost=command.lost, at=command.at, refund=command.refund))
    return events


def _start_void(command: StartVoid, payment: Payment) -> Sequence[PaymentEvent]:
    if payment.remainder() <= 0 and not payment.unused:
        return []
    if payment.open:
        if payment.open.operation == "void":
            return []
        raise CommandRefused("another payment operation is pending for this order; try again later")
    ordinal = payment.voids + 1
    return [VoidStarted(key=f"{command.order_id}:void:{ordinal}", ordinal=ordinal, at=command.at)]


def _record_missing_response(command: RecordUnknown | RecordNotDone, payment: Payment) -> Sequence[PaymentEvent]:
    pending = payment.open
    if pending is None:
        return []
    if isinstance(command, RecordNotDone):
        return [OperationNotDone(key=pending.key, operation=pending.operation, at=command.at)]
    if pending.unknown:
        return []
    return [OutcomeUnknown(key=pending.key, operation=pending.operation, reason=command.reason, at=command.at)]


def _record_result(command: Result, payment: Payment) -> Sequence[PaymentEvent]:
    """Record the result of the pending operation. Any other result is a duplicate and is ignored."""
    operation = payment.open
    if operation is None:
        return []
    match operation.operation:
        case "authorize":
            return _record_authorization(command, operation)
        case "capture":
            return _record_capture(command, operation)
        case "void":
            return _record_void(command, operation, payment)
        case "refund":
            return refund.record(command, operation, payment)
        case _:
            assert_never(operation.operation)


def _record_authorization(command: Result, operation: OpenOperation) -> Sequence[PaymentEvent]:
    key = operation.key
    match command:
        case RecordAuthorized(amount=amount):
            if not (command.taken and operation.is_covered_by(amount)):  # the excess of a prepayment is refunded
                operation.insist_on(amount, "authorized")
            return [Authorized(key=key, **asdict(command))]
        case RecordDeclined(code=code, hard=hard, at=at):
            return [AuthorizationDeclined(key=key, code=code, kind="hard" if hard else "soft", at=at)]
        case _:
            return []


def _record_capture(command: Result, operation: OpenOperation) -> Sequence[PaymentEvent]:
    key, parcel = operation.key, operation.fulfillment_id
    match command:
        case RecordCaptured(fulfillment_id=parcel_id, reference=reference, amount=amount, at=at) if parcel_id == parcel:
            operation.insist_on(amount, "captured")
            return [
                Captured(key=key, fulfillment_id=share.fulfillment_id, reference=reference, amount=share.amount, at=at)
                for share in operation.shares(amount)
            ]
        case RecordCaptureRefused(fulfillment_id=parcel_id, code=code, at=at) if parcel_id == parcel:
            return [CaptureFailed(key=key, fulfillment_id=parcel_id, code=code, at=at)]
        case _:
            return []


def _record_void(command: Result, operation: OpenOperation, payment: Payment) -> Sequence[PaymentEvent]:
    match command:
        case RecordVoided(reference=reference, at=at):
            authorized = operation.amount or payment.authorized
            currency = authorized.currency if authorized else ""
            amount = Money(amount=payment.remainder(), currency=currency)
            return [Voided(key=operation.key, reference=reference, amount=amount, at=at)]
        case RecordVoidRefused(code=code, at=at):
            return [VoidFailed(key=operation.key, code=code, at=at)]
        case _:
            return []


DECIDER: Decider[PaymentCommand, Payment, PaymentEvent] = Decider(initial=Payment(), decide=decide, evolve=evolve)
