"""The state of an order's payment, rebuilt from its events."""

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from typing import Literal, assert_never

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.amounts import format_money
from orderwright.domain.errors import Incident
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
    Operation,
    OperationNotDone,
    OutcomeUnknown,
    ParcelSettled,
    ParcelShare,
    PaymentEvent,
    RefundBounced,
    Refunded,
    RefundPromised,
    RefundRefused,
    RefundSettled,
    RefundStarted,
    Voided,
    VoidFailed,
    VoidStarted,
)
from orderwright.domain.values import Money, Units


class OpenOperation(Struct, frozen=True, kw_only=True):
    """A gateway operation with no result yet. `unknown` means that it may have been processed without confirmation."""

    operation: Operation
    key: str
    ordinal: int
    started_at: datetime
    amount: Money | None = None
    fulfillment_id: str | None = None
    token: str = ""
    last: bool = False
    along: tuple[ParcelShare, ...] = ()
    unknown: bool = False

    def shares(self, amount: Money) -> Iterator[ParcelShare]:
        """Split a captured amount by parcel."""
        others = sum([share.amount.amount for share in self.along])
        yield ParcelShare(
            fulfillment_id=self.fulfillment_id or "", amount=replace(amount, amount=amount.amount - others)
        )
        yield from self.along

    def insist_on(self, amount: Money, done: str) -> None:
        """Raise `Incident` if the gateway's `amount` differs from the requested one. `done` is the message's verb."""
        if amount == self.amount:
            return
        requested = format_money(self.amount) if self.amount else "nothing"
        raise Incident(
            f"the gateway {done} a different amount than requested: "
            f"{format_money(amount)} instead of {requested} (key {self.key})"
        )


class Receipt(Struct, frozen=True, kw_only=True, gc=False):
    """The gateway's references for a capture and its authorization."""

    capture: str
    authorization: str


class Share(Struct, frozen=True, kw_only=True, gc=False):
    """The part of a refund that is paid against one parcel's capture.

    `reference` is the gateway's refund ID and `code` is its error code after a failure. `ordinal` identifies the run
    that pays the share; it changes when an operator confirms that the gateway never received the request.
    """

    amount: Money
    ordinal: int
    state: Literal["owed", "refunded", "refused", "bounced", "elsewhere", "withdrawn"] = "owed"
    tries: int = 0
    reference: str = ""
    code: str = ""

    def is_owed(self) -> bool:
        """Return whether the customer is still owed this share."""
        return self.state in {"owed", "refused", "bounced"}


class Refund(Struct, frozen=True, kw_only=True):
    """An approved refund, with `shares` by fulfillment ID. For `units` and `shipping`, see `RefundPromised`."""

    shares: Mapping[str, Share]
    units: tuple[Units, ...] = ()
    shipping: int = 0

    def is_done(self) -> bool:
        """Return whether at least one share was paid and none is still owed."""
        states = {share.state for share in self.shares.values()}
        return states <= {"refunded", "elsewhere", "withdrawn"} and states != {"withdrawn"}

    def kept(self) -> bool:
        """Return whether at least one share was not withdrawn."""
        return any(share.state != "withdrawn" for share in self.shares.values())

    def amount(self) -> int:
        """Return the amount in minor units, excluding withdrawn shares."""
        return sum([share.amount.amount for share in self.shares.values() if share.state != "withdrawn"])


class Dispute(Struct, frozen=True, kw_only=True, gc=False):
    """A chargeback. `lost` is None while it is undecided."""

    amount: Money
    lost: bool | None = None


