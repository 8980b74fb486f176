"""Events of the returns aggregate. They are stored permanently, so a schema change needs an upcaster."""

from datetime import datetime
from enum import StrEnum

from orderwright.domain.event import TimelineEvent
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.money_formatting import format_money
from orderwright.domain.personal import Note
from orderwright.domain.returns.label import LabelEvent
from orderwright.domain.values import Money, Units


class ReturnReason(StrEnum):
    """Why a customer sends goods back."""

    UNWANTED = "unwanted"
    WRONG_SIZE = "wrong_size"
    WRONG_ITEM = "wrong_item"
    NOT_AS_DESCRIBED = "not_as_described"
    DEFECTIVE = "defective"
    OTHER = "other"


class ParcelProblem(StrEnum):
    """What happened to a parcel. `RETURNED` means that the carrier returned it to the sender."""

    LOST = "lost"
    DAMAGED = "damaged"
    RETURNED = "returned"


class Resolution(StrEnum):
    """How the customer is compensated. `REPLACE` creates a linked order: an exchange or a reshipment."""

    REFUND = "refund"
    REPLACE = "replace"
    NONE = "none"


class EarlierRefunds(StrEnum):
    """Whether an order's earlier refunds were for the returned goods (`DEDUCT`) or for something else (`IGNORE`)."""

    DEDUCT = "deduct"
    IGNORE = "ignore"


class ReturnRequested(TimelineEvent, frozen=True, kw_only=True):
    """A customer wants to send units back to `warehouse`. `late` means that staff overrode the return window."""

    number: int
    units: tuple[Units, ...]
    reason: ReturnReason
    warehouse: str
    late: bool
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        late = ", after the return window" if self.late else ""
        return f"return {self.number} requested: {format_units(self.units)}, reason {self.reason}{late}"


class ClaimOpened(TimelineEvent, frozen=True, kw_only=True):
    """Units did not reach the customer intact. A claim is a return that is settled before any goods come back.

    `parcel` and `problem` are None for the cancelled units of a replacement order.
    """

    number: int
    units: tuple[Units, ...]
    parcel: int | None
    problem: ParcelProblem | None
    warehouse: str
    by: str
    at: datetime

    def summary(self) -> str:
        cause = f"parcel {self.parcel} {self.problem}" if self.parcel else "replacement cancelled"
        return f"return {self.number} opened as a claim: {format_units(self.units)}, {cause}"


class ReturnApproved(TimelineEvent, frozen=True, kw_only=True):
    """Staff approved a return, so the customer may send the goods."""

    number: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"return {self.number} approved"


class ReturnRejected(TimelineEvent, frozen=True, kw_only=True):
    """Staff rejected a requested return."""

    number: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"return {self.number} rejected"


class ReturnCancelled(TimelineEvent, frozen=True, kw_only=True):
    """A return was cancelled before any goods arrived."""

    number: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"return {self.number} cancelled"


class ReturnReceived(TimelineEvent, frozen=True, kw_only=True):
    """Units of a return arrived at `warehouse`. `after_settlement` marks the goods of a claim that came back."""

    number: int
    restocked: tuple[Units, ...]
    written_off: tuple[Units, ...]
    warehouse: str
    after_settlement: bool
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        groups = {"restocked": self.restocked, "written off": self.written_off}
        outcome = "; ".join(f"{format_units(units)} {verb}" for verb, units in groups.items() if units)
        return f"return {self.number} received at {self.warehouse}: {outcome}"


class ReturnSettled(TimelineEvent, frozen=True, kw_only=True):
    """A return was settled: `resolution` applies to `units`. An earlier refund had covered `already_refunded`.

    `refunded` is the approved refund, after `fee` (in minor units). `replacement_id` is the ID of the linked order.
    """

    number: int
    resolution: Resolution
    units: tuple[Units, ...]
    already_refunded: tuple[Units, ...] = ()
    refunded: Money | None = None
    fee: int = 0
    replacement_id: str = ""
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        if self.replacement_id:
            return f"return {self.number} settled: replaced by order {decode_id(self.replacement_id)}"
        outcome = f"refund of {format_money(self.refunded)}" if self.refunded else "no refund"
        return f"return {self.number} settled: {outcome}"


class ReturnCredited(TimelineEvent, frozen=True, kw_only=True):
    """This order's payment covers the refund for return `number` of `order_id`: this order or a replacement of it.

    `amount` is the price of `units` and `shipping`, less the fee and earlier refunds. Of those, Orderwright made
    `deducted`, and `deducted_external` was refunded or charged back at the provider. Integers are minor units.
    """

    order_id: str
    number: int
    units: tuple[Units, ...]
    shipping: int
    amount: Money
    deducted: int
    deducted_external: int
    at: datetime

    def summary(self) -> str:
        return f"{format_money(self.amount)} credited for return {self.number} of order {decode_id(self.order_id)}"


class ReplacementLinked(TimelineEvent, frozen=True, kw_only=True):
    """This order is free of charge and settles return `number` of `order_id`. The customer paid for `paid_order_id`."""

    order_id: str
    number: int
    paid_order_id: str
    at: datetime

    def summary(self) -> str:
        return f"replacement for return {self.number} of order {decode_id(self.order_id)}"


ReturnEvent = (
    ReturnRequested
    | ClaimOpened
    | ReturnApproved
    | ReturnRejected
    | ReturnCancelled
    | ReturnReceived
    | ReturnSettled
    | ReturnCredited
    | ReplacementLinked
    | LabelEvent
)
