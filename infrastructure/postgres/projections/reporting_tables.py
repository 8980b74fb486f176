"""Maintains the `overview` read model, which consists of several reporting tables.

The tables hold an index of orders by SKU, product names, the number of orders per minute, customer returns, and the
audit log. One projection updates them in a single pass over the events, which costs less than separate projections.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.projection import SqlRowStore, Table
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.fulfillment import ParcelPrinted
from orderwright.domain.order import OrderClosed, OrderEdited, OrderPlaced
from orderwright.domain.process import StepFailed
from orderwright.domain.returns import status_after
from orderwright.infrastructure.postgres.array_parameters import Integers
from orderwright.infrastructure.postgres.database import column_arrays
from orderwright.infrastructure.postgres.projections.set_aside import COLUMNS, OrderProjection
from orderwright.infrastructure.postgres.projections.write_buffer import WriteBuffer
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.read_model_versions import VERSIONS

_SQL = load("read_models")
_PRODUCTS = load("products")
OPERATOR_PREFIXES = frozenset({"web", "cli"})
COUNTED: Mapping[type[Any], str] = {OrderPlaced: "accepted", OrderClosed: "closed", StepFailed: "died"}
EVENTS_WITH_ACTOR = frozenset[type[Any]](kind for kind in EVENT_TYPES.values() if "by" in kind.__struct_fields__)
EVENTS_WITH_ACTOR -= {ParcelPrinted}  # the access log lists each download


class Overview(OrderProjection):
    """Maintains independent tables. A rebuild may omit the events that are not decoded, counted or audited."""

    name = "overview"
    version = VERSIONS[name]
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
    set_aside = Table("overview_set_aside_v1", COLUMNS, key=["order_id"])

    def new_buffer(self) -> WriteBuffer:
        return _OverviewBuffer()


class _OverviewBuffer:
    def __init__(self) -> None:
        self._skus: set[tuple[str, int]] = set()
        self._added_skus: set[tuple[str, str]] = set()
        self._decisions: list[tuple[object, ...]] = []
        self._returns: dict[tuple[str, int], tuple[str, int]] = {}
        self._names: dict[str, tuple[int, str, str]] = {}
        self._languages: dict[tuple[str, str], tuple[int, str, str]] = {}
        self._counts = {kind: defaultdict[datetime, int](int) for kind in COUNTED}

    def add(self, _store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        for envelope in events:
            kind = envelope.kind
            event = envelope.event
            if kind is OrderPlaced:
                for line in event.lines_by_number().values():
                    self._skus |= {(line.sku, envelope.position), (line.variation or line.sku, envelope.position)}
                self._add_names(envelope)
            elif kind is OrderEdited:
                for line in (*event.lines, *event.ordered_lines()):
                    self._added_skus |= {(envelope.stream, line.sku), (envelope.stream, line.variation or line.sku)}
                self._add_names(envelope)
            elif envelope.category == "returns" and (status := status_after(event)):
                self._returns[envelope.subject, event.number] = (status.value, envelope.position)
            may_have_actor = envelope.audit_actor or kind in EVENTS_WITH_ACTOR
            if may_have_actor and (actor := _actor(envelope)):
                self._decisions.append((envelope.position, envelope.at, actor, envelope.stream, kind.__name__))
            if kind in COUNTED:
                self._counts[kind][envelope.at.replace(second=0, microsecond=0)] += 1

    def size(self) -> int:
        """Leave out the names, which the number of SKUs limits."""
        counts = sum(map(len, self._counts.values()))
        return len(self._skus) + len(self._added_skus) + len(self._decisions) + len(self._returns) + counts

    def save(self, store: SqlRowStore) -> None:
        """Update the names and counts last: other partitions update the same rows and block until this commit."""
        store.insert(Overview.skus, sorted(self._skus))
        if self._added_skus:
            store.execute(_SQL["add_skus"], column_arrays(self._added_skus, "streams", "skus"))
        store.insert(Overview.decisions, self._decisions)
        store.upsert(Overview.returns, [key + row for key, row in self._returns.items()])
        self._save_names(store)
        if minutes := sorted(set[datetime]().union(*self._counts.values())):
            counts = {
                column: Integers([self._counts[kind].get(minute, 0) for minute in minutes])
                for kind, column in COUNTED.items()
            }
            store.execute(_SQL["add_rates"], {"minutes": minutes, **counts})

    def _add_names(self, envelope: EventEnvelope) -> None:
        """Keep each SKU's latest name for staff, overall and by language. The name of an erased customer's line is "".

        Edits and replacement orders, whose total is 0, give no names, because earlier releases copied theirs from other
        customers' orders. Their SKUs get an empty name, as does a nameless download, which no stock record makes known.
        """
        nameless = (0, "", "")  # position, name and the owner of the customer's key
        event = envelope.event
        gives_names = envelope.kind is OrderPlaced and event.total.amount > 0
        for line in (*event.lines, *[bundle.line for bundle in event.bundles]):
            if line.name and gives_names:
                named = (envelope.position, line.name, event.person.owner)
                key = (line.sku, event.language or "")
                self._names[line.sku] = max(named, self._names.get(line.sku, nameless))
                self._languages[key] = max(named, self._languages.get(key, nameless))
            elif line.name or line.digital:
                self._names.setdefault(line.sku, nameless)

    def _save_names(self, store: SqlRowStore) -> None:
        columns = ("positions", "names", "owners")
        if self._languages:  # a fixed order of tables and rows prevents deadlocks
            translated = [(*key, *self._languages[key]) for key in sorted(self._languages)]
            store.execute(_PRODUCTS["save_languages"], column_arrays(translated, "skus", "languages", *columns))
        if self._names:
            rows = [(sku, *self._names[sku]) for sku in sorted(self._names)]
            store.execute(_PRODUCTS["save_names"], column_arrays(rows, "skus", *columns))


def _actor(envelope: EventEnvelope) -> str:
    """Return the actor to list in the audit log, or "" to omit the event."""
    if envelope.audit_actor is not None:
        return envelope.audit_actor
    # Dead-letter actions and commands of earlier releases name the operator only in the event.
    if envelope.kind in EVENTS_WITH_ACTOR and envelope.event.by.partition(":")[0] in OPERATOR_PREFIXES:
        return str(envelope.event.by)
    return ""
