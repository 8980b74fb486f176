"""The checker's input: everything recorded during a test run, as plain rows.

    tables    the final database contents and server state (`server_locks`, `server_sessions`, `queues`, ...)
    ledger    the records of the external services
    history   client requests, injected failures and operator actions; each line has one of the keys
              `order_id`, `sample`, `mark`, `planted`, `action`, `read` or `resources`
    watched   the observer's samples of the tables during the run
    logs      the log lines of every process, by file name

All values are JSON, so the evidence can be saved to one file and checked again on any machine.
"""

import re
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import Any

from tests.kit.checker.decryption import Keys

Row = dict[str, Any]
_FULFILLMENT = re.compile(r"(.+)\+([1-9]\d*)")


@dataclass(frozen=True, slots=True)
class Event:
    """One row of the event log."""

    position: int
    stream: str
    version: int
    type: str
    schema: int
    data: Row
    meta: Row
    recorded_at: str

    @property
    def category(self) -> str:
        return self.stream.partition("-")[0]

    @property
    def subject(self) -> str:
        """The stream name without its category: an order ID, a fulfillment ID, or a warehouse and SKU."""
        return self.stream.partition("-")[2]

    @property
    def surcharge(self) -> int:
        """The number of the edit to whose payment the event belongs, or 0."""
        return surcharge_of(self.data.get("key", "")) if self.category == "payment" else 0

    @property
    def order_id(self) -> str:
        """The ID of the order that the event concerns, or an empty string."""
        if self.category in {"letter", "reservation"}:
            return ""
        if self.category == "stock":
            fulfillment = str(self.data.get("fulfillment_id", ""))
            return str(self.data.get("order_id") or fulfillment.rpartition("+")[0])
        return split_fulfillment(self.subject)[0] if self.category == "fulfillment" else self.subject


def parse_timestamp(text: str) -> datetime:
    """Parse a timestamp in PostgreSQL's JSON format."""
    return datetime.fromisoformat(text)


def surcharge_of(key: str) -> int:
    """Return the number of the edit whose payment has this idempotency key, or 0 for any other key."""
    match = re.fullmatch(r"[^:]+:surcharge-(\d+):(auth|capture|void):1", key)
    return int(match[1]) if match else 0


def is_upfront(fulfillment_id: str) -> bool:
    """Return whether the ID names the capture of a whole order before its allocation, and so no parcel."""
    return fulfillment_id.endswith("+e0+0")


def split_fulfillment(fulfillment_id: str) -> tuple[str, int]:
    """Split a fulfillment ID into the order ID and the parcel number, which is 0 if absent."""
    match = _FULFILLMENT.fullmatch(fulfillment_id)
    return (match[1], int(match[2])) if match else (fulfillment_id, 0)


@dataclass(frozen=True)
class Evidence:
    """The recorded data of one test run.

    `tables` and `ledger` are keyed by table name and omit tables that do not exist. A source is None if it was not
    recorded.
    """

    tables: Mapping[str, list[Row]]
    ledger: Mapping[str, list[Row]] | None = None
    history: list[Row] | None = None
    watched: list[Row] | None = field(default=None, kw_only=True)
    logs: Mapping[str, list[str]] | None = field(default=None, kw_only=True)
    whole: bool = field(default=True, kw_only=True)

    @cached_property
    def events(self) -> list[Event]:
        """All events in the global order."""
        return [Event(**row) for row in sorted(self.tables["events"], key=lambda row: row["position"])]

    @cached_property
    def keys(self) -> Keys:
        """The keys that decrypt personal data."""
        return Keys(self.rows("person_keys"))

    @cached_property
    def streams(self) -> dict[str, list[Event]]:
        """Each stream in the order of its versions."""
        streams = defaultdict[str, list[Event]](list)
        for event in self.events:
            streams[event.stream].append(event)
        return {name: sorted(events, key=lambda event: event.version) for name, events in streams.items()}

    @cached_property
    def orders(self) -> dict[str, list[Event]]:
        """The events of each order, including its stock events, in the global order."""
        orders = defaultdict[str, list[Event]](list)
        for event in self.events:
            if event.order_id:
                orders[event.order_id].append(event)
        return dict(orders)

    def of_type(self, *types: str) -> list[Event]:
        return [event for event in self.events if event.type in types]

    def rows(self, table: str) -> list[Row]:
        """Return the rows of a table, or an empty list if it does not exist."""
        return self.tables.get(table, [])

    def checkpoints(self) -> list[Row]:
        """Return the checkpoint of each read model or partition, skipping rows that only hold a partition count."""
        return [row for row in self.rows("checkpoints") if row["position"] is not None]

    def ledger_rows(self, table: str) -> list[Row]:
        """Return the rows of a ledger table."""
        if self.ledger is None:
            raise MissingEvidence("no ledger")
        return self.ledger.get(table, [])

    def require_history(self) -> list[Row]:
        if self.history is None:
            raise MissingEvidence("no history")
        return self.history

    def history_entries(self, kind: str) -> list[Row]:
        """Return the payloads of the history lines of one kind, such as `planted`."""
        return [line[kind] for line in self.require_history() if kind in line]

    def require_samples(self) -> list[Row]:
        """Return the observer's samples in chronological order."""
        if self.watched is None:
            raise MissingEvidence("no observer samples")
        return self.watched

    def require_logs(self) -> Mapping[str, list[str]]:
        if self.logs is None:
            raise MissingEvidence("no logs")
        return self.logs

    @cached_property
    def snapshot_time(self) -> datetime:
        """The database time at which the tables were read or, if unknown, the time of the last event."""
        rows = self.rows("moment")
        return parse_timestamp(rows[0]["at"] if rows else self.events[-1].recorded_at)


class MissingEvidence(Exception):
    """An invariant cannot be checked because its evidence was not provided."""
