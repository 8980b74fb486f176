"""What can happen to a payment, as stored for ever: reshape an event only through an upcaster."""

from datetime import datetime
from enum import StrEnum
from typing import ClassVar, Literal, NamedTuple

from msgspec import Struct

from orderwright.domain.amounts import money
from orderwright.domain.event import TimelineEvent
from orderwright.domain.formatting import format_time, format_units
from orderwright.domain.keys import decode_id
from orderwright.domain.personal import Note
from orderwright.domain.values import Money, Units

Operation = Literal["authorize", "capture", "void", "refund"]
Settlement = Literal["elsewhere", "written_off"]
RefundEnd = Literal["elsewhere", "withdrawn"]


class RefundReason(StrEnum):
    """Why money goes back."""

    GOODWILL = "goodwill"
    RETURNED = "returned"
    DAMAGED = "damaged"
    LOST = "lost"
    NOT_SENT = "not_sent"
    OTHER = "other"


class LedgerEffect(NamedTuple):
    """The state in which an event leaves the gateway operation under its `key`. Reconciliation reads this.

    `operation` is None for an event that can end any operation. A "done" event has `reference` and `amount`.
    """

    state: Literal["open", "done", "refused", "bounced", "concluded as not done"]
    operation: Operation | None = None


class BasePaymentEvent(TimelineEvent, frozen=True):
    LEDGER: ClassVar[LedgerEffect | None]
    """None if the event neither starts nor ends a gateway operation. There is no default: each event must say."""


