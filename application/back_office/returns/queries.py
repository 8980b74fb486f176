"""Query product returns. The results contain no personal data."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from orderwright.application.pipeline.order_views import read_originals, readable_views, view_of
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.application.pipeline.projections.query_interface import ReadModels
from orderwright.application.pipeline.queries.point_in_time import order_events
from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.refund_outcome import RefundOutcome, refund_outcome
from orderwright.domain.public_model import PublicModel
from orderwright.domain.returns import ReplacementLinked, Resolution, ReturnStatus
from orderwright.domain.streams import returns_stream
from orderwright.domain.values import Money, by_line
from orderwright.domain.variations import as_named

PAGE = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class ReturnLine(PublicModel):
    """The units of one order line in a return, and what happened to those that arrived.

    A bundle has arrived once all of its components have. It counts as written off if any of them was.
    """

    line: int
    sku: str
    quantity: int
    restocked: int
    written_off: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ReturnEntry(PublicModel):
    """A customer return, or a claim for a parcel that was lost, damaged or returned to the sender."""

    order_id: str
    number: int
    status: ReturnStatus
    reason: str
    """A `ReturnReason`, a `ParcelProblem`, or `replacement_cancelled`."""
    parcel: int | None
    """For a claim, the number of the affected parcel."""
    warehouse: str
    lines: tuple[ReturnLine, ...]
    resolution: Resolution | None
    refunded: Money | None
    """What has gone back to the customer so far. It is None unless the return was settled with a refund."""
    fee: int
    replacement_id: str | None
    carrier: str | None
    tracking: str | None
    """The tracking number of the return label, once it is bought."""
    created_at: datetime
    refund_outcome: RefundOutcome | None = None
    """What became of the refund that the settlement approved."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReturnsQuery:
    store: EventReader
    models: ReadModels

    def of_order(self, order_id: str) -> list[ReturnEntry]:
        """Return an order's returns from the event store. Raises `CommandRefused` if the order does not exist."""
        view = read_originals(self.store, view_of(order_id, order_events(self.store, order_id)))
        return [return_entry(view, number) for number in view.returns.by_number]

    def recent(
        self, status: ReturnStatus | None = None, *, limit: int = 50, before: int | None = None
    ) -> Iterator[tuple[int, ReturnEntry]]:
        """Yield returns with their positions, latest status change first. `before` is the last position seen."""
        while limit > 0 and (page := self.models.returns(status, before=before, limit=min(limit, PAGE))):
            views = readable_views(self.store, {row[0] for row in page})
            for order_id, number, position in page:
                entry = return_entry(views[order_id], number) if order_id in views else None
                if entry and status in {None, entry.status}:  # the read model may lag
                    yield position, entry
                    limit -= 1
            before = page[-1][2]


def return_entry(view: OrderView, number: int) -> ReturnEntry:
    """Describe one return of an order. Raises `CommandRefused` if it does not exist.

    The view of a replacement order needs its `originals`, because the refund belongs to the order that was paid for.
    """
    item = view.returns.require(number)
    opened = item.opened
    settled = item.settlement
    outcome = refund_outcome(view, number)
    label = item.label.purchased
    bundles = view.placed.bundles
    lines = as_named(as_ordered(bundles, opened.units), view.placed.lines_by_number())
    arrived = by_line(item.restocked + item.written_off)
    restocked = by_line(item.restocked)
    for bundle in bundles:
        for counts in (arrived, restocked):
            counts[bundle.line.number] = whole = bundle.whole_in(counts)
            counts.subtract(by_line(bundle.units(whole)))
    arrived &= by_line(lines)  # without the components of a bundle that is still incomplete
    restocked &= arrived
    return ReturnEntry(
        order_id=decode_id(view.order_id),
        number=number,
        status=item.status,
        reason=item.reason,
        parcel=item.claim.parcel if item.claim else None,
        warehouse=opened.warehouse,
        lines=tuple(
            ReturnLine(
                line=units.line,
                sku=decode_id(units.sku),
                quantity=units.quantity,
                restocked=restocked[units.line],
                written_off=arrived[units.line] - restocked[units.line],
            )
            for units in lines
        ),
        resolution=settled.resolution if settled else None,
        refunded=view.money(outcome.refunded) if outcome else None,
        fee=settled.fee if settled else 0,
        replacement_id=decode_id(settled.replacement_id) if settled and settled.replacement_id else None,
        carrier=label.carrier if label else None,
        tracking=label.tracking if label else None,
        created_at=opened.at,
        refund_outcome=outcome,
    )


def replacement_links(store: EventReader, orders: Iterable[OrderPlaced]) -> dict[str, RecordedEvent]:
    """Return the `ReplacementLinked` events of these orders by encoded ID.

    A replacement order always has a total of zero, so other orders are not looked up.
    """
    free = {returns_stream(order.order_id): order.order_id for order in orders if not order.total.amount}
    events = store.read(dict.fromkeys(free, 0)) if free else ()
    return {free[recorded.stream]: recorded for recorded in events if isinstance(recorded.event, ReplacementLinked)}
