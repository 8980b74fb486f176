"""The outside world as the domain may ask it: requests that are about a person are opened on the way out, and nobody inside sees more.

The other side may repeat in its answer what it was told ("no such street: ..."), and answers and errors are kept in events, runs and dead letters. So
whatever is the person's is taken out of them here.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Protocol

from msgspec import to_builtins
from msgspec.structs import replace

from orderwright.domain.errors import OrderwrightError, Poison, StoreUnavailable, Transient
from orderwright.domain.outside import Answer, AssessRisk, BuyLabel, NotifyCustomer, PickParcel, Request, RiskVerdict
from orderwright.domain.personal import Person, Sealed
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore

_ABOUT_PEOPLE = (AssessRisk, BuyLabel, PickParcel, NotifyCustomer)
_TELLING = 3
"""Letters of a text that tells of somebody."""


class World(Protocol):
    """Whoever makes the calls."""

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer: ...


class DecryptingGateway:
    """Makes the calls of `world`. A guest has no customer id at the shop; outside he is called by his pseudonym."""

    def __init__(self, world: World, safe: EnvelopeKeyStore) -> None:
        self._world = world
        self._safe = safe

    def prepare(self, requests: Iterable[Request]) -> None:
        """These are about to be made: get all their keys at once."""
        with suppress(StoreUnavailable):  # then each looks for its own
            self._safe.fetch({_sealed(request).owner for request in requests if isinstance(request, _ABOUT_PEOPLE)})

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer:
        """See `workers.step_worker.calls.World`."""
        if not isinstance(request, _ABOUT_PEOPLE):
            return self._world.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
        person = self._opened(_sealed(request))
        request = replace(request, person=person)
        try:
            answer = self._world.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
        except OrderwrightError as error:
            hide = _hiding(person)
            error.args = tuple(hide(text) if isinstance(text, str) else text for text in error.args)
            if isinstance(error, Transient):
                error.reason = hide(error.reason)
            raise
        if isinstance(answer, RiskVerdict) and answer.reasons:
            return replace(answer, reasons=tuple(map(_hiding(person), answer.reasons)))
        return answer

    def _opened(self, sealed: Sealed) -> Person:
        try:
            person = self._safe.person(sealed)
        except StoreUnavailable as error:
            raise Transient(f"the keys of personal data cannot be read: {error.reason}") from None
        if person is None:
            raise Poison("the personal data of this order were erased")
        return person if person.customer_id else replace(person, customer_id=sealed.owner)


def _hiding(person: Person) -> Callable[[str], str]:
    """Takes out of a text what the other side can have only from us, in upper or lower case."""
    values = {*_texts(to_builtins(person)), *person.ship_to.name.split()} - {person.ship_to.country}
    known = sorted((value for value in values if len(value) >= _TELLING), key=len, reverse=True)
    if not known:
        return lambda text: text
    pattern = re.compile("|".join(rf"(?<!\w){re.escape(value)}(?!\w)" for value in known), re.IGNORECASE)
    return lambda text: pattern.sub("(personal)", text)


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        yield from (text for part in value.values() for text in _texts(part))
    elif isinstance(value, Sequence):
        yield from (text for part in value for text in _texts(part))


def _sealed(request: AssessRisk | BuyLabel | PickParcel | NotifyCustomer) -> Sealed:
    if not isinstance(request.person, Sealed):
        raise TypeError("personal data were opened before their time")
    return request.person
