"""Helpers for corrupting a valid recorded history, as a bug or a lost write would."""

from copy import deepcopy
from typing import Any

from tests.kit.checker.evidence import Evidence, Row


class MutableEvidence:
    """A mutable copy of a test run's evidence."""

    def __init__(self, original: Evidence) -> None:
        self.tables: dict[str, list[Row]] = deepcopy(dict(original.tables))
        self.ledger: dict[str, list[Row]] = deepcopy(dict(original.ledger or {}))
        self.history: list[Row] = deepcopy(original.history or [])
        self.watched: list[Row] = deepcopy(original.watched or [])
        self.logs: dict[str, list[str]] = deepcopy(dict(original.logs or {}))

    def evidence(self) -> Evidence:
        return Evidence(self.tables, self.ledger, self.history, watched=self.watched or None, logs=self.logs or None)

    def history_entry(self, kind: str) -> Row:
        """Return the payload of the first history line of this kind."""
        return next(line[kind] for line in self.history if kind in line)

    def last_sample(self, key: str) -> Row:
        """Return the last observer sample that contains this key."""
        return next(sample for sample in reversed(self.watched) if key in sample)

    def event(self, kind: str, stream: str) -> Row:
        """Return the first event of this type whose stream name ends with `stream`."""
        return next(row for row in self.tables["events"] if row["type"] == kind and row["stream"].endswith(stream))

    def ledger_row(self, table: str, **criteria: Any) -> Row:
        return _find(self.ledger[table], criteria)

    def row(self, table: str, **criteria: Any) -> Row:
        return _find(self.tables[table], criteria)

    def remove_event(self, event: Row) -> None:
        """Remove an event and renumber the later versions of its stream."""
        self.tables["events"].remove(event)
        for row in self.tables["events"]:
            if row["stream"] == event["stream"] and row["version"] > event["version"]:
                row["version"] -= 1

    def insert_event(self, event: Row, after: Row, **changes: Any) -> Row:
        """Append a modified copy of `event` to its stream, at the global position following `after`."""
        new = deepcopy(event)
        new["data"] = {**new["data"], **changes.pop("data", {})}
        new.update(changes)
        for row in self.tables["events"]:
            row["position"] += 1 if row["position"] > after["position"] else 0
        versions = [row["version"] for row in self.tables["events"] if row["stream"] == new["stream"]]
        new["version"], new["position"] = max(versions, default=0) + 1, after["position"] + 1
        self.tables["events"].append(new)
        return new

    def last_event(self) -> Row:
        return max(self.tables["events"], key=lambda row: row["position"])


def _find(rows: list[Row], criteria: Row) -> Row:
    return next(row for row in rows if criteria.items() <= row.items())
