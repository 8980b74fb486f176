"""In-memory fake of the dead letter store. The event store's lock serializes its transactions."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from orderwright.application.ports.dead_letters import DeadLetterRecord, Filter, Group, Message, Note, matches
from tests.memory.store import MemoryStore, MemoryTransaction


class MemoryDeadLetters:
    """Dead letter queries and transactions backed by a `MemoryStore`."""

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self._table = store.letters

    def keep(self, message: Message) -> int:
        with self._store.transaction():
            return self._table.keep(message)

    def page(
        self, wanted: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        matching = sorted(self._matching(wanted), key=lambda record: record.id, reverse=newest)
        remaining = [record for record in matching if (record.id < after if newest and after else record.id > after)]
        return [_without_body(record) for record in remaining[:limit]]

    def count(self, wanted: Filter) -> int:
        return len(list(self._matching(wanted)))

    def groups(self, wanted: Filter, *, limit: int = 100) -> Sequence[Group]:
        members: dict[str, list[DeadLetterRecord]] = {}
        for record in self._matching(wanted):
            members.setdefault(record.group, []).append(record)
        groups = [_group(records) for records in members.values()]
        return sorted(groups, key=lambda group: (-group.letters, group.group))[:limit]

    def get(self, ids: Sequence[int]) -> Sequence[DeadLetterRecord]:
        with self._store.transaction():
            return self._table.get(ids)

    @contextmanager
    def deciding(self) -> Iterator["MemoryDecision"]:
        with self._store.transaction():
            yield MemoryDecision(self._store)

    def _matching(self, wanted: Filter) -> Iterable[DeadLetterRecord]:
        with self._store.transaction():
            return [record for record in self._table.all() if matches(wanted, record)]


class MemoryDecision(MemoryTransaction):
    """A transaction that can also update dead letters."""

    def take(self, ids: Sequence[int]) -> Mapping[int, DeadLetterRecord]:
        return {record.id: _without_body(record) for record in self._store.letters.get(ids)}

    def note(self, notes: Sequence[Note]) -> None:
        self._store.letters.note(notes)

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Note) -> int:
        return self._store.letters.copy(original, body, sha256, note)


def _without_body(record: DeadLetterRecord) -> DeadLetterRecord:
    return replace(record, body=None)


def _group(records: Sequence[DeadLetterRecord]) -> Group:
    newest = max(records, key=lambda record: record.id)
    return Group(
        group=newest.group,
        place=newest.place,
        cause=newest.cause,
        example=newest.reason,
        letters=len(records),
        first_died_at=min(record.first_died_at for record in records),
        died_at=max(record.died_at for record in records),
    )
