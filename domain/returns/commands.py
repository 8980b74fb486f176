"""The commands of a return, each with its rule: request, approval, receipt of the goods, and refund or exchange.

Each command includes the data that it needs from other aggregates, such as the shipped quantities. The rules that also
need the order's parcels and payment are in `domain.process.returns`.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from msgspec import Struct

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import summary_text
from orderwright.domain.personal import Note
from orderwright.domain.returns import events
from orderwright.domain.returns.state import Return, Returns, ReturnStatus, evolve, status_after
from orderwright.domain.text import Text, are, plural
from orderwright.domain.values import Units, by_line

Events = Sequence[events.ReturnEvent]

MAX_RETURNS = 1_000
"""The limit per order. Workers load an order's whole history, so rejected requests must not grow it without bound."""

_NEXT_ACTION = {
    ReturnStatus.REQUESTED: "approve or reject it first",
    ReturnStatus.APPROVED: "receive its goods or cancel it",
    ReturnStatus.RECEIVED: "settle it instead",
}


class ReturnCommand(Struct, frozen=True, kw_only=True):
    """A request to change one of an order's returns."""

    def decide(self, returns: Returns) -> Events:
        """Return the new events; none if the command was already applied. Raises `CommandRefused`."""
        raise NotImplementedError


def decide(command: ReturnCommand, returns: Returns) -> Events:
    return command.decide(returns)


DECIDER: Decider[ReturnCommand, Returns, events.ReturnEvent] = Decider(Returns(), decide, evolve)


class Open(ReturnCommand, frozen=True, kw_only=True):
    """Open a return or a claim. `available` holds the quantities that it may include, by line number."""

    opened: events.ReturnRequested | events.ClaimOpened
    available: Counter[int]

    def decide(self, returns: Returns) -> Events:
        if self.opened.number > MAX_RETURNS:
            raise CommandRefused(
                f"an order can have at most {MAX_RETURNS:,} returns; you can still refund the customer without "
                "creating a return"
            )
        ineligible = "digital, not shipped, in an undelivered parcel or already part of a return"
        if not self.opened.units:
            raise CommandRefused(
                f"no unit can be returned: every unit in the order is {ineligible}", code="not_returnable"
            )
        for units in self.opened.units:
            available = self.available[units.line]
            if units.quantity <= available:
                continue
            in_returns = sum(item.reserved()[units.line] for item in returns.billed().values())
            if units.quantity <= available + in_returns:
                cause: str = Text(
                    plural(in_returns),
                    are(in_returns),
                    " already returned, refunded or replaced, or are in an open return",
                )
            else:
                cause = f"A unit cannot be returned if it is {ineligible}"
            raise CommandRefused(
                Text(
                    f"order line {units.line} has ",
                    plural(available, "eligible unit"),
                    f", not {units.quantity}. ",
                    cause,
                ),
                field="lines",
                code="not_returnable",
            )
        return [self.opened]


class Review(ReturnCommand, frozen=True, kw_only=True):
    """Approve, reject or cancel a return."""

    decision: events.ReturnApproved | events.ReturnRejected | events.ReturnCancelled

    def decide(self, returns: Returns) -> Events:
        item = returns.require(self.decision.number)
        target = status_after(self.decision)
        if item.status is target:
            return []
        cancels_approved = item.status is ReturnStatus.APPROVED and target is ReturnStatus.CANCELLED
        if item.status is ReturnStatus.REQUESTED or cancels_approved:
            return [self.decision]
        raise _wrong_status(item, f"be {target}")


class RequestLabel(ReturnCommand, frozen=True, kw_only=True):
    """Order a return label, or order it again after the carrier rejected it."""

    number: int
    by: str
    at: datetime

    def decide(self, returns: Returns) -> Events:
        item = returns.require(self.number)
        if not item.outstanding():
            raise _wrong_status(item, "get a label")
        if item.label.requested and not item.label.error:
            return []
        return [events.ReturnLabelRequested(number=self.number, by=self.by, at=self.at)]


class Receive(ReturnCommand, frozen=True, kw_only=True):
    """Record units that arrived. The caller adds the restocked units to the stock in the same append."""

    number: int
    restocked: tuple[Units, ...]
    written_off: tuple[Units, ...]
    warehouse: str
    by: str
    note: Note
    at: datetime

    def decide(self, returns: Returns) -> Events:
        item = returns.require(self.number)
        arrived = by_line(self.restocked + self.written_off)
        if not arrived and item.received() == by_line(item.opened.units):  # a repeated receipt of everything
            return []
        outstanding = item.outstanding()
        is_approved = item.status in {ReturnStatus.APPROVED, ReturnStatus.RECEIVED}
        claim_expects_goods = item.claim and outstanding  # a lost parcel can come back after its claim was settled
        if not (is_approved or claim_expects_goods):
            raise _wrong_status(item, "receive goods")
        for line, quantity in sorted(arrived.items()):
            if quantity > outstanding[line]:
                raise CommandRefused(
                    Text(
                        "cannot receive ",
                        plural(quantity),
                        f": return {self.number} expects only ",
                        plural(outstanding[line], "more unit"),
                        f" of line {line}; create another return for the extra units",
                    ),
                    field="lines",
                )
        return [
            events.ReturnReceived(
                number=self.number,
                restocked=self.restocked,
                written_off=self.written_off,
                warehouse=self.warehouse,
                by=self.by,
                note=self.note,
                at=self.at,
                after_settlement=item.settlement is not None,
            )
        ]


class Settle(ReturnCommand, frozen=True, kw_only=True):
    """End a return. The caller approves the refund or creates the replacement order in the same transaction."""

    settled: events.ReturnSettled

    def decide(self, returns: Returns) -> Events:
        item = returns.require(self.settled.number)
        if earlier := item.settlement:
            if earlier.resolution == self.settled.resolution and earlier.fee == self.settled.fee:
                return []
            raise CommandRefused(
                Text("a return can be settled only once (", summary_text(earlier), ")"), code="return_already_settled"
            )
        if item.is_unbilled() and self.settled.resolution is not events.Resolution.NONE:
            raise CommandRefused("the customer has not paid for these goods, so settle the return without a refund")
        if not item.to_settle():
            raise _wrong_status(item, "be settled")
        return [self.settled]


def _wrong_status(item: Return, action: str) -> CommandRefused:
    advice = _NEXT_ACTION.get(item.status, "create another return if needed")
    return CommandRefused(f"return {item.opened.number} is {item.status}, so it cannot {action}; {advice}")
