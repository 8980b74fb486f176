"""Dead letters in memory, with the same promises as those on Postgres; the store's one lock makes every decision alone."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from orderwright.application.ports.dead_letters import DeadLetterRecord, Filter, Group, Message, Note, matches
from tests.memory.store import MemoryStore, MemoryTransaction


class MemoryDeadLetters:
    """`application.ports.dead_letters.Letters`."""

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self._table = store.letters

    def keep(self, message: Message) -> int:
        """See `application.ports.dead_letters.Letters.keep`."""
        with self._store.transaction():
            return self._table.keep(message)

    def page(
        self, wanted: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        """See `application.ports.dead_letters.Letters.page`."""
        found = sorted(self._matching(wanted), key=lambda letter: letter.id, reverse=newest)
        beyond = [one for one in found if (one.id < after if newest and after else one.id > after)]
        return [_without_body(one) for one in beyond[:limit]]

    def count(self, wanted: Filter) -> int:
        """See `application.ports.dead_letters.Letters.count`."""
        return len(list(self._matching(wanted)))

    def groups(self, wanted: Filter, *, limit: int = 100) -> Sequence[Group]:
        """See `application.ports.dead_letters.Letters.groups`."""
        members: dict[str, list[DeadLetterRecord]] = {}
        for letter in self._matching(wanted):
            members.setdefault(letter.group, []).append(letter)
        groups = [_group(letters) for letters in members.values()]
        return sorted(groups, key=lambda one: (-one.letters, one.group))[:limit]

    def get(self, ids: Sequence[int]) -> Sequence[DeadLetterRecord]:
        """See `application.ports.dead_letters.Letters.get`."""
        with self._store.transaction():
            return self._table.get(ids)

    @contextmanager
    def deciding(self) -> Iterator["MemoryDecision"]:
        """See `application.ports.dead_letters.Letters.deciding`."""
        with self._store.transaction():
            yield MemoryDecision(self._store)

    def _matching(self, wanted: Filter) -> Iterable[DeadLetterRecord]:
        with self._store.transaction():
            return [letter for letter in self._table.all() if matches(wanted, letter)]


class MemoryDecision(MemoryTransaction):
    """`application.ports.dead_letters.Decision`."""

    def take(self, ids: Sequence[int]) -> Mapping[int, DeadLetterRecord]:
        """See `application.ports.dead_letters.Decision.take`."""
        return {letter.id: _without_body(letter) for letter in self._store.letters.get(ids)}

    def note(self, notes: Sequence[Note]) -> None:
        """See `application.ports.dead_letters.Decision.note`."""
        self._store.letters.note(notes)

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Note) -> int:
        """See `application.ports.dead_letters.Decision.copy`."""
        return self._store.letters.copy(original, body, sha256, note)


def _without_body(letter: DeadLetterRecord) -> DeadLetterRecord:
    return replace(letter, body=None)


def _group(letters: Sequence[DeadLetterRecord]) -> Group:
    newest = max(letters, key=lambda letter: letter.id)
    return Group(
        group=newest.group,
        place=newest.place,
        cause=newest.cause,
        example=newest.reason,
        letters=len(letters),
        first_died_at=min(letter.first_died_at for letter in letters),
        died_at=max(letter.died_at for letter in letters),
    )
