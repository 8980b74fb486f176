"""The state of a payment, folded from its events."""

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from typing import Literal, assert_never

from msgspec import Struct, field
from msgspec.structs import replace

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
    """What was started and has no result yet. `unknown` is set when the gateway may have acted without saying so."""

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
        """What of a captured amount belongs to each parcel."""
        others = sum([share.amount.amount for share in self.along])
        yield ParcelShare(
            fulfillment_id=self.fulfillment_id or "", amount=replace(amount, amount=amount.amount - others)
        )
        yield from self.along

    def insist_on(self, amount: Money, done: str) -> None:
        """A gateway that does something else than it was asked for is not believed. Raises `Incident`."""
        if amount == self.amount:
            return
        asked = f"{self.amount.amount} {self.amount.currency}" if self.amount else "nothing"
        raise Incident(
            f"the gateway says that it {done} another amount than was asked: "
            f"{amount.amount} {amount.currency} instead of {asked} (minor units, key {self.key})"
        )


class Receipt(Struct, frozen=True, kw_only=True, gc=False):
    """What the gateway calls a capture, and the authorization that it was made from."""

    capture: str
    authorization: str


class Share(Struct, frozen=True, kw_only=True, gc=False):
    """A part of a refund, and how far it is. `reference` is the gateway's, `code` says why it was refused or bounced.

    `ordinal` is that of its run. Who finds out that the gateway never heard of it gets another one.
    """

    amount: Money
    ordinal: int
    state: Literal["owed", "refunded", "refused", "bounced", "elsewhere", "withdrawn"] = "owed"
    tries: int = 0
    reference: str = ""
    code: str = ""

    def is_owed(self) -> bool:
        """The customer still waits for it."""
        return self.state in {"owed", "refused", "bounced"}


class Refund(Struct, frozen=True, kw_only=True):
    """A promise to give money back; its `shares` by the parcel that was paid. `units`, `shipping`: see `RefundPromised`."""

    shares: Mapping[str, Share]
    units: tuple[Units, ...] = ()
    shipping: int = 0

    def is_done(self) -> bool:
        """The customer has all of it that was not withdrawn."""
        states = {share.state for share in self.shares.values()}
        return states <= {"refunded", "elsewhere", "withdrawn"} and states != {"withdrawn"}

    def kept(self) -> bool:
        """Something of it was not withdrawn."""
        return any(share.state != "withdrawn" for share in self.shares.values())

    def amount(self) -> int:
        """Minor units that were not withdrawn."""
        return sum([share.amount.amount for share in self.shares.values() if share.state != "withdrawn"])


class Dispute(Struct, frozen=True, kw_only=True, gc=False):
    """Money that the customer's bank wants back. `lost` None: not decided yet."""

    amount: Money
    lost: bool | None = None


class Payment(Struct, frozen=True, kw_only=True):
    """What the next decision needs. `authorized` and `voided` add up over all authorizations; `reference` is the last one's.

    `one_capture`: its first capture is its last. `one_use`: there can be no other one. `taken`: it was captured at once. `lapsed`: the last one will not live until the capture;
    it is voided, and then another one is needed. `drawn_on`: something was captured from it. `settled`: what the gateway does not collect,
    by parcel, like the `receipts` of what it did. `refunds` by their numbers, `disputes` by the gateway's names for them.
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
        """Minor units captured so far."""
        return sum(money.amount for money in self.captured.values())

    def remainder(self) -> int:
        """Minor units that are authorized and neither captured nor voided."""
        if self.authorized is None:
            return 0
        return self.authorized.amount - self.captured_total() - (self.voided.amount if self.voided else 0)

    def is_paid(self, fulfillment_id: str) -> bool:
        """There is nothing more to collect for this parcel."""
        return fulfillment_id in self.captured or fulfillment_id in self.settled

    def refundable(self, fulfillment_id: str) -> int:
        """Minor units that were captured for this parcel and are not promised back to the customer yet."""
        if fulfillment_id not in self.captured:
            return 0
        shares = [refund.shares.get(fulfillment_id) for refund in self.refunds.values()]
        promised = sum([share.amount.amount for share in shares if share and share.state != "withdrawn"])
        return self.captured[fulfillment_id].amount - promised

    def taken_back(self) -> int:
        """Minor units that banks have given to the customer."""
        return sum([dispute.amount.amount for dispute in self.disputes.values() if dispute.lost])

    def most_refundable(self) -> int:
        """Minor units that the customer has paid and does not have back, and that are not promised to him."""
        return max(0, sum(map(self.refundable, self.captured)) - self.taken_back())

    def share_of(self, ordinal: int) -> tuple[int, str, Share]:
        """The share of a refund that the run with this ordinal pays: the refund's number, the parcel, and the share."""
        for number, refund in self.refunds.items():
            for parcel, share in refund.shares.items():
                if share.ordinal == ordinal:
                    return number, parcel, share
        raise KeyError(ordinal)

    def last_call(self, margin: timedelta) -> datetime | None:
        """Until then it can pay for a parcel that leaves. A short life has a short margin."""
        if self.remainder() <= 0 or self.expires_at is None or self.authorized_at is None:
            return None
        return self.expires_at - min(margin, (self.expires_at - self.authorized_at) / 10)

    def can_collect_nothing(self) -> bool:
        """The authorization was given up, and the customer's means of payment gave no other one yet."""
        return self.lapsed and self.remainder() == 0 and self.open is None

    def holds_money(self) -> bool:
        """There is an authorization that parcels can be captured from."""
        return self.remainder() > 0 and not self.void_failed and not self.lapsed


