"""Read the related orders that the journal needs when replacements collect an order's cash on delivery."""

from collections.abc import Iterator, Sequence

from orderwright.application.back_office.reports.outside_journal import Entry, Replacement, entries
from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView
from orderwright.domain.returns import ReplacementLinked, ReturnSettled


def related_entries(
    store: HistoryStore, order_id: str, history: Sequence[RecordedEvent]
) -> Iterator[tuple[RecordedEvent, OrderView, Entry]]:
    """Yield the order's entries. For a replacement, also yield those of the original order, which its events can cause."""
    if original := _original(store, history):
        yield from entries(order_id, history, original=original)
        order_id = original.order_id
        history = _read(store, order_id)
    yield from entries(order_id, history, replacements=list(_replacements(store, history)))


def _replacements(store: HistoryStore, history: Sequence[RecordedEvent], first_id: str = "") -> Iterator[Replacement]:
    """Yield the replacements that list their cash themselves, including the replacements of replacements."""
    if not any(isinstance(each.event, OrderPlaced) and each.event.cash_on_delivery for each in history):
        return
    replacement_ids = [each.event.replacement_id for each in history if isinstance(each.event, ReturnSettled)]
    for order_id in filter(None, replacement_ids):
        events = _read(store, order_id)
        original = _original(store, events)
        if original and not original.process.shop.reports_payment():
            [link] = [each.event for each in events if isinstance(each.event, ReplacementLinked)]
            receipts = [(cause, entry.received) for cause, _, entry in entries(order_id, events, original=original)]
            yield Replacement(order_id, first_id=first_id or order_id, to_collect=link.to_collect, receipts=receipts)
        yield from _replacements(store, events, first_id or order_id)


def _original(store: HistoryStore, history: Sequence[RecordedEvent]) -> OrderView | None:
    """Return the order whose cash this replacement collects, as it was before the replacement.

    If a shop's order has changed its payment rules, a repeated replacement keeps those of the first one.
    """
    for recorded in history:
        if isinstance(recorded.event, ReplacementLinked) and recorded.event.to_collect:
            order_id = recorded.event.paid_order_id
            earlier = [each for each in store.read_orders([order_id]) if each.position < recorded.position]
            original = view_of(order_id, earlier)
            if recorded.event.order_id != order_id:
                first = _original(store, store.read_orders([recorded.event.order_id]))
                if first and first.process.shop.is_paid_later() != original.process.shop.is_paid_later():
                    return first
            return original
    return None


def _read(store: HistoryStore, order_id: str) -> list[RecordedEvent]:
    return sorted(store.read_orders([order_id]), key=lambda recorded: recorded.position)
