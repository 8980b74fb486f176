"""Maintains the read model that lists each order's unresolved problems, so that an operator can review them."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Annotated

from msgspec import Meta, json, to_builtins

from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.order_problems import (
    ROUTINE_BY_CONTENT,
    OrderProblems,
    find_problems,
    is_routine,
    linked_orders,
)
from orderwright.application.pipeline.projections.projection import SqlRowStore, Table
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.process.attention.order_problems import failure_item
from orderwright.domain.process.core.attention_item import Action, Item
from orderwright.domain.streams import ORDER_CATEGORIES
from orderwright.domain.text import Part, Text, encode_text
from orderwright.infrastructure.postgres.array_parameters import Texts
from orderwright.infrastructure.postgres.projections.order_histories import ORDERS_PER_READ, read_histories
from orderwright.infrastructure.postgres.projections.set_aside import COLUMNS, OrderProjection
from orderwright.infrastructure.postgres.projections.write_buffer import WriteBuffer
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.read_model_versions import VERSIONS

_SQL = load("attention")
_MAX_KEY_BYTES = 2_600  # a B-tree entry holds 2,704 bytes, including the kind and the time

_Row = tuple[object, ...]
_Bigint = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
_COLUMNS = json.Decoder(tuple[list[str], tuple[_Bigint | None, str | None], list[Action], dict[str, list[Part]]])


class Attention(OrderProjection):
    """Recomputes the problems of each changed order that has ever had an unusual event (the `watched` table)."""

    name = "attention"
    version = VERSIONS[name]
    categories = ORDER_CATEGORIES
    decoded_types = ROUTINE_BY_CONTENT
    watched = Table("attention_orders_v1", {"order_id": "text", "dismissed": "text[]"}, key=["order_id"])
    items = Table(
        "attention_items_v1",
        dict.fromkeys(["order_id", "key", "kind", "tag", "problem", "action", "command"], "text")
        | {"amount": "bigint", "currency": "text", "since": "timestamptz", "placed_position": "bigint"}
        | {"actions": "jsonb", "parts": "jsonb"},
        key=["order_id", "key"],
    )
    set_aside = Table("attention_set_aside_v1", COLUMNS, key=["order_id"])

    def __init__(self, position: int = 0) -> None:
        self._position = position

    def new_buffer(self) -> WriteBuffer:
        return _AttentionBuffer(self._position)

    def for_missed_events(self, position: int, /) -> "Attention":
        """Read the histories up to the position, because linked orders may have events after the missed ones."""
        return Attention(position)


class _AttentionBuffer:
    def __init__(self, position: int) -> None:
        self._changed: set[str] = set()
        self._unusual: set[str] = set()
        self._position = position

    def add(self, _store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        self._changed |= {event.subject for event in events}
        self._unusual |= {event.subject for event in events if not is_routine(event)}
        self._position = max(self._position, events[-1].position)

    def size(self) -> int:
        return len(self._changed)

    def save(self, store: SqlRowStore) -> None:
        watched = {order_id for (order_id,) in store.execute(_SQL["watched"], {"orders": Texts(self._changed)})}
        for order_ids in batches(sorted(watched | self._unusual), ORDERS_PER_READ):
            histories = _with_linked_orders(store, order_ids, up_to=self._position)
            problems = {order_id: _problems(order_id, histories) for order_id in histories}
            rows = [row for order_id, found in problems.items() for row in _rows(order_id, found, histories[order_id])]
            store.upsert(
                Attention.watched, [(order_id, sorted(problems[order_id].dismissed)) for order_id in order_ids]
            )
            store.execute(_SQL["clear"], {"orders": list(histories)}, prepare=False)
            store.insert(Attention.items, rows)


def _problems(order_id: str, histories: Mapping[str, Sequence[RecordedEvent]]) -> OrderProblems:
    """Return an order's problems. A failure of the rules becomes an item, so that the list continues."""
    try:
        return find_problems(order_id, histories)
    except DamagedOrder:
        raise
    except Exception as error:  # noqa: BLE001 - listed as an item
        return OrderProblems([(failure_item(order_id, error), histories[order_id][-1].recorded_at)])


def _rows(order_id: str, problems: OrderProblems, history: Sequence[RecordedEvent]) -> list[_Row]:
    """Return an order's rows. A failure to encode an item also becomes an item."""
    rows: dict[str, _Row] = {}
    for item, since in problems.items:
        try:
            rows[item.key] = _encode_item(order_id, item, since, history[0].position)
        except Exception as error:  # noqa: BLE001 - listed as an item
            failure = failure_item(order_id, error)
            rows[failure.key] = _encode_item(order_id, failure, since, history[0].position)
    return list(rows.values())


def _encode_item(order_id: str, item: Item, since: datetime, placed_position: int) -> _Row:
    """Return an item's row. Raise an exception if PostgreSQL would refuse it, or if a query could not decode it."""
    texts = (item.key, item.kind.value, item.tag, item.problem, item.action, item.command)
    amount = (item.amount.amount, item.amount.currency) if item.amount else (None, None)
    documents = to_builtins([item.actions, _parts(item)])
    encoded = json.encode([texts, amount, *documents], enc_hook=encode_text)
    _COLUMNS.decode(encoded)
    if rb"\u0000" in encoded.replace(rb"\\", b""):
        raise ValueError("the item contains a NUL character")
    if len(f"{order_id}{item.key}".encode()) > _MAX_KEY_BYTES:
        raise ValueError("the item's key is too long for an index")
    return (order_id, *texts, *amount, since, placed_position, *documents)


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
