"""Events of the payment aggregate. They are stored, so read the rules in `Event` before you change one."""

from datetime import datetime
from enum import StrEnum
from typing import ClassVar, Literal, NamedTuple

from msgspec import Struct

from orderwright.domain.event import TimelineEvent
from orderwright.domain.event_summary_formatting import format_parcel, format_units
from orderwright.domain.personal import Note
from orderwright.domain.redaction import redact_repr
from orderwright.domain.text import Text
from orderwright.domain.values import Money, Units

Operation = Literal["authorize", "capture", "void", "refund"]
Settlement = Literal["elsewhere", "written_off"]
RefundEnd = Literal["elsewhere", "withdrawn"]
NO_KEY = "none"
"""The `request_digest` of a refund that was requested without an idempotency key."""


class RefundReason(StrEnum):
    """The reason for a refund."""

    GOODWILL = "goodwill"
    RETURNED = "returned"
    DAMAGED = "damaged"
    LOST = "lost"
    NOT_SENT = "not_sent"
    OTHER = "other"


class LedgerEffect(NamedTuple):
    """How an event changes the status of a payment gateway operation. Reconciliation uses this information.

    `operation` is None for an event that can end any operation. A "done" event has `reference` and `amount`.
    """

    state: Literal["open", "done", "refused", "bounced", "concluded as not done"]
    operation: Operation | None = None


class BasePaymentEvent(TimelineEvent, frozen=True):
    """Base class of payment events."""

    LEDGER: ClassVar[LedgerEffect | None]
    """None if the event neither starts nor ends a gateway operation. Every event must set this explicitly."""


