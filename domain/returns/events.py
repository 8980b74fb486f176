"""Events of the returns aggregate. They are stored, so read the rules in `Event` before you change one."""

from datetime import datetime
from enum import StrEnum
from typing import Literal

from msgspec import Struct

from orderwright.domain.event import TimelineEvent
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import Note
from orderwright.domain.shipping import ParcelDetails, describe_cost
from orderwright.domain.stored_text import stored_text
from orderwright.domain.text import Text, join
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
    """Whether a parcel was lost, damaged, or returned to the sender by the carrier."""

    LOST = "lost"
    DAMAGED = "damaged"
    RETURNED = "returned"


class Resolution(StrEnum):
    """How the customer is compensated: with a refund, a replacement order (an exchange or reshipment), or nothing."""

    REFUND = "refund"
    REPLACE = "replace"
    NONE = "none"


class EarlierRefunds(StrEnum):
    """How to treat an order's earlier refunds: deduct them if they were for the returned goods, or else ignore them."""

    DEDUCT = "deduct"
    IGNORE = "ignore"


class SentItem(Struct, frozen=True, kw_only=True):
    """Units of one line of a replacement order. `name` may be empty."""

    line: int
    sku: str
    name: str
    quantity: int


class ReturnRequested(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """A customer wants to send units back to `warehouse`. `late` means that staff overrode the return window.

    `unbilled` means that the units shipped by mistake (`SentAnyway`) and were not charged, so nothing is refunded.
    """

    SCHEMA = 2

    number: int
    units: tuple[Units, ...]
    reason: ReturnReason
    warehouse: str
    late: bool
    by: str
    note: Note
    at: datetime
    unbilled: bool = False

    def _summary(self) -> str:
        text = Text(f"return {self.number} requested: ", format_units(self.units), f", reason {self.reason}")
        if self.late:
            return Text(text, ", after the return window")
        return Text(text, ", not paid for") if self.unbilled else text


class ClaimOpened(TimelineEvent, frozen=True, kw_only=True):
    """A claim was opened for goods that did not reach the customer intact.

    A claim is recorded like a return, but the customer is compensated without first sending goods back.

    Staff can also open a claim for a cancelled replacement order, because the customer is still owed goods or a
    refund. Those goods never shipped, so `parcel` and `problem` are None.
    """

    number: int
    units: tuple[Units, ...]
    parcel: int | None
    problem: ParcelProblem | None
    warehouse: str
    by: str
    at: datetime

    def _summary(self) -> str:
        cause = f"parcel {self.parcel} {self.problem}" if self.parcel else "replacement cancelled"
        return Text(f"return {self.number} opened as a claim: ", format_units(self.units), f", {cause}")


class ReturnApproved(TimelineEvent, frozen=True, kw_only=True):
    """A return was approved, by staff or automatically, so the customer may send the goods."""

    number: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"return {self.number} approved"


class ReturnRejected(TimelineEvent, frozen=True, kw_only=True):
    """Staff rejected a requested return."""

    number: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"return {self.number} rejected"


class ReturnCancelled(TimelineEvent, frozen=True, kw_only=True):
    """A return was cancelled before any goods arrived."""

    number: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"return {self.number} cancelled"


class ReturnReceived(TimelineEvent, frozen=True, kw_only=True):
    """Returned units arrived at `warehouse`. `after_settlement` is true if the return was already settled."""

    number: int
    restocked: tuple[Units, ...]
    written_off: tuple[Units, ...]
    warehouse: str
    after_settlement: bool
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        groups = {"restocked": self.restocked, "written off": self.written_off}
        outcome = join("; ", (Text(format_units(units), f" {verb}") for verb, units in groups.items() if units))
        return Text(f"return {self.number} received at {self.warehouse}: ", outcome)


class ReturnSettled(TimelineEvent, frozen=True, kw_only=True):
    """A return was completed with a refund, a replacement order or no compensation, as stated in `resolution`.

    The resolution covers `units`. It excludes the units in `already_refunded`, which an earlier refund paid for.
    `refunded` is the approved refund after deducting `fee` (in minor units). `replacement_id` is the ID of the
    replacement order. If that order has another product, `exchanged_for` lists its contents.
    """

    SCHEMA = 2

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
    exchanged_for: tuple[SentItem, ...] = ()

    def _summary(self) -> str:
        if self.replacement_id:
            return f"return {self.number} settled: replaced by order {decode_id(self.replacement_id)}"
        outcome = Text("refund of ", self.refunded) if self.refunded else "no refund"
        return Text(f"return {self.number} settled: ", outcome)


class ReturnCredited(TimelineEvent, frozen=True, kw_only=True):
    """The refund for a return was calculated and recorded on the order that the customer paid for.

    This event moves no money. `RefundPromised` or `OutsideRefundApproved` starts the refund itself.

    `order_id` and `number` identify the return, which belongs to this order or to one of its replacement orders.

    `amount` is the price of `units` and `shipping`, minus the return `fee` and two deductions. `deducted` is for earlier
    refunds made through Orderwright. `deducted_external` is for chargebacks and for refunds made directly at the
    payment provider. Amounts are in minor units. Schema 1 does not state the fee.

    `amount` also includes `order_fees`, the refunded fees of the order, such as gift wrapping.
    """

    SCHEMA = 3

    order_id: str
    number: int
    units: tuple[Units, ...]
    shipping: int
    amount: Money
    deducted: int
    deducted_external: int
    at: datetime
    fee: int = 0
    order_fees: int = 0

    def _summary(self) -> str:
        return Text(self.amount, f" credited for return {self.number} of order {decode_id(self.order_id)}")


class ReplacementLinked(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """This order was created as a free replacement for the goods in a return.

    `order_id` and `number` identify the return. `paid_order_id` is the original order, which the customer paid for.
    `parcel_details` holds the label data of the earlier parcels, so that staff need not enter it again.
    `to_collect` is the cash on delivery that it collects in their place, in minor units, if that amount is known.
    `reports_cash` means that the original order records the progress of that cash. Releases up to 0.11.0 did not.
    """

    SCHEMA = 3

    order_id: str
    number: int
    paid_order_id: str
    at: datetime
    parcel_details: tuple[ParcelDetails, ...] = ()
    to_collect: int = 0
    reports_cash: bool = False

    def _summary(self) -> str:
        return f"replacement for return {self.number} of order {decode_id(self.order_id)}"


# --- what staff did with the units of an open return in a connected shop ---


class ReturnRefundedInShop(TimelineEvent, frozen=True, kw_only=True):
    """The connected shop has refunded `amount` for `units` of the return. That settles the return once they arrive.

    `shipping` is the part of `amount` that is for shipping, in minor units. A later event includes the earlier ones.
    """

    number: int
    units: tuple[Units, ...]
    amount: Money
    shipping: int
    by: str
    at: datetime

    def _summary(self) -> str:
        return Text(f"return {self.number} refunded in the shop: ", self.amount, " for ", format_units(self.units))


class ReturnRestockedInShop(TimelineEvent, frozen=True, kw_only=True):
    """According to the connected shop, `units` of the return are back. They include those that were received before.

    With `is_trusted`, the connector receives them. Otherwise staff must confirm that they have arrived.
    """

    number: int
    units: tuple[Units, ...]
    is_trusted: bool
    at: datetime

    def _summary(self) -> str:
        return Text(f"return {self.number} restocked in the shop: ", format_units(self.units))


# --- the prepaid shipping label that a customer uses to return goods ---


class ReturnLabelRequested(TimelineEvent, frozen=True, kw_only=True):
    """A return label was requested. A worker buys it once the return is approved."""

    number: int
    by: str
    at: datetime

    def _summary(self) -> str:
        return f"return {self.number} gets a label if it is approved"


class ReturnLabelCallStarted(TimelineEvent, frozen=True, kw_only=True):
    """A worker is about to buy a return label or request a refund for one.

    `address` identifies the customer's address: 0 is the original shipping address, 1 the first change, and so on.
    """

    number: int
    operation: Literal["buy", "refund"]
    key: str
    address: int
    at: datetime

    def _summary(self) -> str:
        return f"request to {self.operation} the label for return {self.number}, key {self.key}"


class ReturnLabelPurchased(TimelineEvent, frozen=True, kw_only=True):
    """A return label was purchased. Its file is stored under `key`."""

    number: int
    key: str
    tracking: str
    carrier: str
    tracking_url: str
    cost: Money
    at: datetime

    def _summary(self) -> str:
        return Text(f"label for return {self.number}: {self.carrier} {self.tracking}, ", describe_cost(self.cost))


class ReturnLabelRefunded(TimelineEvent, frozen=True, kw_only=True):
    """The carrier refunded the label of a cancelled return."""

    number: int
    key: str
    at: datetime

    def _summary(self) -> str:
        return f"label for return {self.number} refunded"


class ReturnLabelFailed(TimelineEvent, frozen=True, kw_only=True):
    """The carrier rejected the purchase or the refund of a return label with the error `code`."""

    number: int
    key: str
    code: str
    at: datetime

    def _summary(self) -> str:
        return Text(f"label request for return {self.number} rejected (", stored_text(self.code), ")")


class ReturnLabelCallNotDone(TimelineEvent, frozen=True, kw_only=True):
    """An operator confirmed that a return label request had no effect. The next request uses a new idempotency key."""

    number: int
    key: str
    at: datetime

    def _summary(self) -> str:
        return f"an operator confirmed that the call had no effect, key {self.key}"


LabelEvent = (
    ReturnLabelRequested
    | ReturnLabelCallStarted
    | ReturnLabelPurchased
    | ReturnLabelRefunded
    | ReturnLabelFailed
    | ReturnLabelCallNotDone
)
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
    | ReturnRefundedInShop
    | ReturnRestockedInShop
    | LabelEvent
)
