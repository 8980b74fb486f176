"""Seal what earlier releases stored in plain text: orders with their notes, and dead letters.

Each event becomes the event of today that means the same, so every stream folds as before. What is done is seen in the data, so whoever was stopped, or
killed, goes on by saying it again; orders come in and are worked on meanwhile.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from msgspec.structs import replace

from orderwright.application.ports.codec import EventCodec
from orderwright.application.ports.encryption import CustomerKey, KeyStore
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.order import OrderPlaced
from orderwright.domain.personal import CustomerIdentity, Sealed

AT_ONCE = 500
FEW = 20
"""Messages at a time: each may be of 2.5 MiB."""
PROGRAMS = ("risk", "timer", "payment", "carrier", "backorder")
"""Who writes notes without being a person."""
NOTED = tuple(sorted(name for name, event in EVENT_TYPES.items() if "note" in event.__struct_fields__))


class Stored(Protocol):
    """An event as the database has it."""

    @property
    def position(self) -> int: ...
    @property
    def stream(self) -> str: ...
    @property
    def type(self) -> str: ...
    @property
    def schema(self) -> int: ...
    @property
    def data(self) -> str: ...


class Plain(Protocol):
    """What is in plain text."""

    def events(self, noted: Sequence[str], programs: Sequence[str], *, after: int, limit: int) -> Sequence[Any]: ...
    def customers(self, order_ids: Sequence[str]) -> Mapping[str, str]: ...
    def letters(self, ids: Sequence[int]) -> Mapping[int, str]: ...
    def seal(self, events: Sequence[Any], customers: Mapping[str, str]) -> None: ...


class PlainLetters(Protocol):
    """Dead letters in plain text."""

    def seal_messages(self, limit: int) -> int: ...
    def plain_notes(self, *, after: int, limit: int) -> Sequence[Any]: ...
    def seal_notes(self, notes: Mapping[int, Sealed]) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class LegacyDataEncryptor:
    """`run` returns how many letters, events and notes it sealed."""

    plain: Plain
    letters: PlainLetters
    safe: KeyStore
    codec: EventCodec
    on_progress: Callable[[int, int], object]
    stopping: Callable[[], bool]

    def run(self) -> int:
        done = 0
        for some in self._all():
            done += some
            self.on_progress(done, done)
            if self.stopping():
                break
        return done

    def _all(self) -> Iterator[int]:
        """Messages first: what was said about them is sealed with their keys."""
        while sealed_now := self.letters.seal_messages(FEW):
            yield sealed_now
        after = 0
        while page := self.plain.events(NOTED, PROGRAMS, after=after, limit=AT_ONCE):
            after = page[-1].position
            yield self._seal(page)
        after = 0
        while notes := self.letters.plain_notes(after=after, limit=AT_ONCE):
            after = notes[-1].letter_id
            yield self._seal_notes(notes)

    def _seal_notes(self, notes: Sequence[Any]) -> int:
        customers = self.plain.customers([note.order_id for note in notes if note.order_id])
        owners = {note.letter_id: note.owner or customers.get(note.order_id, "") for note in notes}
        said = {note.letter_id: self.safe.note(owners[note.letter_id], note.reason) for note in notes}
        closed = {letter_id: note for letter_id, note in said.items() if isinstance(note, Sealed)}
        self.letters.seal_notes(closed)
        return len(closed)

    def _seal(self, page: Sequence[Any]) -> int:
        events = {stored.position: self.codec.decode(stored.type, stored.schema, stored.data) for stored in page}
        placed = {event.order_id: event for event in events.values() if isinstance(event, OrderPlaced)}
        keys = dict(zip(placed, self.safe.keys_of([self._who(event) for event in placed.values()]), strict=True))
        owners = self._owners(page) | {order_id: key.owner for order_id, key in keys.items()}
        changed = []
        for stored in page:
            event = events[stored.position]
            if isinstance(event, OrderPlaced):
                event = sealed(event, keys[event.order_id])
            elif owner := owners.get(_about(stored.stream)):
                event = replace(event, note=self.safe.note(owner, event.note))
            else:
                continue  # about an order that there never was
            _, schema, data = self.codec.encode(event)
            changed.append(stored._replace(schema=schema, data=data.decode()))
        if changed:
            self.plain.seal(changed, {order_id: key.owner for order_id, key in keys.items()})
        return len(changed)

    def _who(self, placed: OrderPlaced) -> CustomerIdentity:
        person = self.safe.person(placed.person)
        assert person is not None  # noqa: S101 - what nobody closed is never erased
        if person.customer_id:
            return CustomerIdentity(customer_id=person.customer_id, email=person.email)
        return CustomerIdentity(order_id=placed.order_id, email=person.email)

    def _owners(self, page: Sequence[Any]) -> dict[str, str]:
        """Whose key seals the notes, by what they are about."""
        about = {_about(stored.stream) for stored in page if stored.type != OrderPlaced.__name__}
        letters = {int(name.removeprefix(_LETTER)): name for name in about if name.startswith(_LETTER)}
        found = dict(self.plain.customers([name for name in about if not name.startswith(_LETTER)]))
        return found | {letters[number]: owner for number, owner in self.plain.letters(list(letters)).items()}


_LETTER = "letter-"


def _about(stream: str) -> str:
    """The order; or the letter, which may be of none."""
    return stream if stream.startswith(_LETTER) else stream.partition("-")[2]


def sealed(placed: OrderPlaced, key: CustomerKey) -> OrderPlaced:
    """The same order with its people closed."""
    return replace(
        placed,
        customer=key.owner,
        person=key.seal(placed.person.text),
        content_hash=key.digest(placed.content_hash),
    )
