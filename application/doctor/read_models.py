"""Health check that compares the read models with the event store. The check covers recently changed orders."""

from collections.abc import Iterable
from dataclasses import replace

from orderwright.application.doctor.findings import Finding
from orderwright.application.feed.reader import sample_latest
from orderwright.application.ports.store import EventReader
from orderwright.application.projections.order_summary import fold_order
from orderwright.application.projections.query_interface import ProjectionStatus, ReadModels
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import require_order_id

CHECK = "order rows"
SAMPLE_EVENTS = 500
SAMPLE_ORDERS = 20


def examine(store: EventReader, models: ReadModels, statuses: Iterable[ProjectionStatus]) -> Finding:
    """Detect a corrupted or emptied table from a sample. `--verify-all` compares every row."""
    checkpoint = next(status.position for status in statuses if status.name == "order_summary")
    mismatched = sorted(
        decode_id(order_id) for order_id in _recently_changed(store) if _differs(store, models, order_id, checkpoint)
    )
    if mismatched:
        why = f"the read model does not match the events for {', '.join(mismatched[:3])}"
        fix = "rebuild the read models with `orderwright replay order_summary stock_levels`"
        return Finding.fail(CHECK, why, fix=fix, promise="P19")
    return Finding.ok(CHECK, "the read model rows of recently changed orders match their events", promise="P19")


def _recently_changed(store: EventReader) -> list[str]:
    latest = sample_latest(store, "order", SAMPLE_EVENTS)  # another check reports a transaction that blocks readers
    return list(dict.fromkeys(require_order_id(event.stream) for event in reversed(latest)))[:SAMPLE_ORDERS]


def _differs(store: EventReader, models: ReadModels, order_id: str, checkpoint: int) -> bool:
    """Return whether the row differs from the events. Skips orders that have events after `checkpoint`."""
    events = store.read_orders([order_id])
    summary = fold_order(events)
    if max(event.position for event in events) > checkpoint:
        return False
    row = models.get_order(order_id)
    if row is not None and row.position > summary.position:
        return False
    return row != replace(summary, order_id=order_id, customer_id=events[0].event.customer)  # stored form
