"""Reads inventory events from PostgreSQL and caches the resulting stock levels as snapshots.

The snapshots are optional. If the snapshot table is missing or inaccessible, Orderwright computes stock levels by
replaying all inventory events.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from typing import Any

from psycopg import ClientCursor
from psycopg import errors as pg

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.stock import BookingEvent, Stock, StockEvent, StockExpected
from orderwright.infrastructure.postgres.array_parameters import Integers, Texts
from orderwright.infrastructure.postgres.database import Connection, column_arrays, fetch_all
from orderwright.infrastructure.postgres.event_rows import decode_rows
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.reservations import PostgresReservations
from orderwright.infrastructure.serialization import codec, stock_snapshot

log = get_logger()
_SQL = load("stock")
_TABLE_UNAVAILABLE = (pg.UndefinedTable, pg.InsufficientPrivilege)


class PostgresStock:
    """Implements `StockStore`. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection
        self.reservations = PostgresReservations(connection)

    def snapshots(self, streams: Sequence[str]) -> Mapping[str, tuple[Stock, int]]:
        rows = self._query_snapshots("snapshots", {"streams": list(streams), "format": stock_snapshot.FORMAT})
        return {stream: (stock_snapshot.decode(state), version) for stream, version, state in rows}

    def save_snapshots(self, stocks: Mapping[str, tuple[Stock, int]]) -> None:
        rows = [(stream, version, stock_snapshot.encode(stock).decode()) for stream, (stock, version) in stocks.items()]
        columns = column_arrays(rows, "streams", "versions", "states")
        self._query_snapshots("save_snapshots", {**columns, "format": stock_snapshot.FORMAT})

    def events(self, after: Mapping[str, int], limit: int) -> Mapping[str, Sequence[StockEvent]]:
        arguments = {"streams": Texts(after), "after": Integers(after.values()), "most": limit}
        with self._connection() as connection:
            rows = fetch_all(connection, _SQL["events"], arguments)
        decode = codec.decode
        return {
            stream: [decode(name, schema, data) for _, name, schema, data in stream_rows]
            for stream, stream_rows in groupby(rows, key=itemgetter(0))
        }

    def recorded_events(self, stream: str, *, after: int, limit: int) -> Sequence[RecordedEvent]:
        arguments = {"stream": stream, "after": after, "up_to": after + limit}
        with self._connection() as connection:
            return decode_rows(connection.execute(_SQL["recorded_events"], arguments, binary=True, prepare=False))

    def booked(self, commands: Sequence[tuple[str, str]]) -> Mapping[str, StockEvent]:
        return {command: codec.decode(*event) for command, *event in self._look_up("booked", commands)}

    def versions(self) -> Mapping[str, int]:
        return dict(self._look_up("versions", ()))

    def skus_like(self, skus: Collection[str]) -> Collection[str]:
        with self._connection() as connection:
            return {sku for (sku,) in connection.execute(_SQL["skus_like"], {"skus": list(skus)}, prepare=False)}

    def moved_by(self, streams: Collection[str], time: datetime) -> Sequence[str]:
        return [stream for (stream,) in self._look_up("moved_by", [(stream, time) for stream in streams])]

    def versions_before(self, times: Mapping[str, datetime]) -> Mapping[str, int]:
        return dict(self._look_up("versions_before", times.items()))

    def bookings(self, after: Mapping[str, int]) -> Sequence[tuple[str, int, BookingEvent]]:
        rows = self._look_up("bookings", after.items())
        return [(stream, version, codec.decode(*event)) for stream, version, *event in rows]

    def released_parcels(self, times: Mapping[str, datetime]) -> Mapping[str, Sequence[str]]:
        return dict(self._look_up("released_parcels", self.versions_before(times).items()))

    def received(self, deliveries: Sequence[tuple[str, str]]) -> Mapping[tuple[str, str], int]:
        return {(stream, delivery): units for stream, delivery, units in self._look_up("received", deliveries)}

    def announcements(self, delivery: str) -> Mapping[str, StockExpected]:
        with self._connection() as connection:
            rows = connection.execute(_SQL["announcements"], {"delivery": delivery}, prepare=False)
            return {stream: codec.decode(*event) for stream, *event in rows}

    def warehouses(self) -> Sequence[str]:
        with self._connection() as connection:
            return [warehouse for (warehouse,) in connection.execute(_SQL["warehouses"], prepare=False)]

    def cursor_key(self) -> bytes:
        with self._connection() as connection:
            [(key,)] = connection.execute(_SQL["cursor_key"], prepare=False)
        return bytes(key)

    def snapshot_streams(self, after: str, limit: int) -> Sequence[str]:
        """Return a sorted page of the streams that have a snapshot."""
        arguments = {"after": after, "limit": limit, "format": stock_snapshot.FORMAT}
        return [stream for (stream,) in self._query_snapshots("snapshot_streams", arguments)]

    def _look_up(self, name: str, pairs: Collection[tuple[str, object]]) -> list[tuple[Any, ...]]:
        """Run a query that takes one value for each of several streams.

        Statistics are stale right after a large delivery, so the query forces index scans. The two statements share one
        round trip and its implicit transaction, which PostgreSQL allows only with client-side binding.
        """
        arguments = column_arrays(pairs, "streams", "values")
        with self._connection() as connection:
            query = ClientCursor(connection).mogrify(_SQL["force_index_scans"] + b";\n" + _SQL[name], arguments)
            cursor = connection.execute(query, prepare=False)
            cursor.nextset()
            return cursor.fetchall()

    def _query_snapshots(self, name: str, arguments: Mapping[str, Any]) -> list[tuple[Any, ...]]:
        with self._connection() as connection:
            try:
                # Not prepared, because a cached plan becomes slow as the table grows.
                cursor = connection.execute(_SQL[name], arguments, binary=True, prepare=False)
            except _TABLE_UNAVAILABLE as error:
                log.warning(
                    "stock is read without snapshots", reason=type(error).__name__, advice="orderwright migrate grants"
                )
                return []
            return cursor.fetchall() if cursor.description else []
