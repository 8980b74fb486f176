"""Commands of the payment aggregate.

Some commands start a payment operation. Others record a result that the payment gateway or an operator reported.
"""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.payment.events import NO_KEY, ParcelShare, RefundEnd, RefundReason, Settlement
from orderwright.domain.personal import Note
from orderwright.domain.values import Money, Units


class StartAuthorization(Struct, frozen=True, kw_only=True):
    """Record that an authorization is about to be requested. An empty `token` means the original payment method."""

    order_id: str
    amount: Money
    at: datetime
    token: str = ""


class RecordAuthorized(Struct, frozen=True, kw_only=True):
    """Record a successful authorization. See `Authorized` for the fields."""

    reference: str
    amount: Money
    expires_at: datetime
    at: datetime
    one_capture: bool = False
    one_use: bool = False
    taken: str = ""


class RecordDeclined(Struct, frozen=True, kw_only=True):
    """Record a declined authorization."""

    code: str
    hard: bool
    at: datetime


class StartCapture(Struct, frozen=True, kw_only=True):
    """Record that the payment for a parcel is about to be captured.

    `allowance` is the value of all parcels handed over so far, which total captures never exceed. For `last` and
    `along`, see `CaptureStarted`.
    """

    fulfillment_id: str
    amount: Money
    allowance: Money
    at: datetime
    last: bool = False
    along: tuple[ParcelShare, ...] = ()


class RecordCaptured(Struct, frozen=True, kw_only=True):
    """Record a successful capture."""

    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime


class RecordCaptureRefused(Struct, frozen=True, kw_only=True):
    """Record that the gateway rejected a capture."""

    fulfillment_id: str
    code: str
    at: datetime


class SettleParcel(Struct, frozen=True, kw_only=True):
    """Mark a parcel as paid elsewhere or written off, after a failed capture or if it `was_cancelled`."""

    fulfillment_id: str
    amount: Money
    how: Settlement
    by: str
    note: Note
    at: datetime
    was_cancelled: bool = False


class StartVoid(Struct, frozen=True, kw_only=True):
    """Record that the remainder of the authorization is about to be voided."""

    order_id: str
    at: datetime


class RecordVoided(Struct, frozen=True, kw_only=True):
    """Record a successful void."""

    reference: str
    at: datetime


class RecordVoidRefused(Struct, frozen=True, kw_only=True):
    """Record that the gateway rejected a void."""

    code: str
    at: datetime


class PromiseRefund(Struct, frozen=True, kw_only=True):
    """Approve a refund of captured money. For the optional fields, see `RefundPromised`."""

    amount: Money
    reason: RefundReason
    by: str
    note: Note
    at: datetime
    units: tuple[Units, ...] = ()
    shipping: int = 0
    request_digest: str = NO_KEY


class StartRefund(Struct, frozen=True, kw_only=True):
    """Record that part of a refund is about to be sent to the gateway. `ordinal` identifies that `Share`."""

    ordinal: int
    at: datetime


class RecordRefunded(Struct, frozen=True, kw_only=True):
    """Record a successful refund."""

    reference: str
    amount: Money
    at: datetime


class RecordRefundPending(Struct, frozen=True, kw_only=True):
    """Record that the gateway accepted a refund and will pay it later."""

    reference: str
    at: datetime


class RecordRefundRefused(Struct, frozen=True, kw_only=True):
    """Record that the gateway rejected a refund."""

    code: str
    at: datetime


class RecordBounced(Struct, frozen=True, kw_only=True):
    """Record that a refund failed after it was reported as successful. `reference` is the gateway's refund ID."""

    reference: str
    code: str
    at: datetime


class SettleRefund(Struct, frozen=True, kw_only=True):
    """Mark a refund as paid elsewhere or withdrawn. Without `fulfillment_id`, this covers all its unpaid shares."""

    number: int
    how: RefundEnd
    by: str
    note: Note
    at: datetime
    fulfillment_id: str | None = None


class RecordDispute(Struct, frozen=True, kw_only=True):
    """Record the current status of a dispute. `lost` is None while it is undecided. For `refund`, see the event."""

    reference: str
    amount: Money
    reason: str
    at: datetime
    lost: bool | None = None
    refund: str = ""


class RecordUnknown(Struct, frozen=True, kw_only=True):
    """Record that the outcome of the pending operation is unknown."""

    reason: str
    at: datetime


class RecordNotDone(Struct, frozen=True, kw_only=True):
    """Record an operator's confirmation that the pending operation had no effect."""

    at: datetime


class RecordExpiring(Struct, frozen=True, kw_only=True):
    """Record that the authorization will expire before the next capture, or was closed by the previous one."""

    at: datetime


class AskAgain(Struct, frozen=True, kw_only=True):
    """Request a new authorization for shipped goods whose payment could not be captured.

    With `always`, the request is recorded even if no capture failed or an earlier request was declined.
    """

    at: datetime
    always: bool = False


class RequestSync(Struct, frozen=True, kw_only=True):
    """Request that the payment be read from the provider. A read that is in progress is repeated."""

    reason: str
    at: datetime


Result = (
    RecordAuthorized
    | RecordDeclined
    | RecordCaptured
    | RecordCaptureRefused
    | RecordVoided
    | RecordVoidRefused
    | RecordRefunded
    | RecordRefundPending
    | RecordRefundRefused
)
RefundCommand = PromiseRefund | StartRefund | RecordBounced | SettleRefund
PaymentCommand = (
    StartAuthorization
    | StartCapture
    | StartVoid
    | SettleParcel
    | RecordUnknown
    | RecordNotDone
    | RecordExpiring
    | AskAgain
    | RequestSync
    | RecordDispute
    | RefundCommand
    | Result
)
