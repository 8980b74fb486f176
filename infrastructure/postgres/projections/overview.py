"""The read model `overview`: what people ask of all orders together, and no summary of one tells.

Which orders have an article, how many were accepted and closed in each minute, and who decided what. Each row is written once, or once a batch, so
this costs a fraction of what the summaries do; and one model costs less than three.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.order import OrderClosed, OrderPlaced
from orderwright.domain.process import StepFailed
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.tables import Table
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")
PEOPLE = frozenset({"web", "cli"})
"""How the names of people in events begin, up to a colon. What the program decides by itself is no decision here."""
COUNTED: Mapping[type[Any], str] = {OrderPlaced: "accepted", OrderClosed: "closed", StepFailed: "died"}
DECIDED = frozenset[type[Any]](kind for kind in EVENT_TYPES.values() if "by" in kind.__struct_fields__)


class Overview:
    """Three tables that have nothing to do with each other."""

    name = "overview"
    categories = frozenset({"order", "payment", "fulfillment", "process", "stock", "letter"})
    looks_into = DECIDED | {OrderPlaced}
    mixed = True  # the counts by minute
    articles = Table("order_articles_v1", {"sku": "text", "placed_position": "int8"}, keys=2)
    rates = Table("order_rates_v1", {"minute": "timestamptz", "accepted": "int8", "closed": "int8", "died": "int8"})
    decisions = Table(
        "decisions_v1", {"position": "int8", "at": "timestamptz", "who": "text", "stream": "text", "type": "text"}
    )
    tables = (articles, rates, decisions)

    def apply(self, connection: Connection, facts: Sequence[EventEnvelope]) -> None:
        """The counts come last: other partitions change them as well, and wait for the commit."""
        if articles := {(line.sku, f.position) for f in facts if f.kind is OrderPlaced for line in f.event.lines}:
            self.articles.insert(connection, sorted(articles))
        decided = (fact for fact in facts if fact.kind in DECIDED)
        if decisions := [_decision(fact) for fact in decided if fact.event.by.partition(":")[0] in PEOPLE]:
            self.decisions.insert(connection, decisions)
        self._count(connection, [fact for fact in facts if fact.kind in COUNTED])

    @staticmethod
    def _count(connection: Connection, facts: Sequence[EventEnvelope]) -> None:
        found = Counter((fact.at.replace(second=0, microsecond=0), COUNTED[fact.kind]) for fact in facts)
        if minutes := sorted({minute for minute, _ in found}):
            counts = {name: [found[minute, name] for minute in minutes] for name in COUNTED.values()}
            connection.execute(_SQL["add_rates"], {"minutes": minutes, **counts})


def _decision(fact: EventEnvelope) -> tuple[Any, ...]:
    return fact.position, fact.at, fact.event.by, fact.stream, fact.kind.__name__
