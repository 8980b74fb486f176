"""The command that sets the stock on hand to the result of a physical count."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple, Self

from orderwright.application.pipeline.commands.stock_command import StockContext, StockPlan, StockQuantityCommand
from orderwright.application.pipeline.commands.validation import not_negative
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.order_views import History, read_each
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.shipping.printouts import is_on_paper
from orderwright.domain.stock.counts import Comparison, compare, happened_at
from orderwright.domain.stock.transfers import count_notice
from orderwright.domain.streams import fulfillment_stream, require_order_id, split_fulfillment_id
from orderwright.domain.text import Text, product
from orderwright.domain.values import by_sku

MAX_AGE = timedelta(days=31)
MAX_CLOCK_SKEW = timedelta(minutes=1)
UNDATED_AGE = timedelta(days=1)  # how old a count without a time may be
REASON = "count"


@dataclass(frozen=True, kw_only=True)
class CountStock(StockQuantityCommand):
    """Set the stock on hand to a counted quantity, keeping the shipments and receipts since the count.

    If too few units remain for all orders, the orders that have progressed least lose their allocated stock first.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The number of units counted.
        at: When they were counted, with a time zone and at most 31 days ago. The default is now.
        packed_included: Whether the count includes the units in packed parcels. Required if a parcel with this SKU was
            recorded as packed. If false, the units of those parcels are added to the count. Units that staff picked
            without recording it are not added. If true, the count must include every picked unit whose parcel staff
            have not reported as shipped.
        confirm: Apply the count even if the change is unusually large, or if known movements could explain it: units on
            the pick list that it may have missed, an expected delivery, a later booking or, without `at`, the last day's
            shipments and receipts that followed the previous count.
    """

    operation = "count"
    records = stocks.StockCounted

    at: datetime | None = None
    packed_included: bool | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        not_negative(self.quantity, "quantity")
        if self.at and self.at.utcoffset() is None:
            raise CommandRefused(f"{self.at} needs a time zone, such as +00:00 for UTC", field="at")

    @classmethod
    def plan(cls, commands: Sequence[Self], context: StockContext) -> Sequence[StockPlan]:
        history = CountHistory(commands, context)
        return [history.assess(command).plan for command in commands]

    def is_dated(self) -> bool:
        """Return whether the caller has said when the units were counted."""
        return self.at is not None

    def conflict(self, earlier: stocks.StockCounted) -> str:
        if self.repeats(earlier, self.at if self.at and self.is_dated() else earlier.counted_at):
            return ""
        return Text(
            f"was counted with {earlier.quantity} units at ",
            earlier.counted_at,
            " under this key; use a new key for another count",
        )

    def repeats(self, earlier: stocks.StockCounted, at: datetime) -> bool:
        is_same_count = earlier.quantity == self.quantity and earlier.packed_included == self.packed_included
        return is_same_count and earlier.counted_at == at


class Assessment(NamedTuple):
    comparison: Comparison
    plan: StockPlan
    has_remark: bool = False  # the notice says more than how the stock changes


class CountHistory:
    """What happened to the counted SKUs since they were counted, and to the parcels that contained them."""

    def __init__(self, counts: Sequence[CountStock], context: StockContext) -> None:
        """Read the stock events since a day before each count, and the parcels whose units it may have missed."""
        self._context = context
        self._bundles = context.new_bundles(counts)
        self._parents = context.parents(counts)
        store = context.store
        oldest = context.now - MAX_AGE
        current = [count for count in counts if context.stock.version(count.stream()) and self._at(count) >= oldest]
        times = {count.stream(): self._at(count) - UNDATED_AGE for count in current}
        self._recent = _by_stream(store.read(store.stock.versions_before(times)) if times else ())
        # Units that a parcel released in the month before a count may still be in its box.
        released_since = {count.stream(): self._at(count) - MAX_AGE for count in current if not count.packed_included}
        self._released = store.stock.released_parcels(released_since) if released_since else {}
        streams = {_parcel_stream(name) for count in current for name in self._parcel_ids(count)}
        self._orders = read_each(store, set(map(require_order_id, streams)), History.of, streams=streams)

    def assess(self, count: CountStock) -> Assessment:
        """Compare a count with the records. Raises `CommandRefused` if it cannot be applied even when confirmed."""
        count.refuse_bundle(self._bundles)
        context = self._context
        stream = count.stream()
        if count.quantity > context.stock[stream].on_hand:  # a lower count removes what is left under a variation
            count.refuse_variation(self._parents)
        at = self._counted_at(count)
        stock = context.stock[stream]
        recent = self._events(count, since=count.at) if count.at else []
        packed = 0 if count.packed_included else self._packed_units(count, at)
        comparison = compare(count.quantity + packed, at, stock.on_hand, [(r.event, r.recorded_at) for r in recent])
        earlier = [row.event for row in recent if isinstance(row.event, stocks.StockCounted)]
        if earlier and count.repeats(earlier[-1], at) and not comparison.difference:
            return Assessment(comparison, StockPlan(notice="this count is already recorded"))
        counted = stocks.StockCounted(
            quantity=count.quantity,
            packed_included=count.packed_included,
            packed=packed,
            difference=comparison.difference,
            counted_at=at,
            by=context.actor,
            at=context.now,
        )
        adjust = stocks.Adjust(quantity=comparison.difference, reason=REASON, by=context.actor, at=context.now)
        remarks = [] if context.stock.version(stream) else ["the SKU is new at this warehouse"]
        changes: list[stocks.StockCommand] = [adjust, stocks.Record(event=counted)]
        if comparison.difference > 0 and comparison.arrived:  # the count may include the transfer's units
            request = stocks.StockCountRequested(delivery=comparison.arrived, at=context.now)
            changes.insert(0, stocks.Record(event=request))  # `counted` must stay last, to detect a repeat
            remarks.append(count_notice(count.sku, count.warehouse))
        shipped = 0
        receipts = []
        if not count.is_dated():
            earliest = at - UNDATED_AGE
            since = max(earliest, stock.corrections.counted_at or earliest)  # the last count has seen what came before
            rows = self._events(count, since)
            moved = [row.event for row in rows if since < happened_at(row.event, row.recorded_at) <= at]
            shipped = sum(
                event.quantity for event in moved if isinstance(event, stocks.StockShipped | stocks.StockSold)
            )
            receipts = [event.quantity for event in moved if isinstance(event, stocks.StockReceived)]
        plan = StockPlan(
            changes=[(stream, change) for change in changes],
            notice="; ".join([_explain(comparison, packed, stock), *remarks]),
            doubt=comparison.doubt(
                on_pick_list=self._units_on_pick_list(count, at, comparison),
                expected=sorted(stock.incoming),
                shipped=shipped,
                receipts=receipts,
            ),
            based_on={stream: context.stock.version(stream)},
            counted_parcels={
                name for name in stock.allocations if count.packed_included or self._parcel_at(name, context.now).packed
            },
        )
        return Assessment(comparison, plan, bool(remarks))

    def _at(self, count: CountStock) -> datetime:
        return min(count.at or self._context.now, self._context.now)

    def _counted_at(self, count: CountStock) -> datetime:
        now = self._context.now
        if count.at and not now - MAX_AGE <= count.at <= now + MAX_CLOCK_SKEW:
            problem = "in the future" if count.at > now else f"more than {MAX_AGE.days} days ago"
            raise CommandRefused(Text(count.at, f" is {problem}"), field="at")
        return self._at(count)

    def _events(self, count: CountStock, since: datetime) -> list[RecordedEvent]:
        """Return the SKU's recent events, except those that are newer than the loaded stock levels."""
        version = self._context.stock.version(count.stream())
        rows = self._recent.get(count.stream(), ())
        return [row for row in rows if row.version <= version and row.recorded_at >= since]

    def _later_shipments(self, count: CountStock) -> list[stocks.StockShipped]:
        return [row.event for row in self._events(count, self._at(count)) if isinstance(row.event, stocks.StockShipped)]

    def _parcel_ids(self, count: CountStock) -> set[str]:
        """Return the parcels that may have contained the SKU. Cancelled units stay in a box until it is unpacked."""
        shipped = {event.fulfillment_id for event in self._later_shipments(count)}
        return shipped.union(self._context.stock[count.stream()].allocations, self._released.get(count.stream(), ()))

    def _parcel_at(self, name: str, at: datetime) -> fulfillments.Fulfillment:
        """Return the parcel as it was at `at`. One that was created later is returned as just created."""
        stream = _parcel_stream(name)
        history = self._orders[require_order_id(stream)]
        if isinstance(history, DamagedOrder):
            raise CommandRefused(f"the count may include packed units of an order, and {history}")
        rows = (row for row in history.events if row.stream == stream)
        return fulfillments.DECIDER.fold(row.event for row in rows if row.recorded_at <= at or row.version == 1)

    def _packed_units(self, count: CountStock, at: datetime) -> int:
        """Return the units in packed parcels at `at`. Refuse a count that does not say whether it includes them."""
        parcels = [self._parcel_at(name, at) for name in self._parcel_ids(count)]
        units = sum(by_sku(parcel.packed).get(encode_id(count.sku), 0) for parcel in parcels if not parcel.has_left())
        if units and count.packed_included is None:
            raise CommandRefused(
                Text(product(count.sku, units), " were in packed parcels; say whether the count includes them"),
                field="packed_included",
            )
        return units

    def _units_on_pick_list(self, count: CountStock, at: datetime, comparison: Comparison) -> int:
        """Return the units that a warehouse had been asked to pick at `at`, except the packed ones added to the count.

        A count that includes the picked units can still lack a parcel that has left, whose report would deduct the units
        again. A warehouse service's parcel is exempt if its departure time corrects the count. Staff report no time, so
        their parcels are exempt only if the count is at most one unit short, which is usually a real loss. No parcel is
        exempt if an order would lose its units, because the order may cancel them.
        """
        stock = self._context.stock[count.stream()]
        is_trusted = count.packed_included and comparison.on_hand() >= stock.allocated
        reports_times = self._context.policy.setup_of(count.warehouse).reports_times
        has_times = reports_times and all(event.at for event in self._later_shipments(count))
        sku = encode_id(count.sku)
        units = 0
        for name in self._parcel_ids(count):
            parcel = self._parcel_at(name, at)
            if is_trusted and (has_times if parcel.pick else comparison.difference >= -1):
                continue
            is_held_box = not parcel.stood_down and (parcel.packed or is_on_paper(parcel))
            if (parcel.picking or is_held_box) and not parcel.has_left():
                added = 0 if count.packed_included else by_sku(parcel.packed).get(sku, 0)
                units += max(0, by_sku(parcel.units).get(sku, 0) - added)
        return units


def _explain(comparison: Comparison, packed: int, stock: stocks.Stock) -> str:
    parts = [f"{packed} more in packed parcels"] if packed else []
    if since := [f"{units:+} {kind}" for kind, units in comparison.since.items() if units]:
        parts.append(f"since the count: {', '.join(since)}")
    change = f"changes from {stock.on_hand} to" if comparison.difference else "stays at"
    return f"the stock on hand {change} {comparison.on_hand()}" + (f" ({'; '.join(parts)})" if parts else "")


def _parcel_stream(fulfillment_id: str) -> str:
    return fulfillment_stream(*split_fulfillment_id(fulfillment_id))


def _by_stream(rows: Sequence[RecordedEvent]) -> Mapping[str, Sequence[RecordedEvent]]:
    grouped = defaultdict(list)
    for row in rows:
        grouped[row.stream].append(row)
    return grouped
