"""The commands of an order, each with its rule: placement, risk, holds, planning, cancellation and closing.

These rules never load the state of payments or parcels. Instead, each command includes the data that its rule needs,
such as `handed_over`: the IDs of the parcels that have shipped or certainly will, and so can no longer change.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.bundles import loose_components, require_whole
from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import events
from orderwright.domain.order.cancellation import Selection, open_assignments, open_units, select_units
from orderwright.domain.order.state import Hold, Order, assigned_units, evolve, has_backordered_units, outcome_of
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.redaction import redact_repr
from orderwright.domain.text import Text, plural
from orderwright.domain.values import Money, Units, by_line, common_units, subtract_units

Events = Sequence[events.OrderEvent]

_TOO_LATE = "everything was handed over to the carrier"


class OrderCommand(Struct, frozen=True, kw_only=True):
    """A request to change an order."""

    def decide(self, order: Order) -> Events:
        """Return the new events; none if the command was already applied. Raises `CommandRefused`."""
        raise NotImplementedError


def decide(command: OrderCommand, order: Order) -> Events:
    if order.placed is None and not isinstance(command, PlaceOrder):
        raise CommandRefused("there is no such order", code="not_found")
    return command.decide(order)


DECIDER: Decider[OrderCommand, Order, events.OrderEvent] = Decider(Order(), decide, evolve)


# --- from placement to closing ---


class PlaceOrder(OrderCommand, frozen=True, kw_only=True):
    """Create an order. Repeating it with the same content has no effect."""

    placed: events.OrderPlaced

    def decide(self, order: Order) -> Events:
        if order.placed is None:
            self._validate_amounts()
            return [self.placed]
        if order.placed.content_hash == self.placed.content_hash:
            return []
        raise CommandRefused(
            "an order with this ID already exists with different content", field="order_id", code="order_conflict"
        )

    def _validate_amounts(self) -> None:
        """Check what payments rely on: the lines can be split into parcels and add up to the total."""
        placed = self.placed
        lines = placed.lines
        if not lines:
            raise CommandRefused("an order needs at least one line", field="lines")
        if len({line.number for line in lines}) < len(lines):
            raise CommandRefused("two order lines have the same number; give each line a unique number", field="lines")
        if any(line.quantity < 1 or line.amount < 0 for line in lines) or placed.shipping.amount < 0:
            raise CommandRefused("quantities must be at least 1 and amounts must not be negative", field="lines")
        fees = sum([fee.amount for fee in placed.fees])
        amount = sum([line.amount for line in lines]) + placed.shipping.amount + fees
        if Money(amount=amount, currency=placed.shipping.currency) != placed.total:
            raise CommandRefused(
                "the line amounts, the shipping charge and the fees do not add up to the total", field="total"
            )
        if any(fee.amount < 0 for fee in placed.fees) or any(part.amount < 0 for part in placed.settled):
            raise CommandRefused(
                "order fees and amounts paid outside the payment gateway (such as by gift card) must not be negative",
                field="total",
            )
        if placed.settled_elsewhere() > amount:
            raise CommandRefused(
                "amounts paid outside the payment gateway (such as by gift card) must not exceed the total",
                field="settled",
            )


class RecordRisk(OrderCommand, frozen=True, kw_only=True):
    """Record the risk assessment. "review" puts the order on hold and "reject" cancels it."""

    decision: Literal["approve", "review", "reject"]
    score: int
    reasons: tuple[str, ...]
    at: datetime

    def decide(self, order: Order) -> Events:
        if order.risk is not None:
            return []
        assessed = events.RiskAssessed(decision=self.decision, score=self.score, reasons=self.reasons, at=self.at)
        is_reassessment = order.changes > 0  # after a change of the order; it can stop existing parcels too
        has_units_to_stop = order.to_plan() or (is_reassessment and order.assignments)
        if self.decision == "approve" or order.is_ending() or not has_units_to_stop:
            return [assessed]
        note = ", ".join(self.reasons)
        if self.decision == "review":
            reason = events.HoldReason.HIGH_RISK_OF_FRAUD
            if reason in order.holds:
                return [assessed]
            return [assessed, events.HoldPlaced(reason=reason, note=note, by="risk", at=self.at)]
        cancellation = events.CancellationRequested(reason=events.CancelReason.FRAUD, note=note, by="risk", at=self.at)
        return [assessed, cancellation]


class PlanFulfillment(OrderCommand, frozen=True, kw_only=True):
    """Assign units to parcels and backorders. `missing` are out-of-stock units that the shipping policy cancels."""

    assignments: tuple[events.Assignment, ...]
    backorders: tuple[events.Backorder, ...]
    at: datetime
    missing: tuple[Units, ...] = ()

    def decide(self, order: Order) -> Events:
        only_keeps_positions = not (self.assignments or self.missing or has_backordered_units(self.backorders))
        if order.holds and not only_keeps_positions:
            holds = ", ".join(order.holds)
            raise CommandRefused(
                f"the order is on hold ({holds}); release the hold before allocating stock to the order"
            )
        if order.cancelling or order.closed:
            raise CommandRefused("the order is being cancelled or closed, so no stock can be allocated to it")
        existing_ids = {assignment.fulfillment_id for assignment in order.assignments}
        planned_ids = {assignment.fulfillment_id for assignment in self.assignments}
        same_shortage = not self.missing and self.backorders == order.backorders
        if order.plans > 0 and same_shortage and planned_ids <= existing_ids:  # the plan is a repetition
            return []
        if planned_ids & existing_ids:
            raise CommandRefused(
                "the order already has a parcel with this fulfillment ID; give each new parcel a unique fulfillment ID",
                field="assignments",
            )
        backordered = [backorder.units for backorder in self.backorders]
        covered = by_line([*assigned_units(self.assignments), *backordered, *self.missing])
        needed = {units.line: units.quantity for units in order.to_plan()}
        if any(quantity > needed.get(line, 0) for line, quantity in covered.items()):
            raise CommandRefused("cannot allocate more units than the order still needs", field="assignments")
        planned = events.FulfillmentPlanned(assignments=self.assignments, backorders=self.backorders, at=self.at)
        if not self.missing:
            return [planned]
        cancelled = events.LinesCancelled(
            units=self.missing, stood_down=(), reason=events.CancelReason.INVENTORY, at=self.at
        )
        return [planned, cancelled]


class ReduceAssignment(OrderCommand, frozen=True, kw_only=True):
    """Remove units from a parcel, so that a worker allocates stock for them again. See `AssignmentReduced`."""

    fulfillment_id: str
    units: tuple[Units, ...]
    at: datetime
    excludes: Literal["", "warehouse", "skus"] = ""
    waits_at: str = ""

    def decide(self, order: Order) -> Events:
        ships_complete = order.placed is not None and order.placed.policy is events.ShippingPolicy.COMPLETE
        return [
            events.AssignmentReduced(
                fulfillment_id=self.fulfillment_id,
                units=self.units,
                at=self.at,
                excludes=self.excludes,
                waits_at=self.waits_at,
                delays_parcels=ships_complete,
            )
        ]


class ExtendAssignment(OrderCommand, frozen=True, kw_only=True):
    """Add cancelled or unshipped units to a parcel. The caller removes them from other parcels."""

    added: events.Assignment
    was_cancelled: bool
    handed_over: frozenset[str]
    at: datetime

    def decide(self, order: Order) -> Events:
        """Take the units from the cancelled ones if `was_cancelled`, or else select them as a cancellation would."""
        units = self.added.units
        if self.was_cancelled:
            cancelled = common_units(units, order.cancelled)
            selection = Selection(units=cancelled, stood_down=(), backorders=order.backorders)
        else:
            selection = select_units(order, units, self.handed_over)
        if selection.units != units:
            raise CommandRefused("cannot add more units to the parcel than were ordered", field="units")
        extended = events.AssignmentExtended(
            added=self.added,
            was_cancelled=self.was_cancelled,
            stood_down=selection.stood_down,
            reduced=selection.reduced,
            backorders=selection.backorders,
            at=self.at,
        )
        return [extended]


class CloseOrder(OrderCommand, frozen=True, kw_only=True):
    """Close the order, or correct its outcome. `undelivered` holds the IDs of lost or returned parcels."""

    at: datetime
    undelivered: frozenset[str] = frozenset()

    def decide(self, order: Order) -> Events:
        outcome = outcome_of(order, self.undelivered)
        if order.closed == outcome:
            return []
        if order.closed:
            return [events.OutcomeCorrected(outcome=outcome, at=self.at)]
        if order.to_plan() or order.cancelling:
            raise CommandRefused("the order still has units to fulfill or cancel, so it cannot be closed yet")
        return [events.OrderClosed(outcome=outcome, at=self.at)]


# --- holds, and the changes that release them ---


class PlaceHold(OrderCommand, frozen=True, kw_only=True):
    """Put the order on hold. If the hold is not released by `until`, the order is cancelled.

    The command has no effect if a hold with this `name` (by default, the reason) is active.
    """

    reason: events.HoldReason
    note: Note
    by: str
    at: datetime
    until: datetime | None = None
    name: str = ""

    def decide(self, order: Order) -> Events:
        _require_open(order)
        if order.is_ending():
            raise CommandRefused("the order is being cancelled, so it cannot be put on hold")
        name = self.name or self.reason
        if name in order.holds:
            return []
        if self.until is not None and self.until <= self.at:
            raise CommandRefused("the hold's expiry time must not be in the past", field="until")
        return [
            events.HoldPlaced(
                reason=self.reason, note=self.note, by=self.by, at=self.at, until=self.until, name=self.name
            )
        ]


class ReleaseHold(OrderCommand, frozen=True, kw_only=True):
    """Release the hold with this `name` (by default, the reason)."""

    reason: events.HoldReason | None
    note: Note
    by: str
    at: datetime
    name: str = ""

    def decide(self, order: Order) -> Events:
        hold = order.holds.get(self.name or self.reason or "")
        return [_release(hold, self.note, self.by, self.at)] if hold else []


@redact_repr("token")
class ChangePaymentToken(OrderCommand, frozen=True, kw_only=True):
    """Replace the payment method and release the unnamed `AWAITING_PAYMENT` holds."""

    token: str
    by: str
    at: datetime
    unpaid: bool = False  # a shipped parcel is not paid, so even a closed order accepts a new payment method

    def decide(self, order: Order) -> Events:
        if not self.unpaid:
            _require_open(order)
        current_token = order.payment_tokens()[-1]
        if self.token == current_token:
            return []
        changed = events.PaymentTokenChanged(token=self.token, by=self.by, at=self.at)
        return [changed, *_release_unnamed(order, events.HoldReason.AWAITING_PAYMENT, self.by, self.at)]


class ChangeShippingAddress(OrderCommand, frozen=True, kw_only=True):
    """Change the shipping address. `person` is the order's complete personal data, with the new address."""

    person: Sealed
    country: str
    by: str
    at: datetime
    note: Note = ""
    handed_over: frozenset[str] = frozenset()
    keep_hold: bool = False

    def decide(self, order: Order) -> Events:
        if order.closed or not open_units(order, self.handed_over):
            raise CommandRefused(_TOO_LATE, code="too_late")
        changed = events.ShippingAddressChanged(
            person=self.person, country=self.country, by=self.by, at=self.at, note=self.note
        )
        if self.keep_hold:
            return [changed]
        return [changed, *_release_unnamed(order, events.HoldReason.INCORRECT_ADDRESS, self.by, self.at)]


