"""Forget people: their keys are destroyed, and with them everything that was sealed.

Nothing may be sealed with a key once it is gone, or an order would be accepted that nobody can ship. So there is an order of steps, and a person may be
forgotten again from any of them:

    1  nothing is open                       else it is refused, and named
    2  withdraw his keys                     what is new of him gets another key
    3  wait until nobody uses the old ones   `KEY_TRUST_S`, then for whoever is appending
    4  nothing is open now                   else he has his keys back, as in 1
    5  write him on the list                 that outlives the database
    6  erase the letters about him           each has a key of its own
    7  destroy his keys

A process that stood still between sealing and appending for longer than that leaves an order without readable people: its first step is a dead letter,
and a person cancels it.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from orderwright.application.dead_letters.decision import Operator
from orderwright.application.ports.dead_letters import Letters
from orderwright.application.privacy.dead_letter_search import letters_about
from orderwright.application.privacy.erasure_log import ErasureLog
from orderwright.application.privacy.key_lookup import Found, Keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id

NAMED = 5


class Ordered(Protocol):
    """An order as the read model has it."""

    @property
    def order_id(self) -> str: ...
    @property
    def owner(self) -> str: ...
    @property
    def is_open(self) -> bool: ...
    @property
    def placed_at(self) -> datetime: ...


class Orders(Protocol):
    """The orders of people."""

    def of(self, owners: Sequence[str]) -> Sequence[Ordered]:
        """With everything in it that was appended before the call."""
        ...


class Erasable(Letters, Protocol):
    """Dead letters whose content can be taken away."""

    def erase(self, ids: Sequence[int]) -> None:
        """Body, labels and what was said about them."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureResult:
    """What was erased: keys of people, and dead letters, some of which were still open."""

    keys: int
    letters: int
    open_letters: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Eraser:
    """On behalf of a `person`. `discard` says of letters that nothing will be done; `pause` waits until a withdrawn key is used by nobody."""

    keys: Keys
    orders: Orders
    letters: Erasable
    forgotten: ErasureLog
    person: Operator
    discard: Callable[[Sequence[int], Operator], object]
    pause: Callable[[], object]

    def check(self, owners: Sequence[str]) -> int:
        """How many orders these people have. Raises `CommandRefused` while anything of them is open, and names it."""
        ordered = self.orders.of(owners)
        if matters := _open_matters(ordered):
            more = f" and {len(matters) - NAMED} more" if len(matters) > NAMED else ""
            raise CommandRefused(f"cannot be forgotten yet: {', '.join(matters[:NAMED])}{more}")
        return len(ordered)

    def __call__(self, found: Found) -> ErasureResult:
        """Forget them. Raises as `check`; then nothing has changed."""
        owners = found.owners
        if any(word.casefold() in str(self.person.reason).casefold() for word in found.words):
            raise CommandRefused("is kept with the record, so leave out who it is", field="reason")
        if owners:
            self.check(owners)
            self.keys.withdraw(owners)
            try:
                self.pause()
                self.check(owners)
            except BaseException:
                self.keys.reinstate(owners)
                raise
        self.forgotten.add(found, by=self.person.by, reason=str(self.person.reason))
        letters = list(letters_about(self.letters, found.words))
        is_open = [letter.id for letter in letters if letter.state == "open"]
        if is_open:
            self.discard(is_open, self.person)
        self.keys.destroy([letter.owner for letter in letters])
        self.letters.erase([letter.id for letter in letters])
        return ErasureResult(keys=self.keys.destroy(owners), letters=len(letters), open_letters=len(is_open))


def _open_matters(ordered: Sequence[Ordered]) -> list[str]:
    """Whatever still needs the person; each kind of it has its line here."""
    return [f"order {decode_id(order.order_id)} is open" for order in ordered if order.is_open]
