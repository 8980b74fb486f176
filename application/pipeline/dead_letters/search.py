"""Filter and group dead letters by their errors, including the part that a service wrote.

That part is stored only in the order's events, encrypted with the customer's key, so the database cannot search it.
This module decrypts it in memory and sends only dead letter IDs to the database. It keeps nothing between calls.

A decrypted error has its own group ID. That is a keyed hash, so a URL or a log that contains it reveals no text.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.order_views import readable
from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterGroup,
    DeadLetterRecord,
    DeadLetterStore,
    Filter,
    FilterTerm,
)
from orderwright.application.pipeline.ports.encryption import REDACTED_PLACEHOLDER, KeyStore
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.domain.errors import Misconfigured
from orderwright.domain.outside_text import PLACEHOLDER
from orderwright.domain.personal import CustomerIdentity, Note, Sealed
from orderwright.domain.process import ServiceMessageReceived, process_stream

PAGE_SIZE = 500
GROUP_ID_LENGTH = 12
"""The length of a decrypted error's group ID. The database's group IDs have eight digits."""
_ENCRYPTED = FilterTerm("reason", (PLACEHOLDER,), within=True)
_QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")
_VARYING = re.compile(
    r"(?<![A-Za-z0-9_+/-])(?![1-5][0-9][0-9](?![A-Za-z0-9_+/-]))[A-Za-z_+/-]*[0-9][A-Za-z0-9_+/-]*(?:\.[0-9][A-Za-z0-9_+/-]*)*"
)


class Selection(NamedTuple):
    """A filter for the database, and the number of dead letters that it omits because their errors are unreadable."""

    criteria: Filter
    unsearched: int = 0


@dataclass(frozen=True, slots=True)
class DeadLetterSearch:
    """Searches for one reader. `keys` is None if that reader may not see personal data."""

    dead_letters: DeadLetterStore
    store: EventReader
    keys: Callable[[], KeyStore] | None

    def select(self, criteria: Filter, *, after: int = 0, limit: int | None = None) -> Selection:
        """Replace the terms about the error with the IDs of the dead letters that match them.

        A caller that reads only one page passes its `after` and `limit`, so that the search stops at the page's end.
        """
        terms = [term for term in criteria.terms if needs_error_text(term)]
        if not terms:
            return Selection(criteria)
        others = [term for term in criteria.terms if term not in terms]
        ids = []
        unsearched = 0
        for record in self._scan(others, after):
            results = [_matches(term, record) for term in terms]
            if all(results):
                ids.append(record.id)
            elif False not in results:
                unsearched += 1
            if len(ids) == limit:
                break
        return Selection(Filter((*others, FilterTerm("id", tuple(ids)))), unsearched)

    def groups(self, criteria: Filter, *, limit: int) -> Sequence[DeadLetterGroup]:
        """Group the dead letters of a filter from `select` by cause, largest group first."""
        if self.keys is None:
            return self.dead_letters.groups(criteria, limit=limit)
        members = defaultdict(list)
        for record in self._scan([*criteria.terms, _ENCRYPTED]):
            members[record.group].append(record)
        readable = Filter((*criteria.terms, replace(_ENCRYPTED, negated=True)))
        groups = [*self.dead_letters.groups(readable, limit=limit), *map(_group, members.values())]
        return sorted(groups, key=lambda group: (-group.letters, group.group))[:limit]

    def decrypt(self, records: Sequence[DeadLetterRecord]) -> list[DeadLetterRecord]:
        """Return the dead letters with their whole errors and the groups of those, if the reader has the keys."""
        encrypted = [record for record in records if record.run and PLACEHOLDER in record.reason]
        keys = self._usable_keys() if encrypted else None
        if keys is None:
            return list(records)
        notes = self._notes(encrypted)
        keys.fetch(note.owner for note in notes.values() if isinstance(note, Sealed))
        decrypted = list(records)
        for index, record in enumerate(records):
            if record.run and record.id in notes:
                with omitting_damaged_key(record.run.order_id):
                    decrypted[index] = _decrypted(record, notes[record.id], keys)
        return decrypted

    def _scan(self, terms: Sequence[FilterTerm], after: int = 0) -> Iterator[DeadLetterRecord]:
        while page := self.dead_letters.page(Filter(tuple(terms)), after=after, limit=PAGE_SIZE):
            yield from self.decrypt(page)
            after = page[-1].id

    def _usable_keys(self) -> KeyStore | None:
        """Return None also without the master key, and for a database login that may not read the customers' keys."""
        try:
            keys = self.keys() if self.keys else None
        except Misconfigured:
            return None
        return keys if keys and keys.placeholder != REDACTED_PLACEHOLDER else None

    def _notes(self, records: Sequence[DeadLetterRecord]) -> dict[int, Note]:
        """Return the last message that each job received before it failed, by dead letter ID."""
        by_job = {(process_stream(record.run.order_id), *record.run[1:]): record for record in records if record.run}
        notes = {}
        order_ids = {record.run.order_id for record in records if record.run}
        histories = readable(self.store, order_ids, lambda _, events: events, streams=map(process_stream, order_ids))
        for recorded in chain.from_iterable(histories.values()):
            event = recorded.event
            if isinstance(event, ServiceMessageReceived):
                record = by_job.get((recorded.stream, event.step, event.part, event.ordinal))
                if record and recorded.recorded_at <= record.died_at:
                    notes[record.id] = event.note
        return notes


def needs_error_text(term: FilterTerm) -> bool:
    """Return whether a term can depend on the encrypted part of an error."""
    names_decrypted_group = term.field == "group" and any(len(str(value)) == GROUP_ID_LENGTH for value in term.values)
    return term.field == "reason" or names_decrypted_group


def normalize_reason(reason: str) -> str:
    """Mask quoted strings and words with digits, except status codes, like the SQL function `letter_words`."""
    return _VARYING.sub("#", _QUOTED.sub("*", reason[:500]))


def _matches(term: FilterTerm, record: DeadLetterRecord) -> bool | None:
    """Return None if the answer depends on text that is still encrypted."""
    if term.within:
        is_found = any(str(value).lower() in record.reason.lower() for value in term.values)
    else:
        is_found = (record.reason if term.field == "reason" else record.group) in term.values
    if not is_found and PLACEHOLDER in record.reason:
        return None
    return is_found != term.negated


def _decrypted(record: DeadLetterRecord, note: Note, keys: KeyStore) -> DeadLetterRecord:
    reason = record.reason.replace(PLACEHOLDER, keys.decrypt_note(note))
    digest = keys.lookup(CustomerIdentity(message=f"group {record.location} {normalize_reason(reason)}"))
    return replace(record, reason=reason, group=digest.hex()[:GROUP_ID_LENGTH])


def _group(records: Sequence[DeadLetterRecord]) -> DeadLetterGroup:
    newest = records[-1]
    return DeadLetterGroup(
        group=newest.group,
        place=newest.location,
        cause=newest.cause,
        example=newest.reason,
        letters=len(records),
        first_died_at=min(record.first_died_at for record in records),
        died_at=max(record.died_at for record in records),
    )
