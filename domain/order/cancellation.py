"""The cancellation of an order, or of single lines: what may be asked for, and which units it takes.

Of single lines it takes those units that cost the least to give up: first what nobody has planned yet, then what waits for stock, then what is in
the parcels that were planned last. A parcel goes on with the rest.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict, replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.commands import CancelOpenLines, RequestCancellation
from orderwright.domain.order.events import (
    Assignment,
    Backorder,
    CancellationRefused,
    CancellationRequested,
    CancelReason,
    LinesCancelled,
    OrderEvent,
)
from orderwright.domain.order.state import Order, assigned
from orderwright.domain.values import Units, without

TOO_LATE = "everything was handed over to the carrier"


class _Taken(Struct, frozen=True, kw_only=True):
    """What a cancellation takes, and what it leaves: see `LinesCancelled`."""

    units: tuple[Units, ...]
    stood_down: tuple[str, ...]
    reduced: tuple[Assignment, ...] = ()
    backorders: tuple[Backorder, ...] = ()


def _take(
    wanted: Sequence[Units], to_plan: Sequence[Units], backorders: Sequence[Backorder], open_: Sequence[Assignment]
) -> _Taken:
    """`to_plan` holds the units that wait for stock, too; `open_` are the assignments that can still be changed."""
    planned_later, left = _parted(to_plan, wanted)
    stood_down: list[str] = []
    reduced: list[Assignment] = []
    for assignment in reversed(open_):
        rest, left = _parted(assignment.units, left)
        if not rest:
            stood_down.append(assignment.fulfillment_id)
        elif rest != assignment.units:
            reduced.append(replace(assignment, units=rest))
    most = _by_line(planned_later)
    return _Taken(
        units=without(wanted, left),
        stood_down=tuple(stood_down),
        reduced=tuple(reduced),
        backorders=tuple(
            replace(one, units=replace(one.units, quantity=min(one.units.quantity, most[one.units.line])))
            for one in backorders
            if most[one.units.line]
        ),
    )


def _parted(units: Sequence[Units], wanted: Sequence[Units]) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """What a cancellation leaves of some units, and what it still has to take elsewhere."""
    rest = without(units, wanted)
    return rest, without(wanted, without(units, rest))


def request(command: RequestCancellation, order: Order) -> Sequence[OrderEvent]:
    """The events that follow from the wish. Raises `CommandRefused`."""
    if command.units:
        return _request_for_lines(command, order)
    if (order.cancelling and order.is_ending()) or _is_cancelled(order):
        return []
    if not open_units(order, command.handed_over):
        if order.cancellations:
            return []
        if order.closed:
            raise CommandRefused(TOO_LATE)
        return [_refused(command.reason, command.by, command.at)]
    return [CancellationRequested(reason=command.reason, note=command.note, by=command.by, at=command.at)]


def _request_for_lines(command: RequestCancellation, order: Order) -> Sequence[OrderEvent]:
    """What is being cancelled already is added to."""
    if order.cancelling and order.is_ending():
        return []
    left = open_units(order, command.handed_over)
    can, wanted = _by_line(left), _by_line((*order.cancelling_units, *command.units))
    for line, quantity in sorted(wanted.items()):
        if quantity > can[line]:
            raise CommandRefused(_too_many(order, line, can[line]), field="line")
    if wanted == can:
        wanted = Counter()  # the whole order, and its holds with it
    skus = {units.line: units.sku for units in left}
    units = tuple(Units(line=line, sku=skus[line], quantity=wanted[line]) for line in sorted(wanted))
    request = CancellationRequested(reason=command.reason, note=command.note, by=command.by, at=command.at, units=units)
    return [request]


def _too_many(order: Order, line: int, can: int) -> str:
    lines = {one.number for one in order.placed.lines} if order.placed else set()
    if line not in lines:
        return f"there is no line {line}; they are {min(lines)} to {max(lines)}"
    return f"{can or 'nothing'} of line {line} can still be cancelled; the rest is cancelled, or with the carrier"


def _by_line(units: Sequence[Units]) -> Counter[int]:
    total: Counter[int] = Counter()
    for some in units:
        total[some.line] += some.quantity
    return total


def _is_cancelled(order: Order) -> bool:
    return not order.assignments and not order.to_plan()


def _refused(reason: CancelReason, by: str, at: datetime) -> CancellationRefused:
    return CancellationRefused(reason=reason, why=TOO_LATE, offered="return", by=by, at=at)


def carry_out(command: CancelOpenLines, order: Order) -> Sequence[OrderEvent]:
    """Now that nobody outside is being asked about the order."""
    if order.cancelling is None:
        return []
    open_ = [a for a in order.assignments if a.fulfillment_id not in command.handed_over]
    if order.cancelling_units:
        taken = _take(order.cancelling_units, order.to_plan(), order.backorders, open_)
    else:
        every = tuple([a.fulfillment_id for a in open_])
        taken = _Taken(units=open_units(order, command.handed_over), stood_down=every)
    if not taken.units:
        return [_refused(order.cancelling, "carrier", command.at)]
    return [LinesCancelled(**asdict(taken), reason=order.cancelling, at=command.at)]


def open_units(order: Order, handed_over: frozenset[str]) -> tuple[Units, ...]:
    """All units that are neither cancelled nor handed over."""
    return order.to_plan() + tuple(assigned([a for a in order.assignments if a.fulfillment_id not in handed_over]))