def evolve(payment: Payment, event: PaymentEvent) -> Payment:  # noqa: C901, PLR0911, PLR0912, PLR0915 - one flat case an event
    """The payment after one event."""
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
            return _authorized(payment, event)
        case AuthorizationExpiring():
            return replace(payment, lapsed=True)
        case AuthorizationDeclined(code=code, kind=kind):
            codes = {**payment.decline_codes, payment.authorizations: code}
            return replace(payment, open=None, declined=kind, decline_codes=codes)
        case CaptureStarted():
            return _capturing(payment, event)
        case Captured():
            return _captured(payment, event)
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
            return _promised(payment, event)
        case RefundStarted():
            return _refunding(payment, event)
        case Refunded(reference=reference):
            return _share(replace(payment, open=None), event, state="refunded", reference=reference, code="")
        case RefundRefused(code=code):
            return _share(replace(payment, open=None), event, state="refused", code=code)
        case RefundBounced(code=code):
            return _share(payment, event, state="bounced", code=code)
        case RefundSettled(how=how):
            return _share(payment, event, state=how)
        case Disputed(reference=reference, amount=amount):
            return replace(payment, disputes={**payment.disputes, reference: Dispute(amount=amount)})
        case DisputeDecided(reference=reference, lost=lost):
            decided = replace(payment.disputes[reference], lost=lost)
            return replace(payment, disputes={**payment.disputes, reference: decided})
        case OperationNotDone():
            return _not_done(payment)
        case OutcomeUnknown():
            return replace(payment, open=replace(payment.open, unknown=True) if payment.open else None)
        case _:
            assert_never(event)


def _captured(payment: Payment, event: Captured) -> Payment:
    receipt = Receipt(capture=event.reference, authorization=payment.reference or "")
    return replace(
        payment,
        open=None,
        captured={**payment.captured, event.fulfillment_id: event.amount},
        receipts={**payment.receipts, event.fulfillment_id: receipt},
        drawn_on=payment.drawn_on or event.amount.amount > 0,
    )


def _promised(payment: Payment, event: RefundPromised) -> Payment:
    first = payment.refund_runs + 1
    shares = {
        share.fulfillment_id: Share(amount=share.amount, ordinal=ordinal)
        for ordinal, share in enumerate(event.shares, start=first)
    }
    refund = Refund(shares=shares, units=event.units, shipping=event.shipping)
    refunds = {**payment.refunds, event.number: refund}
    return replace(payment, refunds=refunds, refund_runs=payment.refund_runs + len(shares))


def _refunding(payment: Payment, event: RefundStarted) -> Payment:
    share = payment.refunds[event.number].shares[event.fulfillment_id]
    operation = OpenOperation(
        operation="refund",
        key=event.key,
        ordinal=share.ordinal,
        amount=event.amount,
        fulfillment_id=event.fulfillment_id,
        started_at=event.at,
    )
    return _share(replace(payment, open=operation), event, tries=share.tries + 1)


def _share(
    payment: Payment, event: RefundStarted | Refunded | RefundRefused | RefundBounced | RefundSettled, **changes: object
) -> Payment:
    return _with_share(payment, event.number, event.fulfillment_id, **changes)


def _with_share(payment: Payment, number: int, parcel: str, **changes: object) -> Payment:
    refund = payment.refunds[number]
    share = replace(refund.shares[parcel], **changes)
    refund = replace(refund, shares={**refund.shares, parcel: share})
    return replace(payment, refunds={**payment.refunds, number: refund})


def _not_done(payment: Payment) -> Payment:
    """It may begin again: a refund as another run, because a person has concluded this one."""
    closed = replace(payment, open=None)
    if payment.open is None or payment.open.operation != "refund":
        return closed
    number, parcel, _ = payment.share_of(payment.open.ordinal)
    ordinal = payment.refund_runs + 1
    return _with_share(replace(closed, refund_runs=ordinal), number, parcel, ordinal=ordinal, tries=0)


def _capturing(payment: Payment, event: CaptureStarted) -> Payment:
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
    asked = {event.fulfillment_id, *(share.fulfillment_id for share in event.along)}
    failed = {parcel: code for parcel, code in payment.capture_failed.items() if parcel not in asked}
    captures = {**payment.captures, event.fulfillment_id: event.ordinal}
    return replace(payment, open=operation, captures=captures, capture_failed=failed)


def _authorized(payment: Payment, event: Authorized) -> Payment:
    """A new authorization. What an earlier one still held, because its void was refused, has lapsed."""
    rest = Money(amount=payment.remainder(), currency=event.amount.currency)
    return replace(
        payment,
        open=None,
        authorized=_sum(payment.authorized, event.amount),
        voided=_sum(payment.voided, rest) if rest.amount else payment.voided,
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


def _sum(before: Money | None, more: Money) -> Money:
    return more if before is None else before + more
