"""Maintains the `overview` read model, which consists of several reporting tables.

The tables hold an index of orders by SKU, product names, the number of orders per minute, customer returns, and the
audit log. One projection updates them in a single pass over the events, which costs less than separate projections.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.application.projections.projection import Projection, SqlRowStore, Table
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.fulfillment import ParcelPrinted
from orderwright.domain.order import OrderClosed, OrderEdited, OrderPlaced
from orderwright.domain.process import StepFailed
from orderwright.domain.returns import status_after
from orderwright.infrastructure.postgres.database import column_arrays
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")
_SAVE_NAMES = load("products")["save_names"]
OPERATOR_PREFIXES = frozenset({"web", "cli"})
COUNTED: Mapping[type[Any], str] = {OrderPlaced: "accepted", OrderClosed: "closed", StepFailed: "died"}
EVENTS_WITH_ACTOR = frozenset[type[Any]](kind for kind in EVENT_TYPES.values() if "by" in kind.__struct_fields__)
EVENTS_WITH_ACTOR -= {ParcelPrinted}  # the access log lists each download


class Overview(Projection):
    """Maintains independent tables."""

    name = "overview"
    built_in = True
    decoded_types = EVENTS_WITH_ACTOR | {OrderPlaced, OrderEdited}
    has_shared_rows = True  # the names, and the counts by minute
    skus = Table("order_articles_v1", {"sku": "text", "placed_position": "bigint"}, key=["sku", "placed_position"])
    names = Table("product_names_v1", {"sku": "text", "name": "text", "position": "bigint"}, key=["sku"])
    rates = Table(
        "order_rates_v1",
        {"minute": "timestamptz", "accepted": "bigint", "closed": "bigint", "died": "bigint"},
        key=["minute"],
    )
    decisions = Table(
        "decisions_v1",
        {"position": "bigint", "at": "timestamptz", "who": "text", "stream": "text", "type": "text"},
        key=["position"],
    )
    returns = Table(
        "returns_v1",
        {"order_id": "text", "number": "integer", "status": "text", "position": "bigint"},
        key=["order_id", "number"],
    )

    def apply(self, store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        """Update the names and counts last: other partitions update the same rows and block until this commit."""
        skus = {
            (line.sku, envelope.position)
            for envelope in events
            if envelope.kind is OrderPlaced
            for line in envelope.event.lines_by_number().values()
        }
        store.insert(self.skus, sorted(skus))
        if added := [
            (item.stream, line.sku)
            for item in events
            if item.kind is OrderEdited
            for line in {*item.event.lines, *item.event.ordered_lines()}
        ]:
            store.execute(_SQL["add_skus"], column_arrays(added, "streams", "skus"))
        decisions = [
            (envelope.position, envelope.at, actor, envelope.stream, envelope.kind.__name__)
            for envelope in events
            if (actor := _actor(envelope))
        ]
        store.insert(self.decisions, decisions)
        statuses = {
            (envelope.subject, envelope.event.number): (status.value, envelope.position)
            for envelope in events
            if envelope.category == "returns" and (status := status_after(envelope.event))
        }
        store.upsert(self.returns, [key + row for key, row in statuses.items()])
        self._save_names(store, [envelope for envelope in events if envelope.kind in {OrderPlaced, OrderEdited}])
        self._count(store, [envelope for envelope in events if envelope.kind in COUNTED])

    @staticmethod
    def _save_names(store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        """Keep each SKU's latest name. A nameless download gets a row too, because no stock record makes it known."""
        latest: dict[str, tuple[int, str]] = {}
        for envelope in events:
            for line in (*envelope.event.lines, *[bundle.line for bundle in envelope.event.bundles]):
                if line.name or line.digital:
                    position = envelope.position if line.name else 0  # any name replaces an empty one
                    latest[line.sku] = max((position, line.name), latest.get(line.sku, (0, "")))
        if latest:
            rows = [(sku, *latest[sku]) for sku in sorted(latest)]  # a fixed order prevents deadlocks
            store.execute(_SAVE_NAMES, column_arrays(rows, "skus", "positions", "names"))

    @staticmethod
    def _count(store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        totals = Counter((envelope.at.replace(second=0, microsecond=0), COUNTED[envelope.kind]) for envelope in events)
        if minutes := sorted({minute for minute, _ in totals}):
            counts = {name: [totals[minute, name] for minute in minutes] for name in COUNTED.values()}
            store.execute(_SQL["add_rates"], {"minutes": minutes, **counts})


def _actor(envelope: EventEnvelope) -> str:
    """Return the actor to list in the audit log, or "" to omit the event."""
    if envelope.audit_actor is not None:
        return envelope.audit_actor
    # Dead-letter actions and commands of earlier releases name the operator only in the event.
    if envelope.kind in EVENTS_WITH_ACTOR and envelope.event.by.partition(":")[0] in OPERATOR_PREFIXES:
        return str(envelope.event.by)
    return ""
