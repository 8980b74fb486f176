"""Maintains the read model that lists each order's unresolved problems, so that an operator can review them."""

from collections.abc import Sequence

from msgspec import to_builtins

from orderwright.application.concurrency.batches import batches
from orderwright.application.ports.store import RecordedEvent
from orderwright.application.projections.envelope import EventEnvelope
from orderwright.application.projections.order_problems import (
    ROUTINE_BY_CONTENT,
    dated_items,
    is_routine,
    linked_orders,
)
from orderwright.application.projections.projection import Projection, SqlRowStore, Table
from orderwright.domain.process.core.attention_item import Item
from orderwright.domain.streams import ORDER_CATEGORIES
from orderwright.domain.text import Part, Text
from orderwright.infrastructure.postgres.projections.order_histories import ORDERS_PER_READ, read_histories
from orderwright.infrastructure.postgres.queries import load

_SQL = load("attention")


class Attention(Projection):
    """Recomputes the problems of each changed order that has ever had an unusual event (the `watched` table)."""

    name = "attention"
    built_in = True
    categories = ORDER_CATEGORIES
    decoded_types = ROUTINE_BY_CONTENT
    watched = Table("attention_orders_v1", {"order_id": "text"}, key=["order_id"])
    items = Table(
        "attention_items_v1",
        dict.fromkeys(["order_id", "key", "kind", "tag", "problem", "action", "command"], "text")
        | {"amount": "bigint", "currency": "text", "since": "timestamptz", "placed_position": "bigint"}
        | {"actions": "jsonb", "parts": "jsonb"},
        key=["order_id", "key"],
    )

    def apply(self, store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        changed = list({event.subject for event in events})
        watched = {order_id for (order_id,) in store.execute(_SQL["watched"], {"orders": changed})}
        new = {event.subject for event in events if not is_routine(event)} - watched
        store.insert(self.watched, [(order_id,) for order_id in new])
        for order_ids in batches(sorted(watched | new), ORDERS_PER_READ):
            self._refresh(store, order_ids, up_to=events[-1].position)

    def _refresh(self, store: SqlRowStore, order_ids: list[str], *, up_to: int) -> None:
        histories = _with_linked_orders(store, order_ids, up_to=up_to)
        rows = []
        for order_id, history in histories.items():
            for item, since in dated_items(order_id, histories):
                texts = (item.key, item.kind.value, item.tag, item.problem, item.action, item.command)
                amount = (item.amount.amount, item.amount.currency) if item.amount else (None, None)
                documents = to_builtins([item.actions, _parts(item)])
                rows.append((order_id, *texts, *amount, since, history[0].position, *documents))
        store.execute(_SQL["clear"], {"orders": list(histories)}, prepare=False)
        store.insert(self.items, rows)


def _parts(item: Item) -> dict[str, tuple[Part, ...]]:
    """Return the parts of the item's sentences by column, except for plain strings."""
    texts = {"tag": item.tag, "problem": item.problem, "action": item.action}
    return {column: text.parts for column, text in texts.items() if isinstance(text, Text)}


def _with_linked_orders(store: SqlRowStore, order_ids: list[str], *, up_to: int) -> dict[str, list[RecordedEvent]]:
    """Return the histories of these orders and of all orders that are linked to them."""
    histories: dict[str, list[RecordedEvent]] = {}
    while order_ids:
        found = dict(read_histories(store, order_ids, up_to=up_to))
        histories |= found
        order_ids = sorted(set[str]().union(*map(linked_orders, found.values())) - histories.keys())
    return histories
