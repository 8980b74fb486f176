"""`application.ports.store.StockStore` on Postgres.

Snapshots are a help and no truth: where their table is gone, or may not be used yet, everything is read from the first event.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from itertools import groupby
from operator import itemgetter
from typing import Any

import structlog
from psycopg import errors as pg

from orderwright.domain.stock import Stock, StockEvent
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.serialization import codec, stock_snapshot

log = structlog.get_logger()
_SQL = load("stock")
_NO_TABLE = (pg.UndefinedTable, pg.InsufficientPrivilege)


class PostgresStock:
    """Thread-safe. Everything may raise `StoreUnavailable`."""

    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection

    def snapshots(self, streams: Sequence[str]) -> Mapping[str, tuple[Stock, int]]:
        """See `application.ports.store.StockStore.snapshots`."""
        rows = self._ask("snapshots", {"streams": list(streams), "format": stock_snapshot.FORMAT})
        return {stream: (stock_snapshot.decode(state), version) for stream, version, state in rows}

    def keep(self, stocks: Mapping[str, tuple[Stock, int]]) -> None:
        """See `application.ports.store.StockStore.keep`."""
        columns = {
            "streams": list(stocks),
            "versions": [version for _, version in stocks.values()],
            "states": [stock_snapshot.encode(stock).decode() for stock, _ in stocks.values()],
        }
        self._ask("keep", {**columns, "format": stock_snapshot.FORMAT})

    def events(self, after: Mapping[str, int], most: int) -> Mapping[str, Sequence[StockEvent]]:
        """See `application.ports.store.StockStore.events`."""
        arguments = {"streams": list(after), "after": list(after.values()), "most": most}
        with self._connection() as connection:
            rows = connection.execute(_SQL["events"], arguments, binary=True).fetchall()
        decode = codec.decode
        return {
            stream: [decode(name, schema, data) for _, name, schema, data in some]
            for stream, some in groupby(rows, key=itemgetter(0))
        }

    def known(self, after: str, limit: int) -> Sequence[str]:
        """The streams that have a snapshot, in their order, from behind `after` on."""
        return [
            stream
            for (stream,) in self._ask("known", {"after": after, "limit": limit, "format": stock_snapshot.FORMAT})
        ]

    def _ask(self, name: str, arguments: Mapping[str, Any]) -> list[tuple[Any, ...]]:
        with self._connection() as connection:
            try:
                # Not prepared: a plan that was kept would not know how the table has grown.
                cursor = connection.execute(_SQL[name], arguments, binary=True, prepare=False)
            except _NO_TABLE as error:
                log.warning(
                    "stock is read without snapshots", reason=type(error).__name__, advice="orderwright migrate grants"
                )
                return []
            return cursor.fetchall() if cursor.description else []
