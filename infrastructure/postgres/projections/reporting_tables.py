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
_PRODUCTS = load("products")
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
    languages = Table(
        "product_languages_v1",
        {"sku": "text", "language": "text", "name": "text", "position": "bigint"},
        key=["sku", "language"],
    )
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
        """Keep each SKU's latest name for staff, overall and by language. The name of an erased customer's line is "".

        Edits and replacement orders, whose total is 0, give no names, because earlier releases copied theirs from other
        customers' orders. Their SKUs get an empty name, as does a nameless download, which no stock record makes known.
        """
        nameless = (0, "", "")  # position, name and the owner of the customer's key
        latest: dict[str, tuple[int, str, str]] = {}
        by_language: dict[tuple[str, str], tuple[int, str, str]] = {}
        for envelope in events:
            event = envelope.event
            gives_names = envelope.kind is OrderPlaced and event.total.amount > 0
            for line in (*event.lines, *[bundle.line for bundle in event.bundles]):
                if line.name and gives_names:
                    named = (envelope.position, line.name, event.person.owner)
                    key = (line.sku, event.language or "")
                    latest[line.sku] = max(named, latest.get(line.sku, nameless))
                    by_language[key] = max(named, by_language.get(key, nameless))
                elif line.name or line.digital:
                    latest.setdefault(line.sku, nameless)
        columns = ("positions", "names", "owners")
        if by_language:  # a fixed order of tables and rows prevents deadlocks
            translated = [(*key, *by_language[key]) for key in sorted(by_language)]
            store.execute(_PRODUCTS["save_languages"], column_arrays(translated, "skus", "languages", *columns))
        if latest:
            rows = [(sku, *latest[sku]) for sku in sorted(latest)]
            store.execute(_PRODUCTS["save_names"], column_arrays(rows, "skus", *columns))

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
