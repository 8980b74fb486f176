"""Check that the projections count the money of a history as the domain does. Each message starts with a property's name."""

import json
from collections.abc import Iterator, Sequence
from operator import itemgetter
from random import Random
from types import SimpleNamespace

from msgspec import to_builtins

from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections.envelope import from_recorded
from orderwright.application.pipeline.projections.money_movements import MovementFinder
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.payment.movements import CAUSES, movements
from orderwright.domain.process.accounts.balance import balance
from orderwright.infrastructure.serialization.codec import encode
from tests.kit.checker.evidence import Evidence


def evidence_of(log: Sequence[RecordedEvent]) -> Evidence:
    """Return the events as the independent checker reads them."""
    rows = []
    for row in log:
        name, schema, data = encode(row.event)
        stored = {"type": name, "schema": schema, "data": json.loads(data), "meta": to_builtins(row.meta)}
        stored["recorded_at"] = row.recorded_at.isoformat()
        rows.append({"position": row.position, "stream": row.stream, "version": row.version, **stored})
    return Evidence({"events": rows})


def movement_problems(log: Sequence[RecordedEvent], rng: Random) -> Iterator[str]:
    """Compare `MovementFinder` with `movements`, from each position that changes its input and with random page sizes."""
    history = [(row.stream, row.event, row.position) for row in log if row.stream.startswith("payment-")]
    expected = list(movements(history))
    store = SimpleNamespace(
        read_streams=lambda streams, up_to: [row for row in history if row[0] in streams and row[2] <= up_to]
    )
    causes = [from_recorded(row) for row in log if type(row.event) in CAUSES]
    for first in range(len(causes)):
        finder, found, rest = MovementFinder(), [], causes[first:]
        while rest:
            size = rng.choice([1, 2, 3, 8, len(rest)])
            found += [(envelope.position, moved) for envelope, moved in finder.find(store, rest[:size])]
            rest = rest[size:]
        start = causes[first].position
        if sorted(found, key=itemgetter(0)) != (wanted := [item for item in expected if item[0] >= start]):
            extra, missing = [item for item in found if item not in wanted], [i for i in wanted if i not in found]
            yield f"movements: from position {start}, the pages yield {extra} instead of {missing}"
            return


def summary_problems(order_id: str, events: Sequence[RecordedEvent]) -> Iterator[str]:
    """Compare the order summary's `captured` with the balance."""
    events = sorted(events, key=lambda row: row.position)
    captured, received = fold_order(events).captured, balance(view_of(order_id, events)).received
    if captured != received:
        yield f"summary: {captured} captured, but the balance has received {received}"