def _require_open(order: Order) -> None:
    if order.closed:
        raise CommandRefused(
            f"the order is closed ({order.closed}), so this change is no longer possible", code="order_closed"
        )


def _release_unnamed(order: Order, reason: events.HoldReason, by: str, at: datetime) -> list[events.HoldReleased]:
    holds = [hold for hold in order.holds.values() if hold.reason is reason and not hold.is_named]
    return [_release(hold, "", by, at) for hold in holds]


def _release(hold: Hold, note: Note, by: str, at: datetime) -> events.HoldReleased:
    stored_name = "" if hold.name == hold.reason else hold.name  # events omit a name that is only the reason
    return events.HoldReleased(reason=hold.reason, note=note, by=by, at=at, name=stored_name)


# --- cancellation ---


class RequestCancellation(OrderCommand, frozen=True, kw_only=True):
    """Request the cancellation of `units`, or of the whole order if `units` is empty."""

    reason: events.CancelReason
    note: Note
    by: str
    at: datetime
    handed_over: frozenset[str] = frozenset()
    units: tuple[Units, ...] = ()
    is_stock_checked: bool = False  # only copied to `CancellationRequested`, which explains it

    def decide(self, order: Order) -> Events:
        if self.units:
            return self._request_for_lines(order)
        is_being_cancelled = order.cancelling and order.is_ending()
        is_cancelled = not order.assignments and not order.to_plan()
        if is_being_cancelled or is_cancelled:
            return []
        if open_units(order, self.handed_over):
            return [self._event(units=())]
        if order.cancellations:  # only shipped units remain, so this repeats an earlier cancellation
            return []
        if order.closed:
            raise CommandRefused(_TOO_LATE, code="too_late")
        return [_too_late_event(self.reason, self.by, self.at)]

    def _request_for_lines(self, order: Order) -> Events:
        """Request a partial cancellation, merged with any that is already pending."""
        assert order.placed is not None  # noqa: S101 - only placed orders get commands
        remaining = open_units(order, self.handed_over)
        cancellable = by_line(remaining)
        requested = by_line((*order.cancelling_units, *self.units))
        for line, quantity in sorted(requested.items()):
            if quantity > cancellable[line]:
                reason = _too_many_units_message(order.placed, line, cancellable[line])
                is_known = line in order.placed.lines_by_number()
                raise CommandRefused(reason, field="line", code="not_cancellable" if is_known else "not_found")
        if order.cancelling and order.is_ending():  # the pending cancellation already includes all units
            return []
        require_whole(order.placed.bundles, self.units)
        if requested == cancellable:
            requested = Counter()  # all open units: cancel the whole order, which also clears its holds
        skus = {units.line: units.sku for units in remaining}
        units = tuple(Units(line=line, sku=skus[line], quantity=requested[line]) for line in sorted(requested))
        return [self._event(units)]

    def _event(self, units: tuple[Units, ...]) -> events.CancellationRequested:
        event = events.CancellationRequested(reason=self.reason, note=self.note, by=self.by, at=self.at)
        return replace(event, units=units, is_stock_checked=self.is_stock_checked)


