"""What can be asked of a payment, and what the gateway or a person may report of it.

Re-exported by `domain.payment`, which decides about them.
"""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.payment.events import ParcelShare, RefundEnd, RefundReason, Settlement
from orderwright.domain.personal import Note
from orderwright.domain.values import Money, Units


class StartAuthorization(Struct, frozen=True, kw_only=True):
    """`token` is empty for the means of payment that the order came with."""

    order_id: str
    amount: Money
    at: datetime
    token: str = ""


class RecordAuthorized(Struct, frozen=True, kw_only=True):
    reference: str
    amount: Money
    expires_at: datetime
    at: datetime
    one_capture: bool = False
    one_use: bool = False
    taken: str = ""


class RecordDeclined(Struct, frozen=True, kw_only=True):
    code: str
    hard: bool
    at: datetime


class StartCapture(Struct, frozen=True, kw_only=True):
    """`allowance`: the value of all parcels handed over so far; captures never exceed it. `last`, `along`: see `CaptureStarted`."""

    fulfillment_id: str
    amount: Money
    allowance: Money
    at: datetime
    last: bool = False
    along: tuple[ParcelShare, ...] = ()


class RecordCaptured(Struct, frozen=True, kw_only=True):
    fulfillment_id: str
    reference: str
    amount: Money
    at: datetime


class RecordCaptureRefused(Struct, frozen=True, kw_only=True):
    fulfillment_id: str
    code: str
    at: datetime


class SettleParcel(Struct, frozen=True, kw_only=True):
    """A person says that the gateway need not collect this any more; it has refused to."""

    fulfillment_id: str
    amount: Money
    how: Settlement
    by: str
    note: Note
    at: datetime


class StartVoid(Struct, frozen=True, kw_only=True):
    order_id: str
    at: datetime


class RecordVoided(Struct, frozen=True, kw_only=True):
    reference: str
    at: datetime


class RecordVoidRefused(Struct, frozen=True, kw_only=True):
    code: str
    at: datetime


class PromiseRefund(Struct, frozen=True, kw_only=True):
    """Give so much of what was captured back. `units` and `shipping`: see `RefundPromised`."""

    amount: Money
    reason: RefundReason
    by: str
    note: Note
    at: datetime
    units: tuple[Units, ...] = ()
    shipping: int = 0


class StartRefund(Struct, frozen=True, kw_only=True):
    """`ordinal` is that of the run; see `Share`."""

    ordinal: int
    at: datetime


class RecordRefunded(Struct, frozen=True, kw_only=True):
    reference: str
    amount: Money
    at: datetime


class RecordRefundRefused(Struct, frozen=True, kw_only=True):
    code: str
    at: datetime


class RecordBounced(Struct, frozen=True, kw_only=True):
    """`reference` is what the gateway called the refund."""

    reference: str
    code: str
    at: datetime


class SettleRefund(Struct, frozen=True, kw_only=True):
    """A person says that the gateway need not refund this any more; without a `fulfillment_id` all that it has not refunded."""

    number: int
    how: RefundEnd
    by: str
    note: Note
    at: datetime
    fulfillment_id: str | None = None


class RecordDispute(Struct, frozen=True, kw_only=True):
    """How a dispute is now; `lost` None: not decided yet."""

    reference: str
    amount: Money
    reason: str
    at: datetime
    lost: bool | None = None


class RecordUnknown(Struct, frozen=True, kw_only=True):
    reason: str
    at: datetime


class RecordNotDone(Struct, frozen=True, kw_only=True):
    """The open operation did not happen; a person says so."""

    at: datetime


class RecordExpiring(Struct, frozen=True, kw_only=True):
    """The authorization will have expired before the capture, or ended with the last one."""

    at: datetime


class AskAgain(Struct, frozen=True, kw_only=True):
    """A person wants another authorization for what was sent and could not be captured."""

    at: datetime


Result = (
    RecordAuthorized
    | RecordDeclined
    | RecordCaptured
    | RecordCaptureRefused
    | RecordVoided
    | RecordVoidRefused
    | RecordRefunded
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
    | RecordDispute
    | RefundCommand
    | Result
)