class Payment(Struct, frozen=True, kw_only=True):
    """The current state of an order's payment.

    `authorized` and `voided` are totals over all authorizations. These fields describe the latest authorization:

    - `reference`: its ID at the gateway.
    - `one_capture`: it allows only one capture.
    - `one_use`: the payment method cannot be authorized again.
    - `taken`: the capture reference, if the checkout captured it immediately.
    - `lapsed`: it will not last until the next capture and must be voided and replaced.
    - `drawn_on`: some of it has been captured.

    `receipts` and `settled` (amounts that the gateway will not collect) are keyed by fulfillment ID, `refunds` by
    refund number, and `disputes` by gateway reference.
    """

    open: OpenOperation | None = None
    authorizations: int = 0
    authorized: Money | None = None
    reference: str | None = None
    authorized_at: datetime | None = None
    expires_at: datetime | None = None
    lapsed: bool = False
    drawn_on: bool = False
    one_capture: bool = False
    one_use: bool = False
    taken: str = ""
    declined: Literal["hard", "soft"] | None = None
    decline_codes: Mapping[int, str] = field(default_factory=dict)
    captured: Mapping[str, Money] = field(default_factory=dict)
    captures: Mapping[str, int] = field(default_factory=dict)
    capture_failed: Mapping[str, str] = field(default_factory=dict)
    receipts: Mapping[str, Receipt] = field(default_factory=dict)
    settled: Mapping[str, Money] = field(default_factory=dict)
    refunds: Mapping[int, Refund] = field(default_factory=dict)
    refund_runs: int = 0
    disputes: Mapping[str, Dispute] = field(default_factory=dict)
    voids: int = 0
    voided: Money | None = None
    void_failed: str | None = None

    def captured_total(self) -> int:
        """Return the captured amount in minor units."""
        return sum(capture.amount for capture in self.captured.values())

    def remainder(self) -> int:
        """Return the amount, in minor units, that is authorized and neither captured nor voided."""
        if self.authorized is None:
            return 0
        return self.authorized.amount - self.captured_total() - (self.voided.amount if self.voided else 0)

    def is_paid(self, fulfillment_id: str) -> bool:
        """Return whether the parcel's payment was captured or settled manually."""
        return fulfillment_id in self.captured or fulfillment_id in self.settled

    def refundable(self, fulfillment_id: str) -> int:
        """Return the parcel's captured amount less approved refunds, in minor units."""
        if fulfillment_id not in self.captured:
            return 0
        shares = [refund.shares.get(fulfillment_id) for refund in self.refunds.values()]
        approved = sum([share.amount.amount for share in shares if share and share.state != "withdrawn"])
        return self.captured[fulfillment_id].amount - approved

    def taken_back(self) -> int:
        """Return the total of lost disputes in minor units."""
        return sum([dispute.amount.amount for dispute in self.disputes.values() if dispute.lost])

    def most_refundable(self) -> int:
        """Return the captured amount less approved refunds and lost disputes, in minor units."""
        return max(0, sum(map(self.refundable, self.captured)) - self.taken_back())

    def share_of(self, ordinal: int) -> tuple[int, str, Share]:
        """Return the refund number, fulfillment ID and share for a run ordinal. Raises `KeyError` if there is none."""
        for number, refund in self.refunds.items():
            for parcel, share in refund.shares.items():
                if share.ordinal == ordinal:
                    return number, parcel, share
        raise KeyError(ordinal)

    def last_call(self, margin: timedelta) -> datetime | None:
        """Return the latest time to ship under this authorization, or None if nothing remains authorized.

        That is `margin` before it expires. The margin is capped at a tenth of the authorization's lifetime.
        """
        if self.remainder() <= 0 or self.expires_at is None or self.authorized_at is None:
            return None
        return self.expires_at - min(margin, (self.expires_at - self.authorized_at) / 10)

    def can_collect_nothing(self) -> bool:
        """Return whether the authorization has lapsed and been released, with no replacement yet."""
        return self.lapsed and self.remainder() == 0 and self.open is None

    def holds_money(self) -> bool:
        """Return whether there is a usable authorization to capture from."""
        return self.remainder() > 0 and not self.void_failed and not self.lapsed


def evolve(payment: Payment, event: PaymentEvent) -> Payment:  # noqa: C901, PLR0911, PLR0912, PLR0915 - one case per event
    """Return the state after applying `event`."""
    match event:
        case AuthorizationStarted(ordinal=ordinal):
            operation = OpenOperation(
                operation="authorize",
                key=event.key,
                ordinal=ordinal,
                amount=event.amount,
                token=event.token,
                started_at=event.at,
            )
            return replace(payment, open=operation, authorizations=ordinal, declined=None)
        case Authorized():
            return _apply_authorized(payment, event)
        case AuthorizationExpiring():
            return replace(payment, lapsed=True)
        case AuthorizationDeclined(code=code, kind=kind):
            codes = {**payment.decline_codes, payment.authorizations: code}
            return replace(payment, open=None, declined=kind, decline_codes=codes)
        case CaptureStarted():
            return _apply_capture_started(payment, event)
        case Captured():
            return _apply_captured(payment, event)
        case ParcelSettled():
            failed = {parcel: code for parcel, code in payment.capture_failed.items() if parcel != event.fulfillment_id}
            settled = {**payment.settled, event.fulfillment_id: event.amount}
            return replace(payment, settled=settled, capture_failed=failed)
        case CaptureFailed():
            failed = {**payment.capture_failed, event.fulfillment_id: event.code}
            return replace(payment, open=None, capture_failed=failed)
        case VoidStarted(key=key, ordinal=ordinal, at=at):
            operation = OpenOperation(operation="void", key=key, ordinal=ordinal, started_at=at)
            return replace(payment, open=operation, voids=ordinal)
        case Voided():
            return replace(payment, open=None, voided=_sum(payment.voided, event.amount))
        case VoidFailed():
            return replace(payment, open=None, void_failed=event.code)
        case RefundPromised():
            return _apply_refund_promised(payment, event)
        case RefundStarted():
            return _apply_refund_started(payment, event)
        case Refunded(reference=reference):
            return _update_share(replace(payment, open=None), event, state="refunded", reference=reference, code="")
        case RefundRefused(code=code):
            return _update_share(replace(payment, open=None), event, state="refused", code=code)
        case RefundBounced(code=code):
            return _update_share(payment, event, state="bounced", code=code)
        case RefundSettled(how=how):
            return _update_share(payment, event, state=how)
        case Disputed(reference=reference, amount=amount):
            return replace(payment, disputes={**payment.disputes, reference: Dispute(amount=amount)})
        case DisputeDecided(reference=reference, lost=lost):
            decided = replace(payment.disputes[reference], lost=lost)
            return replace(payment, disputes={**payment.disputes, reference: decided})
        case OperationNotDone():
            return _apply_not_done(payment)
        case OutcomeUnknown():
            return replace(payment, open=replace(payment.open, unknown=True) if payment.open else None)
        case _:
            assert_never(event)


