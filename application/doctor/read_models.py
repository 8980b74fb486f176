"""Whether the read models can be believed: the rows of the orders that moved last are compared with their events."""

from collections.abc import Iterable
from dataclasses import replace

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.store import Reader
from orderwright.application.projections.order_summary import fold_order
from orderwright.application.projections.read_models import ProjectionStatus, ReadModels
from orderwright.domain.keys import decode_id

CHECK = "order rows"
EVENTS = 500
ORDERS = 20


def examine(store: Reader, models: ReadModels, statuses: Iterable[ProjectionStatus]) -> Finding:
    """A spoiled or emptied table shows here at once; `--verify-all` compares every row."""
    seen = next(one.position for one in statuses if one.name == "order_summary")
    wrong = sorted(decode_id(order_id) for order_id in _moved_last(store) if _differs(store, models, order_id, seen))
    if wrong:
        why = f"what `orders list` says of {', '.join(wrong[:3])} is not what the events say"
        fix = "orderwright replay order_summary stock_levels"
        return Finding(check=CHECK, state="fail", why=why, fix=fix, promise="P19")
    return Finding(check=CHECK, state="ok", why="the latest are what their events say", promise="P19")


def _moved_last(store: Reader) -> list[str]:
    latest = store.read_all(after=max(0, store.head() - EVENTS), limit=EVENTS, category="order")
    return list(dict.fromkeys(event.stream.removeprefix("order-") for event in reversed(latest)))[:ORDERS]


def _differs(store: Reader, models: ReadModels, order_id: str, seen: int) -> bool:
    """Once the projector, which has `seen` all events up to there, has seen those of the order."""
    events = store.read_orders([order_id])
    summary = fold_order(events)
    if max(event.position for event in events) > seen:
        return False
    row = models.get_order(order_id)
    if row is not None and row.position > summary.position:
        return False
    return row != replace(summary, order_id=order_id, customer_id=events[0].event.customer)  # as tables have them
