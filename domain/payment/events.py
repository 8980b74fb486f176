"""What can happen to a payment, as stored for ever: reshape an event only through an upcaster."""

from datetime import datetime
from enum import StrEnum
from typing import Literal

from msgspec import Struct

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


class AuthorizationStarted(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`token` is empty for the means of payment that the order came with."""

    key: str
    ordinal: int
    amount: Money
    at: datetime
    token: str = ""


class Authorized(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`one_capture`: the gateway frees the rest of it with the first capture. `one_use`: the means of payment cannot be charged again.

    `taken`: the shop's checkout has captured all of it at once; this is the gateway's reference of that capture.
    """

    key: str
    reference: str
    amount: Money
    expires_at: datetime
    at: datetime
    one_capture: bool = False
    one_use: bool = False
    taken: str = ""


class AuthorizationExpiring(Struct, frozen=True, kw_only=True, gc=False):
    """It is of no use any more: it is voided, and another takes its place before anything else is handed over."""

    at: datetime


class AuthorizationDeclined(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    kind: Literal["hard", "soft"]
    at: datetime


class ParcelShare(Struct, frozen=True, kw_only=True, gc=False):
    """The part of a sum that belongs to one parcel."""

    fulfillment_id: str
    amount: Money


class CaptureStarted(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`last`: nothing more will be captured from this authorization. `along`: what of the amount is for other parcels."""

    key: str
    ordinal: int
    fulfillment_id: str
    amount: Money
    at: datetime
    last: bool = False
    along: tuple[ParcelShare, ...] = ()


class Captured(Struct, frozen=True, kw_only=True, gc=False):
    """The money of one parcel. Those that were paid together have one key and one reference."""

    key: str
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime


class CaptureFailed(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    fulfillment_id: str
    code: str
    at: datetime


class ParcelSettled(Struct, frozen=True, kw_only=True, gc=False):
    """The gateway will not collect the money of a parcel that was sent: it came `elsewhere`, or it is `written_off`."""

    fulfillment_id: str
    amount: Money
    how: Settlement
    by: str
    note: Note
    at: datetime


class VoidStarted(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    ordinal: int
    at: datetime


class Voided(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    reference: str
    amount: Money
    at: datetime


class VoidFailed(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    at: datetime


class RefundPromised(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """The money is reserved before the gateway is asked; each share goes back through the capture of its parcel. `units` and `shipping` (minor units) say what it is for, if it is for something."""

    number: int
    shares: tuple[ParcelShare, ...]
    reason: RefundReason
    by: str
    note: Note
    at: datetime
    units: tuple[Units, ...] = ()
    shipping: int = 0


class RefundStarted(Struct, frozen=True, kw_only=True, gc=False):
    """`number` is that of the promise."""

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    at: datetime


class Refunded(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    number: int
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime


class RefundRefused(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    number: int
    fulfillment_id: str
    code: str
    at: datetime


class RefundBounced(Struct, frozen=True, kw_only=True, gc=False):
    """The gateway had refunded it, and the money came back to us, days later perhaps: the customer's account is closed."""

    key: str
    number: int
    fulfillment_id: str
    amount: Money
    code: str
    at: datetime


class RefundSettled(Struct, frozen=True, kw_only=True, gc=False):
    """The gateway need not refund it: the customer got it `elsewhere`, or the promise is `withdrawn`."""

    number: int
    fulfillment_id: str
    amount: Money
    how: RefundEnd
    by: str
    note: Note
    at: datetime


class Disputed(Struct, frozen=True, kw_only=True, gc=False):
    """The customer has asked his bank for the money, and not us. `reference` is what the gateway calls the dispute, `reason` the bank's word."""

    reference: str
    amount: Money
    reason: str
    at: datetime


class DisputeDecided(Struct, frozen=True, kw_only=True, gc=False):
    """The bank has decided. `lost`: the money is the customer's."""

    reference: str
    lost: bool
    at: datetime


class OutcomeUnknown(Struct, frozen=True, kw_only=True, gc=False):
    """The gateway may have acted on `key` and did not say; an inquiry comes before any repeat."""

    key: str
    operation: Operation
    reason: str
    at: datetime


class OperationNotDone(Struct, frozen=True, kw_only=True, gc=False):
    """A person found out that the open operation never happened: it may be begun again, under the next ordinal."""

    key: str
    operation: Operation
    at: datetime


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
