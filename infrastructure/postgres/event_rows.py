"""Converts between Python objects and the PostgreSQL rows of the event store.

For writes, this module turns new events and job queue updates into query parameters. For reads, it turns rows into
events.

The parameters are arrays in PostgreSQL's binary format, which takes 1 to 2 microseconds per row to send. The text
format would take 40 microseconds per row.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import repeat
from operator import itemgetter
from struct import Struct, pack
from typing import Any

import psycopg
from psycopg.adapt import Dumper
from psycopg.pq import Format

from orderwright.application.ports.store import AppendRequest, AppendResult, LeaseOwner, RecordedEvent, find_duplicates
from orderwright.domain.streams import lock_key
from orderwright.infrastructure.serialization import codec

_INT4_OID = 23
_TEXT_OID = 25
_INT4_SIZE = 4
_HEADER = Struct(">5i")
_LENGTH = Struct(">i")
_EMPTY_INTEGER_ARRAY = _HEADER.pack(1, 0, _INT4_OID, 0, 1)
_EMPTY_TEXT_ARRAY = _HEADER.pack(1, 0, _TEXT_OID, 0, 1)


class Integers(list[int]):
    """An integer[] parameter without NULLs.

    psycopg's default encoding inspects every element and is three to seven times slower. The default encoding also
    picks smallint[], integer[] or bigint[] depending on the values. Each of those types would need a separate prepared
    statement for the same query.
    """


class Texts(list[str]):
    """A text[] parameter without NULLs."""


class _IntegerArrayDumper(Dumper):
    format = Format.BINARY
    oid = psycopg.adapters.types["int4"].array_oid

    def dump(self, obj: Integers) -> bytes:
        if not obj:
            return _EMPTY_INTEGER_ARRAY
        length_prefixed = [_INT4_SIZE] * (2 * len(obj))
        length_prefixed[1::2] = obj
        return pack(f">5i{len(length_prefixed)}i", 1, 0, _INT4_OID, len(obj), 1, *length_prefixed)


class _TextArrayDumper(Dumper):
    format = Format.BINARY
    oid = psycopg.adapters.types["text"].array_oid

    def dump(self, obj: Texts) -> bytes:
        if not obj:
            return _EMPTY_TEXT_ARRAY
        encoded = [text.encode() for text in obj]
        length_prefixed = [b""] * (2 * len(encoded))
        length_prefixed[0::2] = map(_LENGTH.pack, map(len, encoded))
        length_prefixed[1::2] = encoded
        return _HEADER.pack(1, 0, _TEXT_OID, len(encoded), 1) + b"".join(length_prefixed)


psycopg.adapters.register_dumper(Integers, _IntegerArrayDumper)
psycopg.adapters.register_dumper(Texts, _TextArrayDumper)

# The parameters of `append_units` by prefix: u = requests, c = version checks, e = events, s = settled jobs,
# w = new jobs, d = dropped jobs, v = revived jobs, n = orders to make due now. `unit` is the index of a request.
_COLUMNS = {
    "u": ("group", "command", "meta"),
    "c": ("unit", "stream", "expected"),
    "e": ("unit", "stream", "version", "type", "schema", "data"),
    "s": ("unit", "order", "step", "part", "ordinal", "epoch", "state", "due", "keep", "error", "park"),
    "w": ("unit", "order", "step", "part", "ordinal", "due", "carried", "dependency"),
    "d": ("unit", "order", "step", "part", "ordinal"),
    "v": ("unit", "order", "step", "part", "ordinal"),
    "n": ("unit", "order"),
}
# All other columns are sent as text, in which "" stands for NULL, and the statement converts them.
_INTEGER_COLUMNS = frozenset({"group", "unit", "expected", "version", "schema", "part", "ordinal", "keep", "carried"})


class AppendCall:
    """The arguments of one call of the SQL function `append_units`, which stores events and job changes.

    Requests with contradictory expected versions are marked as conflicts.
    """

    def __init__(self, requests: Sequence[AppendRequest], holder: LeaseOwner | None) -> None:
        self._tables: dict[str, list[tuple[Any, ...]]] = {name: [] for name in _COLUMNS}
        self._versions: dict[str, int] = {}
        self._locks: set[str] = set()
        self._owner = holder
        self._rejected: dict[int, AppendResult] = {}
        self._duplicates = find_duplicates(requests)
        groups = _dependency_groups(requests, self._duplicates)
        for index, request in enumerate(requests):
            if request.carried and holder is None:
                raise ValueError("`holder` is required when a request has `carried` jobs")
            if index in self._duplicates:
                self._tables["u"].append((groups[index], "", "{}"))
            else:
                self._add(index, request, groups[index])
        # This call does not lock these orders in advance, so it sorts them to prevent deadlocks.
        self._tables["n"].sort(key=itemgetter(1))

    def results(self, rejected: Mapping[int, AppendResult]) -> list[AppendResult]:
        """Return one result per request, given the database's rejections.

        A duplicate is rejected if its original is.
        """
        appended, repeated = AppendResult(outcome="appended"), AppendResult(outcome="repeated")
        rejections = {
            index: self._rejected.get(index, v) if v.outcome == "conflict" else v for index, v in rejected.items()
        }
        results = [rejections.get(index, appended) for index in range(len(self._tables["u"]))]
        for index, first in self._duplicates.items():
            results[index] = repeated if results[first] == appended else results[first]
        return results

    def arguments(self) -> dict[str, Any]:
        """Return the named parameters of the `append` statement."""
        columns: dict[str, Any] = {}
        for name, fields in _COLUMNS.items():
            rows = self._tables[name]
            values = zip(*rows, strict=True) if rows else repeat(())
            columns |= {
                f"{name}_{column}": (Integers if column in _INTEGER_COLUMNS else Texts)(column_values)
                for column, column_values in zip(fields, values, strict=False)
            }
        holder = self._owner
        return {
            "locks": Texts(self._locks),
            "holder": holder.id if holder else None,
            "epoch": holder.epoch if holder else None,
            **columns,
        }

    def _add(self, index: int, request: AppendRequest, group: int) -> None:
        self._locks.add(request.lock)
        command = "" if request.settled else request.meta.command_id
        if command:
            self._locks.add(f"command {command}")
        self._tables["u"].append((group, command, codec.encode_meta(request.meta).decode()))
        self._check_versions(index, request)
        for stream, event in request.events:
            version = self._versions[stream] = self._versions.get(stream, request.expected[stream]) + 1
            name, schema, data = codec.encode(event)
            self._tables["e"].append((index, stream, version, name, schema, data.decode()))
        self._add_job_changes(index, request)

    def _check_versions(self, index: int, request: AppendRequest) -> None:
        for stream, expected in request.expected.items():
            self._locks.add(lock_key(stream))
            written = self._versions.get(stream)
            if written is None:
                self._tables["c"].append((index, stream, expected))
            elif written != expected:
                self._rejected[index] = AppendResult(
                    outcome="conflict", stream=stream, expected=expected, current=written
                )
                self._tables["c"].append((index, stream, -1))

    def _add_job_changes(self, index: int, request: AppendRequest) -> None:
        for job in request.settled:
            key = job.key
            self._tables["s"].append(
                (
                    index,
                    key.order_id,
                    key.step,
                    key.part,
                    key.ordinal,
                    str(job.epoch),
                    job.state,
                    str(job.due_in.total_seconds()),
                    job.keep_attempt and not job.parked_on,
                    job.error[:2000],
                    job.parked_on,
                )
            )
        for desired in request.new_jobs:
            key = desired.key
            carried, due = key in request.carried, desired.due.isoformat() if desired.due else ""
            self._tables["w"].append((index, *key, due, carried, desired.dependency))
        for key in request.dropped:
            self._tables["d"].append((index, *key))
        for key in request.revived:
            self._tables["v"].append((index, *key))
        for order_id in request.due_now:
            self._tables["n"].append((index, order_id))


def _dependency_groups(requests: Sequence[AppendRequest], excluded: Container[int]) -> list[int]:
    """Return a group number per request, using union-find.

    A request that reads a stream joins the group of the earlier request that writes it.
    """
    parent = list(range(len(requests)))

    def root(index: int) -> int:
        while parent[index] != index:
            parent[index] = parent[parent[index]]
            index = parent[index]
        return index

    writer: dict[str, int] = {}
    for index, request in enumerate(requests):
        if index in excluded:
            continue
        for stream in request.expected:
            if (before := writer.get(stream)) is not None:
                parent[root(index)] = root(before)
        writer.update((stream, index) for stream, _ in request.events)
    return [root(index) for index in range(len(requests))]


def decode_rows(rows: Iterable[tuple[Any, ...]]) -> list[RecordedEvent]:
    """Decode rows of (position, stream, version, type, schema, data, meta, recorded_at)."""
    decode, decode_meta = codec.decode, codec.decode_meta
    return [
        RecordedEvent(
            position=position,
            stream=stream,
            version=version,
            event=decode(name, schema, data),
            meta=decode_meta(meta),
            recorded_at=at,
        )
        for position, stream, version, name, schema, data, meta, at in rows
    ]