def _apply_captured(payment: Payment, event: Captured) -> Payment:
    receipt = Receipt(capture=event.reference, authorization=payment.reference or "")
    return replace(
        payment,
        open=None,
        captured={**payment.captured, event.fulfillment_id: event.amount},
        receipts={**payment.receipts, event.fulfillment_id: receipt},
        drawn_on=payment.drawn_on or event.amount.amount > 0,
    )


def _apply_refund_promised(payment: Payment, event: RefundPromised) -> Payment:
    first = payment.refund_runs + 1
    shares = {
        share.fulfillment_id: Share(amount=share.amount, ordinal=ordinal)
        for ordinal, share in enumerate(event.shares, start=first)
    }
    refund = Refund(shares=shares, units=event.units, shipping=event.shipping)
    refunds = {**payment.refunds, event.number: refund}
    return replace(payment, refunds=refunds, refund_runs=payment.refund_runs + len(shares))


def _apply_refund_started(payment: Payment, event: RefundStarted) -> Payment:
    share = payment.refunds[event.number].shares[event.fulfillment_id]
    operation = OpenOperation(
        operation="refund",
        key=event.key,
        ordinal=share.ordinal,
        amount=event.amount,
        fulfillment_id=event.fulfillment_id,
        started_at=event.at,
    )
    return _update_share(replace(payment, open=operation), event, tries=share.tries + 1)


def _update_share(
    payment: Payment, event: RefundStarted | Refunded | RefundRefused | RefundBounced | RefundSettled, **changes: object
) -> Payment:
    return _with_share(payment, event.number, event.fulfillment_id, **changes)


def _with_share(payment: Payment, number: int, parcel: str, **changes: object) -> Payment:
    refund = payment.refunds[number]
    share = replace(refund.shares[parcel], **changes)
    refund = replace(refund, shares={**refund.shares, parcel: share})
    return replace(payment, refunds={**payment.refunds, number: refund})


def _apply_not_done(payment: Payment) -> Payment:
    """Clear the pending operation. A refund gets a new run ordinal because an operator resolved the current run."""
    closed = replace(payment, open=None)
    if payment.open is None or payment.open.operation != "refund":
        return closed
    number, parcel, _ = payment.share_of(payment.open.ordinal)
    ordinal = payment.refund_runs + 1
    return _with_share(replace(closed, refund_runs=ordinal), number, parcel, ordinal=ordinal, tries=0)


def _apply_capture_started(payment: Payment, event: CaptureStarted) -> Payment:
    operation = OpenOperation(
        operation="capture",
        key=event.key,
        ordinal=event.ordinal,
        amount=event.amount,
        fulfillment_id=event.fulfillment_id,
        started_at=event.at,
        last=event.last,
        along=event.along,
    )
    requested = {event.fulfillment_id, *(share.fulfillment_id for share in event.along)}
    failed = {parcel: code for parcel, code in payment.capture_failed.items() if parcel not in requested}
    captures = {**payment.captures, event.fulfillment_id: event.ordinal}
    return replace(payment, open=operation, captures=captures, capture_failed=failed)


def _apply_authorized(payment: Payment, event: Authorized) -> Payment:
    """Apply a new authorization. Any remainder of an earlier one, left by a rejected void, counts as voided."""
    remainder = Money(amount=payment.remainder(), currency=event.amount.currency)
    return replace(
        payment,
        open=None,
        authorized=_sum(payment.authorized, event.amount),
        voided=_sum(payment.voided, remainder) if remainder.amount else payment.voided,
        lapsed=False,
        drawn_on=False,
        one_capture=event.one_capture,
        one_use=event.one_use,
        taken=event.taken,
        reference=event.reference,
        authorized_at=event.at,
        expires_at=event.expires_at,
        void_failed=None,
    )


def _sum(total: Money | None, amount: Money) -> Money:
    return amount if total is None else total + amount