class CancelOpenLines(OrderCommand, frozen=True, kw_only=True):
    """Cancel the requested units that have not been handed over.

    The caller removes them from their parcels in the same transaction. If everything has shipped since the request, the
    result is `CancellationRefused`.
    """

    handed_over: frozenset[str]
    at: datetime

    def decide(self, order: Order) -> Events:
        """Complete the requested cancellation. The order must have no pending external calls."""
        if order.cancelling is None:
            return []
        if order.cancelling_units:
            assert order.placed is not None  # noqa: S101 - only placed orders get commands
            # If a box with a part of a bundle has left since the request, the rest of that bundle must ship too.
            units = common_units(order.cancelling_units, open_units(order, self.handed_over))
            units = subtract_units(units, loose_components(order.placed.bundles, units))
            selection = select_units(order, units, self.handed_over)
        else:
            parcels = tuple([assignment.fulfillment_id for assignment in open_assignments(order, self.handed_over)])
            selection = Selection(units=open_units(order, self.handed_over), stood_down=parcels)
        if not selection.units:
            return [_too_late_event(order.cancelling, "carrier", self.at)]
        return [
            events.LinesCancelled(
                units=selection.units,
                stood_down=selection.stood_down,
                reduced=selection.reduced,
                backorders=selection.backorders,
                reason=order.cancelling,
                at=self.at,
            )
        ]


def _too_many_units_message(placed: events.OrderPlaced, line: int, cancellable: int) -> str:
    """Say how many units of the line can be cancelled. For a component, report its bundle's line instead."""
    lines = placed.lines_by_number()
    if line not in lines:
        return f"there is no line {line}; the order has lines {min(lines)} to {max(lines)}"
    for bundle in placed.bundles:
        if line in bundle.numbers():
            cancellable //= bundle.components[line - bundle.first].quantity
            line = bundle.line.number
            break
    return Text(
        f"line {line} has ", plural(cancellable, "cancellable unit"), "; any others are already cancelled or shipped"
    )


def _too_late_event(reason: events.CancelReason, by: str, at: datetime) -> events.CancellationRefused:
    return events.CancellationRefused(reason=reason, why=_TOO_LATE, offered="return", by=by, at=at)
