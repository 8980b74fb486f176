"""Integrity checks, which verify the event store and compare the read models and stock snapshots with it.

By default, only recently changed orders are compared. `doctor --verify-all` reads the whole event store.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.application.pipeline.damaged_orders import DamagedOrder, IncompleteRead
from orderwright.application.pipeline.feed.reader import LogReader, Progress, sample_latest
from orderwright.application.pipeline.order_views import read_each, view_of
from orderwright.application.pipeline.ports.health_queries import OrderDiagnosis
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent, StockStore
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.application.pipeline.projections.query_interface import Difference, ProjectionStatus, ReadModels
from orderwright.domain.errors import Poison
from orderwright.domain.id_encoding import decode_id, shell_quote_id
from orderwright.domain.stock import Ledger, Stock
from orderwright.domain.streams import require_order_id, split_fulfillment_id

SAMPLE_CHECK = "order read model"
SAMPLE_EVENTS = 500
SAMPLE_ORDERS = 20
SNAPSHOT_PAGE_SIZE = 1000
_REPAIR = 'follow "Repair a damaged order" in the runbook, or run the Orderwright version that wrote the event'


class Snapshots(StockStore, Protocol):
    def snapshot_streams(self, after: str, limit: int) -> Sequence[str]:
        """Return a page of the streams that have a snapshot."""


def examine_sample(store: EventReader, models: ReadModels, statuses: Iterable[ProjectionStatus]) -> Finding:
    """Detect a corrupted or emptied table from a sample. `--verify-all` compares every row."""
    checkpoint = next(status.position for status in statuses if status.name == "order_summary")
    try:
        order_ids = _recently_changed(store)
    except IncompleteRead as error:
        order_ids = [error.order_id]
    results = read_each(store, order_ids, lambda order_id, events: _differs(events, models, order_id, checkpoint))
    if damaged := [str(result) for result in results.values() if isinstance(result, DamagedOrder)]:
        return Finding.fail(SAMPLE_CHECK, "; ".join(damaged[:3]), fix=_REPAIR, promise="P4")
    mismatched = sorted(decode_id(order_id) for order_id, differs in results.items() if differs)
    if mismatched:
        why = f"the read model does not match the events for {', '.join(mismatched[:3])}"
        fix = "rebuild the read models with `orderwright replay order_summary stock_levels`"
        return Finding.fail(SAMPLE_CHECK, why, fix=fix, promise="P19")
    return Finding.ok(SAMPLE_CHECK, "the read model rows of recently changed orders match their events", promise="P19")


def examine_all(
    store: EventReader,
    stock: Snapshots,
    diagnosis: OrderDiagnosis,
    verify_read_models: Callable[[], Sequence[Difference]],
    on_progress: Progress,
) -> Iterator[Finding]:
    """Verify all events, streams, tracking numbers, stock allocations, snapshots and read model rows."""
    unreadable = _first_unreadable(store, on_progress)
    if unreadable is not None:
        yield unreadable
        return
    yield Finding.ok("events", "all events are readable", promise="P4")
    yield _streams(diagnosis.broken_streams())
    yield _tracking(diagnosis.shared_tracking())
    yield _stock(store, on_progress)
    yield examine_snapshots(stock)
    yield _read_models(verify_read_models())


def examine_snapshots(stock: Snapshots) -> Finding:
    """Replay every stock stream that has a snapshot and report the first mismatch."""
    if stream := next(_mismatched_streams(stock), None):
        why = f"the snapshot of {stream} does not match its events"
        fix = "run `TRUNCATE stock_snapshots;` in PostgreSQL, then restart the workers, which rebuild the snapshots"
        return Finding.fail("stock snapshots", why, fix=fix, promise="P11")
    return Finding.ok("stock snapshots", "all stock snapshots match their events", promise="P11")


def _recently_changed(store: EventReader) -> list[str]:
    latest = sample_latest(store, "order", SAMPLE_EVENTS)  # another check reports a transaction that blocks readers
    return list(dict.fromkeys(require_order_id(event.stream) for event in reversed(latest)))[:SAMPLE_ORDERS]


def _differs(events: Sequence[RecordedEvent], models: ReadModels, order_id: str, checkpoint: int) -> bool:
    """Return whether the row differs from the events. Skips orders that have events after `checkpoint`."""
    view_of(order_id, events)  # names the order if its events contradict each other
    summary = fold_order(events)
    if max(event.position for event in events) > checkpoint:
        return False
    row = models.get_order(order_id)
    if row is not None and row.position > summary.position:
        return False
    return row != replace(summary, order_id=order_id, customer_id=events[0].event.customer)  # stored form


def _first_unreadable(store: EventReader, on_progress: Progress) -> Finding | None:
    log = LogReader(store)
    try:
        for page in log.pages():
            on_progress(page[-1].position, log.end)
    except Poison as error:
        return Finding.fail("events", str(error), fix=_REPAIR, promise="P4")
    return None


def _streams(broken: Sequence[str]) -> Finding:
    if broken:
        why = f"event versions are missing or duplicated in {', '.join(map(decode_id, broken))}"
        fix = "the events table was modified manually: restore it from a backup"
        return Finding.fail("event streams", why, fix=fix, promise="P15")
    return Finding.ok("event streams", "no event stream has gaps in its version numbers", promise="P15")


def _tracking(shared: Mapping[str, Sequence[str]]) -> Finding:
    """Report duplicate tracking numbers. This is only a warning, because carriers reuse numbers after months."""
    if shared:
        number, parcels = next(iter(shared.items()))
        why = f"the carrier issued tracking number {number} for {' and '.join(map(decode_id, parcels))}"
        order_id = shell_quote_id(split_fulfillment_id(parcels[-1])[0])
        fix = (
            f"put the order on hold with `orderwright orders hold {order_id}`, and ask the carrier which "
            "parcel has this number"
        )
        return Finding.warn("tracking numbers", why, fix=fix)
    return Finding.ok("tracking numbers", "no duplicates")


def _stock(store: EventReader, on_progress: Progress) -> Finding:
    differences = reconcile_stock(store, on_progress=on_progress)
    if first := next(differences, None):
        why = (
            f"the stock records do not match the orders ({1 + sum(1 for _ in differences)} differences); the "
            f"first difference is {first.kind} {first.subject}"
        )
        return Finding.fail("stock", why, fix="list the differences with `orderwright reconcile`", promise="P11")
    return Finding.ok("stock", "the stock allocated to each parcel matches the parcel's contents", promise="P11")


def _read_models(differences: Sequence[Difference]) -> Finding:
    if reasons := [str(difference.row["reason"]) for difference in differences if difference.side == "unreadable"]:
        fix = f"fix the error of a custom projection. For a damaged event, {_REPAIR}"
        return Finding.fail("read models", f"a replay fails: {reasons[0]}", fix=fix, promise="P19")
    if differences:
        names = ", ".join(sorted({difference.projection for difference in differences}))
        fix = f"rebuild the read models with `orderwright replay {names.replace(',', '')}`"
        why = f"read models do not match the events: rows differ in {names}"
        return Finding.fail("read models", why, fix=fix, promise="P19")
    return Finding.ok("read models", "all read model rows match the events", promise="P19")


def _mismatched_streams(stock: Snapshots) -> Iterator[str]:
    after = ""
    while streams := stock.snapshot_streams(after, SNAPSHOT_PAGE_SIZE):
        after = streams[-1]
        for stream, (state, version) in stock.snapshots(streams).items():
            ledger = Ledger()
            while ledger.version < version:
                limit = min(SNAPSHOT_PAGE_SIZE, version - ledger.version)
                for event in stock.events({stream: ledger.version}, limit)[stream]:
                    ledger.apply(event)
            if _comparable(ledger.stock()) != _comparable(state):
                yield stream


def _comparable(stock: Stock) -> tuple[Stock, list[str]]:
    """Add the order of the backorder queue, which mapping equality ignores."""
    return stock, list(stock.backorders)
