"""In-memory fake of the dead letter store. The event store's lock serializes its transactions."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterGroup,
    DeadLetterRecord,
    Filter,
    FilterTerm,
    RejectedMessage,
    Resolution,
)
from tests.kit.memory.store import MemoryStore, MemoryTransaction


class MemoryDeadLetters:
    """Dead letter queries and transactions backed by a `MemoryStore`."""

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self._table = store.dead_letter_table

    def add(self, message: RejectedMessage) -> int:
        with self._store.transaction():
            return self._table.add_message(message)

    def page(
        self, wanted: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        matching = sorted(self._matching(wanted), key=lambda record: record.id, reverse=newest)
        remaining = [record for record in matching if (record.id < after if newest and after else record.id > after)]
        return [_without_body(record) for record in remaining[:limit]]

    def count(self, wanted: Filter) -> int:
        return len(list(self._matching(wanted)))

    def groups(self, wanted: Filter, *, limit: int = 100) -> Sequence[DeadLetterGroup]:
        members: dict[str, list[DeadLetterRecord]] = {}
        for record in self._matching(wanted):
            members.setdefault(record.group, []).append(record)
        groups = [_group(records) for records in members.values()]
        return sorted(groups, key=lambda group: (-group.letters, group.group))[:limit]

    def get(self, ids: Sequence[int]) -> Sequence[DeadLetterRecord]:
        with self._store.transaction():
            return self._table.get(ids)

    @contextmanager
    def transaction(self) -> Iterator["MemoryDeadLetterTransaction"]:
        with self._store.transaction():
            yield MemoryDeadLetterTransaction(self._store)

    def _matching(self, wanted: Filter) -> Iterable[DeadLetterRecord]:
        with self._store.transaction():
            return [record for record in self._table.all() if matches(wanted, record)]


class MemoryDeadLetterTransaction(MemoryTransaction):
    """A transaction that can also update dead letters."""

    def get_for_update(self, ids: Sequence[int]) -> Mapping[int, DeadLetterRecord]:
        return {record.id: _without_body(record) for record in self._store.dead_letter_table.get(ids)}

    def resolve(self, notes: Sequence[Resolution]) -> None:
        self._store.dead_letter_table.resolve(notes)

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Resolution) -> int:
        return self._store.dead_letter_table.copy(original, body, sha256, note)


def _without_body(record: DeadLetterRecord) -> DeadLetterRecord:
    return replace(record, body=None)


def _group(records: Sequence[DeadLetterRecord]) -> DeadLetterGroup:
    newest = max(records, key=lambda record: record.id)
    return DeadLetterGroup(
        group=newest.group,
        place=newest.location,
        cause=newest.cause,
        example=newest.reason,
        letters=len(records),
        first_died_at=min(record.first_died_at for record in records),
        died_at=max(record.died_at for record in records),
    )


def matches(criteria: Filter, record: DeadLetterRecord) -> bool:
    """Return whether the dead letter satisfies every condition."""
    return all(_term_matches(term, record) for term in criteria.terms)


def _term_matches(term: FilterTerm, record: DeadLetterRecord) -> bool:
    if term.field in {"since", "until"}:
        return (record.died_at >= term.values[0]) is (term.field == "since")  # type: ignore[operator] # a time
    value = _FIELD_GETTERS[term.field](record)
    if term.within:
        found = any(str(substring).lower() in str(value or "").lower() for substring in term.values)
    else:
        found = value in term.values
    return found is not term.negated


_FIELD_GETTERS: Mapping[str, Callable[[DeadLetterRecord], object]] = {
    "id": lambda record: record.id,
    "kind": lambda record: record.kind,
    "state": lambda record: record.state.value,
    "step": lambda record: record.run.step.value if record.run else None,
    "order": lambda record: record.run.order_id if record.run else None,
    "reason": lambda record: record.reason,
    "cause": lambda record: record.cause,
    "group": lambda record: record.group,
    "queue": lambda record: record.origin,
}
