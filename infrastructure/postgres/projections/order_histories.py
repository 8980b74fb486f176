"""Read whole orders inside a projector's transaction, for the rows that a single event cannot update."""

from collections import defaultdict
from collections.abc import Iterator

from orderwright.application.pipeline.order_views import empty_view
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections.envelope import StreamNameCache
from orderwright.application.pipeline.projections.projection import SqlRowStore
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.process import OrderStreamEvent, OrderView, extend
from orderwright.domain.streams import require_order_id
from orderwright.infrastructure.postgres.event_rows import decode_rows
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.serialization import codec

ORDERS_PER_READ = 500
_SQL = load("attention")


def read_histories(
    store: SqlRowStore, order_ids: list[str], *, up_to: int
) -> Iterator[tuple[str, list[RecordedEvent]]]:
    """Yield each order's ID and its events up to a position. Raises `DamagedOrder`."""
    for batch in batches(order_ids, ORDERS_PER_READ):
        histories = defaultdict[str, list[RecordedEvent]](list)
        streams = StreamNameCache()
        for recorded in decode_rows(store.execute(_SQL["histories"], {"orders": batch, "up_to": up_to}, binary=True)):
            histories[streams[recorded.stream][1]].append(recorded)
        yield from histories.items()


def read_views(store: SqlRowStore, order_ids: list[str], *, up_to: int) -> Iterator[OrderView]:
    """Yield each order's state at a position. This costs less than its history, because it needs no metadata."""
    for batch in batches(order_ids, ORDERS_PER_READ):
        streams = defaultdict[str, list[OrderStreamEvent]](list)
        stored = store.execute(_SQL["payloads"], {"orders": batch, "up_to": up_to}, binary=True)
        for stream, name, schema, data in stored:
            streams[stream].append(codec.decode(name, schema, data))
        views = {order_id: empty_view(order_id) for order_id in batch}
        for stream, events in streams.items():
            order_id = require_order_id(stream)
            views[order_id] = extend(views[order_id], stream, events)
        yield from views.values()