@redact_repr("token")
class AuthorizationStarted(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """An authorization is about to be requested. An empty `token` means the order's original payment method."""

    SCHEMA = 2
    LEDGER = LedgerEffect("open", "authorize")

    key: str
    ordinal: int
    amount: Money
    at: datetime
    token: str = ""

    def _summary(self) -> str:
        return Text("authorization of ", self.amount, f" requested, key {self.key}")


class Authorized(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The gateway authorized the payment.

    `one_capture` is true if only one capture is possible, after which the gateway releases the rest of the amount.
    `one_use` is true if the payment method cannot be charged again. If the shop's checkout already captured the full
    amount, `taken` is the gateway's ID of that capture.
    """

    SCHEMA = 2
    LEDGER = LedgerEffect("done", "authorize")

    key: str
    reference: str
    amount: Money
    expires_at: datetime
    at: datetime
    one_capture: bool = False
    one_use: bool = False
    taken: str = ""

    def _summary(self) -> str:
        if self.taken:
            return Text(self.amount, " paid at checkout")
        if not self.amount.amount:
            return "nothing to authorize"
        return Text(self.amount, " authorized until ", self.expires_at)


class AuthorizationExpiring(BasePaymentEvent, frozen=True, kw_only=True):
    """The authorization can no longer be used. It is voided and replaced before another parcel is handed over."""

    LEDGER = None

    at: datetime

    def _summary(self) -> str:
        return "the authorization can no longer be used; a new one is needed"


class AuthorizationExpiryEstimated(BasePaymentEvent, frozen=True, kw_only=True):
    """The provider reports no expiry for the authorization. This estimate replaces the recorded time.

    Parcels ship under such an authorization until the provider reports that it has ended.
    """

    LEDGER = None

    expires_at: datetime
    at: datetime

    def _summary(self) -> str:
        return Text("the authorization is expected to last until ", self.expires_at)


class AuthorizationExpiryWarned(BasePaymentEvent, frozen=True, kw_only=True):
    """An authorization that cannot be renewed expires soon, and some goods have not shipped. It is still usable."""

    LEDGER = None

    expires_at: datetime
    at: datetime

    def _summary(self) -> str:
        return Text("the authorization cannot be renewed after ", self.expires_at)


class AuthorizationDeclined(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway declined the authorization. A soft decline can be retried with the same payment method."""

    LEDGER = LedgerEffect("refused", "authorize")

    key: str
    code: str
    kind: Literal["hard", "soft"]
    at: datetime

    def _summary(self) -> str:
        return f"declined ({self.code}, {self.kind})"


class ParcelShare(Struct, frozen=True, kw_only=True, gc=False):
    """The part of an amount that belongs to one parcel."""

    fulfillment_id: str
    amount: Money


class CaptureStarted(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """A capture is about to be requested for a shipped parcel.

    `last` is true for the final capture from this authorization. If this capture also pays for other parcels, `along`
    lists each of those parcels and its share of `amount`.
    """

    SCHEMA = 2
    LEDGER = LedgerEffect("open", "capture")

    key: str
    ordinal: int
    fulfillment_id: str
    amount: Money
    at: datetime
    last: bool = False
    along: tuple[ParcelShare, ...] = ()

    def _summary(self) -> str:
        return Text("capture of ", self.amount, f" requested for {format_parcel(self.fulfillment_id)}, key {self.key}")


class Captured(BasePaymentEvent, frozen=True, kw_only=True):
    """Payment for one parcel was captured. Parcels captured together share a key and a reference."""

    LEDGER = LedgerEffect("done", "capture")

    key: str
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, f" captured for {format_parcel(self.fulfillment_id)}")


class CaptureFailed(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway rejected the capture for a shipped parcel with the error `code`."""

    LEDGER = LedgerEffect("refused", "capture")

    key: str
    fulfillment_id: str
    code: str
    at: datetime

    def _summary(self) -> str:
        return f"capture for {format_parcel(self.fulfillment_id)} rejected ({self.code})"


class ParcelSettled(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """An operator resolved the missing payment for a shipped parcel.

    `how` is `elsewhere` if the customer paid outside the payment gateway, or `written_off` if the shop will not
    collect the money. `repaid` is the part of `amount`, in minor units, that the customer had paid in advance and got
    back after cancelling these goods.
    """

    SCHEMA = 2
    LEDGER = None

    fulfillment_id: str
    amount: Money
    how: Settlement
    by: str
    note: Note
    at: datetime
    repaid: int = 0

    def _summary(self) -> str:
        how = "written off" if self.how == "written_off" else "paid outside the gateway"
        return Text(self.amount, f" for {format_parcel(self.fulfillment_id)} {how}")


class VoidStarted(BasePaymentEvent, frozen=True, kw_only=True):
    """A void of the authorization's uncaptured remainder is about to be requested."""

    LEDGER = LedgerEffect("open", "void")

    key: str
    ordinal: int
    at: datetime

    def _summary(self) -> str:
        return f"void of the remaining authorization requested, key {self.key}"


class Voided(BasePaymentEvent, frozen=True, kw_only=True):
    """The uncaptured remainder of the authorization was released.

    If `amount` is 0, the void cancelled a checkout payment that the order never used.
    """

    LEDGER = LedgerEffect("done", "void")

    key: str
    reference: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, " voided") if self.amount.amount else "unused checkout payment cancelled"


class VoidFailed(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway rejected the void with the error `code`. The authorization is left to expire."""

    LEDGER = LedgerEffect("refused", "void")

    key: str
    code: str
    at: datetime

    def _summary(self) -> str:
        return f"void rejected ({self.code})"


class RefundPromised(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """A refund was approved but not yet sent to the gateway. No other refund can use the same money.

    Captured amounts are recorded per parcel, so `shares` lists the amount to refund for each parcel. `units` and
    `shipping` (in minor units) optionally record what the refund covers. The gateway keeps `request_digest`, which
    identifies the caller's request after a restore. The part of a prepayment that no parcel has used has parcel number 0.

    `excess` is the part, in minor units, that returns money which paid for no goods; the rest lowers the price. Older
    events lack it. `may_repeat` is the part that an earlier refund may have paid. Such a refund waits for an operator.
    """

    SCHEMA = 3
    LEDGER = None

    number: int
    shares: tuple[ParcelShare, ...]
    reason: RefundReason
    by: str
    note: Note
    at: datetime
    units: tuple[Units, ...] = ()
    shipping: int = 0
    request_digest: str = ""
    excess: int | None = None
    may_repeat: int = 0

    def total(self) -> Money:
        """Return the sum of the shares."""
        return sum([share.amount for share in self.shares[1:]], self.shares[0].amount)

    def _summary(self) -> str:
        goods = Text(" for ", format_units(self.units)) if self.units else ""
        return Text(self.total(), goods, f" to be refunded, reason {self.reason}")


class RefundStarted(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway is about to be asked to pay one parcel's part of a refund. `number` identifies the refund."""

    LEDGER = LedgerEffect("open", "refund")

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text("refund of ", self.amount, f" requested, key {self.key}")


class RefundPending(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway accepted one parcel's part of a refund and will pay it later. Other payment operations continue."""

    LEDGER = None

    key: str
    number: int
    fulfillment_id: str
    reference: str
    at: datetime

    def _summary(self) -> str:
        return f"refund pending at the provider ({self.reference})"


class Refunded(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway paid one parcel's part of a refund."""

    LEDGER = LedgerEffect("done", "refund")

    key: str
    number: int
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, f" refunded ({self.reference})")


class RefundRefused(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway rejected a refund with the error `code`. The customer is still owed the money."""

    LEDGER = LedgerEffect("refused", "refund")

    key: str
    number: int
    fulfillment_id: str
    code: str
    at: datetime

    def _summary(self) -> str:
        return f"refund rejected ({self.code})"


class RefundBounced(BasePaymentEvent, frozen=True, kw_only=True):
    """A refund failed after it was reported as successful.

    This can happen days later, for example if the customer's account is closed.
    """

    LEDGER = LedgerEffect("bounced", "refund")

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    code: str
    at: datetime

    def _summary(self) -> str:
        return Text("refund of ", self.amount, f" failed after it was issued ({self.code})")


class RefundSettled(BasePaymentEvent, frozen=True, kw_only=True):
    """An operator withdrew one parcel's part of a refund, or recorded that it was paid outside the gateway."""

    LEDGER = None

    number: int
    fulfillment_id: str
    amount: Money
    how: RefundEnd
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        outcome = "paid outside the gateway" if self.how == "elsewhere" else "withdrawn"
        return Text("refund of ", self.amount, f" {outcome}")


class Disputed(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The customer disputed the payment with their bank (a chargeback).

    `reference` is the gateway's dispute ID and `reason` is the bank's reason code. The event is repeated if an appeal
    reopens a decided dispute. `payment` is the provider's ID of the disputed payment; older events lack it.
    """

    SCHEMA = 2
    LEDGER = None

    reference: str
    amount: Money
    reason: str
    at: datetime
    payment: str = ""

    def _summary(self) -> str:
        return Text(self.amount, f" disputed ({self.reason}), {self.reference}")


class DisputeDecided(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The bank decided a dispute. If `lost` is true, the customer keeps the money. An appeal can reverse this.

    If the provider paid the dispute with a refund, `refund` is the `reference` of that `RefundedExternally` event, and
    the dispute takes no further money unless that refund fails. The event is repeated if the refund appears later.
    """

    SCHEMA = 2
    LEDGER = None

    reference: str
    lost: bool
    at: datetime
    refund: str = ""

    def _summary(self) -> str:
        paid = f", paid by the refund {self.refund}" if self.refund else ""
        return f"dispute {'lost' if self.lost else 'won'}: {self.reference}{paid}"


class FraudAlertOpened(BasePaymentEvent, frozen=True, kw_only=True):
    """The provider placed a payment in manual fraud review, or passed on the card issuer's early fraud warning.

    `payment` is the provider's payment ID, `reference` its ID of the review or warning, and `reason` its reason code.
    """

    LEDGER = None

    payment: str
    reference: str
    kind: Literal["review", "warning"]
    reason: str
    at: datetime

    def _summary(self) -> str:
        return f"fraud {self.kind} at the provider ({self.reason}), {self.reference}"


class FraudAlertClosed(BasePaymentEvent, frozen=True, kw_only=True):
    """A fraud review or warning ended. Only the `outcome` `approved` clears the payment."""

    LEDGER = None

    reference: str
    outcome: str
    at: datetime

    def _summary(self) -> str:
        return f"fraud alert closed ({self.outcome}): {self.reference}"


class OutcomeUnknown(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway may have processed a request but did not confirm it. The worker checks its status before a retry."""

    LEDGER = None

    key: str
    operation: Operation
    reason: str
    at: datetime

    def _summary(self) -> str:
        return f"outcome of {self.operation} unknown, key {self.key}"


class OperationNotDone(BasePaymentEvent, frozen=True, kw_only=True):
    """An operator confirmed that the pending operation had no effect. A retry uses a new idempotency key."""

    LEDGER = LedgerEffect("concluded as not done")

    key: str
    operation: Operation
    at: datetime

    def _summary(self) -> str:
        return f"an operator confirmed that the {self.operation} call had no effect, key {self.key}"


class PaymentSyncRequested(BasePaymentEvent, frozen=True, kw_only=True):
    """A worker must fetch the payment's status from the payment provider. Payments and shipments wait until then."""

    LEDGER = None

    reason: str
    at: datetime

    def _summary(self) -> str:
        return f"payment sync requested ({self.reason})"


@redact_repr("token")
class UnusedPayment(Struct, frozen=True, kw_only=True, gc=False):
    """A payment from the shop's checkout that the order does not use.

    `amount` is the authorized amount, which is 0 until the customer completes the payment.
    """

    token: str
    amount: Money


class PaymentSynced(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """A worker compared the recorded payment with the payment provider's data.

    `unused` lists the checkout payments that the order does not use. They are voided when the order ends.
    `unverified` is true if a cancelled order may have a checkout payment that a custom integration could not read.
    """

    SCHEMA = 2
    LEDGER = None

    at: datetime
    unused: tuple[UnusedPayment, ...] = ()
    unverified: bool = False

    def _summary(self) -> str:
        return "payment compared with the provider"


class CapturedExternally(BasePaymentEvent, frozen=True, kw_only=True):
    """Money was captured at the payment provider without a request from Orderwright.

    Orderwright applies this money to the order's next parcels instead of charging for them again.

    `payment` is the provider's payment ID. `from_authorization` is the part of `amount`, in minor units, that came from
    the order's current authorization. If this money is refunded later, the refund events have `capture_id` as their
    `fulfillment_id`.
    """

    LEDGER = None

    capture_id: str
    payment: str
    amount: Money
    from_authorization: int
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, " captured at the provider")


class VoidedExternally(BasePaymentEvent, frozen=True, kw_only=True):
    """The remainder of the current authorization expired or was released directly at the payment provider."""

    LEDGER = None

    payment: str
    amount: Money
    expired: bool
    at: datetime

    def _summary(self) -> str:
        how = "expired" if self.expired else "released"
        return Text("authorization of ", self.amount, f" {how} at the provider")


class RefundedExternally(BasePaymentEvent, frozen=True, kw_only=True):
    """The payment provider issued a refund that Orderwright did not request.

    `payment` is the provider's payment ID, and `reference` is its refund ID.
    """

    LEDGER = None

    payment: str
    reference: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, f" refunded at the provider ({self.reference})")


class ExternalRefundFailed(BasePaymentEvent, frozen=True, kw_only=True):
    """A refund that was issued directly at the payment provider failed, so the shop has the money again."""

    LEDGER = None

    payment: str
    reference: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text("external refund of ", self.amount, f" failed ({self.reference})")


class ReservedKey(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """The idempotency key of a lost gateway operation. `amount` and `reference` are set if the operation succeeded.

    For a capture, `capture_id` is that of the `CapturedExternally` event that records the money. For a refund,
    `request_digest` is that of its lost `RefundPromised` event, if the gateway has kept it.
    """

    key: str
    operation: Operation
    amount: Money | None = None
    reference: str = ""
    capture_id: str = ""
    request_digest: str = ""


class PaymentKeysReserved(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway executed operations that the database lost in a restore. New operations get other idempotency keys.

    This event moves no money. `CapturedExternally` and `RefundedExternally` record the amounts.
    """

    SCHEMA = 2
    LEDGER = None

    keys: tuple[ReservedKey, ...]
    at: datetime

    def _summary(self) -> str:
        return f"keys of lost operations reserved: {', '.join(item.key for item in self.keys)}"


PaymentEvent = (
    AuthorizationStarted
    | Authorized
    | AuthorizationExpiring
    | AuthorizationExpiryEstimated
    | AuthorizationExpiryWarned
    | AuthorizationDeclined
    | CaptureStarted
    | Captured
    | CaptureFailed
    | ParcelSettled
    | VoidStarted
    | Voided
    | VoidFailed
    | RefundPromised
    | RefundStarted
    | Refunded
    | RefundRefused
    | RefundBounced
    | RefundSettled
    | Disputed
    | DisputeDecided
    | FraudAlertOpened
    | FraudAlertClosed
    | OutcomeUnknown
    | OperationNotDone
    | RefundPending
    | PaymentSyncRequested
    | PaymentSynced
    | CapturedExternally
    | VoidedExternally
    | RefundedExternally
    | ExternalRefundFailed
    | PaymentKeysReserved
)