class AuthorizationStarted(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`token` is empty for the means of payment that the order came with."""

    SCHEMA = 2
    LEDGER = LedgerEffect("open", "authorize")

    key: str
    ordinal: int
    amount: Money
    at: datetime
    token: str = ""

    def summary(self) -> str:
        return f"asks for {money(self.amount)}, key {self.key}"


class Authorized(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`one_capture`: the gateway frees the rest of it with the first capture. `one_use`: the means of payment cannot be charged again.

    `taken`: the shop's checkout has captured all of it at once; this is the gateway's reference of that capture.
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

    def summary(self) -> str:
        return f"{money(self.amount)} until {format_time(self.expires_at)}"


class AuthorizationExpiring(BasePaymentEvent, frozen=True, kw_only=True):
    """It is of no use any more: it is voided, and another takes its place before anything else is handed over."""

    LEDGER = None

    at: datetime

    def summary(self) -> str:
        return "the authorization is of no use any more; another is asked for"


class AuthorizationDeclined(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("refused", "authorize")

    key: str
    code: str
    kind: Literal["hard", "soft"]
    at: datetime

    def summary(self) -> str:
        return f"declined ({self.code}, {self.kind})"


class ParcelShare(Struct, frozen=True, kw_only=True, gc=False):
    """The part of a sum that belongs to one parcel."""

    fulfillment_id: str
    amount: Money


class CaptureStarted(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`last`: nothing more will be captured from this authorization. `along`: what of the amount is for other parcels."""

    SCHEMA = 2
    LEDGER = LedgerEffect("open", "capture")

    key: str
    ordinal: int
    fulfillment_id: str
    amount: Money
    at: datetime
    last: bool = False
    along: tuple[ParcelShare, ...] = ()

    def summary(self) -> str:
        return f"asks for {money(self.amount)} for {decode_id(self.fulfillment_id)}, key {self.key}"


class Captured(BasePaymentEvent, frozen=True, kw_only=True):
    """The money of one parcel. Those that were paid together have one key and one reference."""

    LEDGER = LedgerEffect("done", "capture")

    key: str
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime

    def summary(self) -> str:
        return f"{money(self.amount)} for {decode_id(self.fulfillment_id)}"


class CaptureFailed(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("refused", "capture")

    key: str
    fulfillment_id: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"capture for {decode_id(self.fulfillment_id)} refused ({self.code})"


class ParcelSettled(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway will not collect the money of a parcel that was sent: it came `elsewhere`, or it is `written_off`."""

    LEDGER = None

    fulfillment_id: str
    amount: Money
    how: Settlement
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        how = "written off" if self.how == "written_off" else "came in another way"
        return f"{money(self.amount)} for {decode_id(self.fulfillment_id)} {how}"


class VoidStarted(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("open", "void")

    key: str
    ordinal: int
    at: datetime

    def summary(self) -> str:
        return f"asks to void the rest, key {self.key}"


class Voided(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("done", "void")

    key: str
    reference: str
    amount: Money
    at: datetime

    def summary(self) -> str:
        return f"{money(self.amount)} given back"


class VoidFailed(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("refused", "void")

    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"void refused ({self.code})"


class RefundPromised(BasePaymentEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The money is reserved before the gateway is asked; each share goes back through the capture of its parcel. `units` and `shipping` (minor units) say what it is for, if it is for something."""

    LEDGER = None

    number: int
    shares: tuple[ParcelShare, ...]
    reason: RefundReason
    by: str
    note: Note
    at: datetime
    units: tuple[Units, ...] = ()
    shipping: int = 0

    def summary(self) -> str:
        amount = Money(
            amount=sum(share.amount.amount for share in self.shares), currency=self.shares[0].amount.currency
        )
        goods = f" for {format_units(self.units)}" if self.units else ""
        return f"{money(amount)}{goods} to be refunded, reason {self.reason}"


class RefundStarted(BasePaymentEvent, frozen=True, kw_only=True):
    """`number` is that of the promise."""

    LEDGER = LedgerEffect("open", "refund")

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    at: datetime

    def summary(self) -> str:
        return f"asks to refund {money(self.amount)}, key {self.key}"


class Refunded(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("done", "refund")

    key: str
    number: int
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime

    def summary(self) -> str:
        return f"{money(self.amount)} refunded ({self.reference})"


class RefundRefused(BasePaymentEvent, frozen=True, kw_only=True):
    LEDGER = LedgerEffect("refused", "refund")

    key: str
    number: int
    fulfillment_id: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"refund refused ({self.code})"


class RefundBounced(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway had refunded it, and the money came back to us, days later perhaps: the customer's account is closed."""

    LEDGER = LedgerEffect("bounced", "refund")

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    code: str
    at: datetime

    def summary(self) -> str:
        return f"a refund of {money(self.amount)} came back ({self.code})"


class RefundSettled(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway need not refund it: the customer got it `elsewhere`, or the promise is `withdrawn`."""

    LEDGER = None

    number: int
    fulfillment_id: str
    amount: Money
    how: RefundEnd
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{money(self.amount)} {'given back in another way' if self.how == 'elsewhere' else 'not refunded after all'}"


class Disputed(BasePaymentEvent, frozen=True, kw_only=True):
    """The customer has asked his bank for the money, and not us. `reference` is what the gateway calls the dispute, `reason` the bank's word."""

    LEDGER = None

    reference: str
    amount: Money
    reason: str
    at: datetime

    def summary(self) -> str:
        return f"the customer's bank wants {money(self.amount)} back ({self.reason}), {self.reference}"


class DisputeDecided(BasePaymentEvent, frozen=True, kw_only=True):
    """The bank has decided. `lost`: the money is the customer's."""

    LEDGER = None

    reference: str
    lost: bool
    at: datetime

    def summary(self) -> str:
        return f"{'lost, the customer has the money' if self.lost else 'won'}: {self.reference}"


class OutcomeUnknown(BasePaymentEvent, frozen=True, kw_only=True):
    """The gateway may have acted on `key` and did not say; an inquiry comes before any repeat."""

    LEDGER = None

    key: str
    operation: Operation
    reason: str
    at: datetime

    def summary(self) -> str:
        return f"no answer about {self.operation}, key {self.key}"


class OperationNotDone(BasePaymentEvent, frozen=True, kw_only=True):
    """A person found out that the open operation never happened: it may be begun again, under the next ordinal."""

    LEDGER = LedgerEffect("concluded as not done")

    key: str
    operation: Operation
    at: datetime

    def summary(self) -> str:
        return f"{self.operation} did not happen, as a person found out, key {self.key}"


PaymentEvent = (
    AuthorizationStarted
    | Authorized
    | AuthorizationExpiring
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
    | OutcomeUnknown
    | OperationNotDone
)
