"""Whether the read models can be believed: the rows of the orders that moved last are compared with their events."""

from dataclasses import replace
from typing import TYPE_CHECKING

from orderwright.application.doctor.findings import Finding
from orderwright.domain.keys import decode_id

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime

CHECK = "order rows"
EVENTS = 500
ORDERS = 20


def examine(runtime: "Runtime") -> Finding:
    """A spoiled or emptied table shows here at once; `--verify-all` compares every row."""
    seen = next(one.position for one in runtime.storage.projections().status() if one.name == "order_summary")
    wrong = sorted(decode_id(order_id) for order_id in _moved_last(runtime) if _differs(runtime, order_id, seen))
    if wrong:
        why = f"what `orders list` says of {', '.join(wrong[:3])} is not what the events say"
        fix = "orderwright replay order_summary stock_levels"
        return Finding(check=CHECK, state="fail", why=why, fix=fix, promise="P19")
    return Finding(check=CHECK, state="ok", why="the latest are what their events say", promise="P19")


def _moved_last(runtime: "Runtime") -> list[str]:
    store = runtime.storage.store()
    latest = store.read_all(after=max(0, store.head() - EVENTS), limit=EVENTS, category="order")
    return list(dict.fromkeys(event.stream.removeprefix("order-") for event in reversed(latest)))[:ORDERS]


def _differs(runtime: "Runtime", order_id: str, seen: int) -> bool:
    """Once the projector, which has `seen` all events up to there, has seen those of the order."""
    summary, events = runtime.views.order(order_id)
    if max(event.position for event in events) > seen:
        return False
    row = runtime.views.queries().get_order(order_id)
    if row is not None and row.position > summary.position:
        return False
    return row != replace(summary, order_id=order_id, customer_id=events[0].event.customer)  # as tables have them
