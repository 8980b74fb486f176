"""The working state of the check after a database restore: the order so far, and the lost calls still to record."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from orderwright.domain import outside
from orderwright.domain.order import HoldPlaced
from orderwright.domain.payment.surcharge import edit_of
from orderwright.domain.process.core.context import Changes, Context, StreamEvent, after
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.streams import parcel_of_key
from orderwright.domain.values import format_money

_STEPS = {
    "auth": Step.AUTHORIZE,
    "capture": Step.CAPTURE,
    "void": Step.VOID,
    "refund": Step.REFUND,
    "label": Step.LABEL,
    "label-refund": Step.REFUND_LABEL,
    "pick": Step.PICK,
    "stand-down": Step.STAND_DOWN,
    "scan": Step.HAND_OVER,
    "return": Step.RETURN_LABEL,
}
_SURCHARGE_CALLS = ("auth", "capture", "void")


class Call(NamedTuple):
    """A call whose events the restore removed, with its job. `subject` is the order or parcel ID in its key."""

    job: JobKey
    subject: str
    lost: outside.LostCall

    @classmethod
    def of(cls, order_id: str, lost: outside.LostCall) -> "Call":
        """Parse the call's idempotency key."""
        subject, kind, ordinal, *_ = lost.key.split(":")
        if edit := edit_of(lost):  # the key of an edit's payment has the operation in place of `ordinal`
            return cls(JobKey(order_id, Step.SURCHARGE, edit, _SURCHARGE_CALLS.index(ordinal) + 1), subject, lost)
        return cls(JobKey(order_id, _STEPS[kind], parcel_of_key(lost.key), int(ordinal)), subject, lost)

    @property
    def key(self) -> str:
        return self.lost.key

    @property
    def answer(self) -> outside.Answer:
        return self.lost.answer

    def describe(self) -> str:  # noqa: PLR0911 - one case per result
        """Return what the provider did, for an operator."""
        parcel = f"parcel {self.job.part}"
        match self.answer:
            case outside.PaymentCaptured(amount=amount, reference=reference) if self.job.step is Step.SURCHARGE:
                return f"{format_money(amount)} captured for edit {self.job.part} ({reference})"
            case outside.PaymentAuthorized(amount=amount, reference=reference):
                return f"{format_money(amount)} authorized ({reference})"
            case outside.PaymentCaptured(amount=amount, reference=reference):
                purpose = f"for {parcel}" if self.job.part else "at checkout"
                return f"{format_money(amount)} captured {purpose} ({reference})"
            case outside.PaymentRefunded(amount=amount, reference=reference):
                return f"{format_money(amount)} refunded ({reference})"
            case outside.PaymentVoided(reference=reference):
                return f"authorization voided ({reference})"
            case outside.LabelBought(tracking=tracking):
                purpose = f"return {self.job.ordinal}" if self.job.step is Step.RETURN_LABEL else parcel
                return f"label {tracking} bought for {purpose}"
            case outside.LabelRefunded(tracking=tracking):
                return f"label {tracking} refunded"
            case outside.ParcelAccepted(scan_id=scan_id):
                return f"{parcel} handed over to the carrier ({scan_id})"
            case outside.PickAccepted(reference=reference):
                return f"{parcel} sent to the warehouse ({reference})"
            case outside.PickStoodDown():
                return f"pick of {parcel} cancelled"
            case outside.PaymentDeclined(code=code) | outside.Refused(code=code):
                return f"request {self.key} rejected ({code})"
            case _:
                return f"short pick of {parcel}"


@dataclass(slots=True)
class Draft:
    """An order with the events that the check has produced so far."""

    view: OrderView
    context: Context
    calls: list[Call]  # those still to record; each `take` method shortens the list
    changes: list[tuple[str, tuple[StreamEvent, ...]]] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)  # what the evidence leaves open, in sentences for an operator
    unrecorded: list[str] = field(default_factory=list)  # the keys of the parcel calls that the check cannot record
    shipped: list[int] = field(default_factory=list)  # the numbers of the parcels whose shipment it cannot record
    listed: frozenset[int] = frozenset()  # the parcels that it has recorded as shipped from a warehouse's list of boxes
    from_states: list[str] = field(default_factory=list)  # the changes that only the payments' states show, in words
    void_attempted: bool = False  # for the current authorization

    def copy(self) -> "Draft":
        """Return a copy for a trial. The stock book is shared, so the caller rolls it back if the trial fails."""
        return replace(self, calls=list(self.calls), changes=list(self.changes), doubts=list(self.doubts))

    def apply(self, changes: Changes) -> None:
        self.changes.extend(changes)
        self.view = after(self.view, changes)

    def apply_without_holds(self, changes: Changes) -> None:
        """Apply a step's result without the hold after a rejection, which an operator may have resolved since."""
        self.apply(tuple(change for change in changes if not isinstance(change[1][0], HoldPlaced)))

    def of_step(self, step: Step, part: int | None = None) -> list[Call]:
        """Return the unrecorded calls of one step in the order in which they were made."""
        matching = [call for call in self.calls if call.job.step is step and part in {None, call.job.part}]
        return sorted(matching, key=lambda call: (call.job.ordinal, call.job.part, call.key))

    def take(self, step: Step, part: int | None = None) -> Call | None:
        """Remove and return the earliest unrecorded call of one step."""
        calls = self.of_step(step, part)
        return self.take_key(calls[0].key) if calls else None

    def take_each(self, step: Step) -> Iterator[Call]:
        """Remove and yield the unrecorded calls of one step, one at a time."""
        return iter(lambda: self.take(step), None)

    def take_key(self, key: str) -> Call | None:
        """Remove and return the unrecorded call with this key."""
        call = next((call for call in self.calls if call.key == key), None)
        if call:
            self.calls.remove(call)
        return call
