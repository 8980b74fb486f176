"""Decrypt personal data just before it is sent to an external service, so the domain never sees plaintext.

A service may repeat personal data in a response or error ("no such street: ..."). This module redacts that data,
because Orderwright stores responses and errors in its database.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Protocol

from msgspec import to_builtins
from msgspec.structs import replace

from orderwright.domain.errors import OrderwrightError, Poison, StoreUnavailable, Transient
from orderwright.domain.outside import (
    Answer,
    AssessRisk,
    BuyLabel,
    NotifyCustomer,
    PickParcel,
    Refused,
    Request,
    RiskVerdict,
)
from orderwright.domain.personal import Person, Sealed
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore

_PERSONAL_REQUESTS = (AssessRisk, BuyLabel, PickParcel, NotifyCustomer)
_MIN_REDACTED_LENGTH = 3
"""Shorter strings do not identify a person."""


class Gateway(Protocol):
    """Interface for calling external services."""

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer: ...


class DecryptingGateway:
    """Gateway wrapper that decrypts requests. Guests have no customer ID, so their pseudonym is sent instead."""

    def __init__(self, gateway: Gateway, key_store: EnvelopeKeyStore) -> None:
        self._gateway = gateway
        self._key_store = key_store

    def prepare(self, requests: Iterable[Request]) -> None:
        """Prefetch the keys for upcoming requests in one query."""
        with suppress(StoreUnavailable):  # each call then fetches its own key
            self._key_store.fetch(
                {_encrypted_person(request).owner for request in requests if isinstance(request, _PERSONAL_REQUESTS)}
            )

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer:
        """Decrypt and send the request, then redact personal data from the response or error."""
        if not isinstance(request, _PERSONAL_REQUESTS):
            return self._gateway.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
        person = self._decrypt(_encrypted_person(request))
        if person is None:
            if isinstance(request, NotifyCustomer):
                return Refused(code="no_address")
            raise Poison("the personal data of this order was erased")
        request = replace(request, person=person)
        try:
            response = self._gateway.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
        except OrderwrightError as error:
            redact = _redactor(person)
            error.args = tuple(redact(text) if isinstance(text, str) else text for text in error.args)
            if isinstance(error, Transient):
                error.reason = redact(error.reason)
            raise
        if isinstance(response, RiskVerdict) and response.reasons:
            return replace(response, reasons=tuple(map(_redactor(person), response.reasons)))
        return response

    def _decrypt(self, encrypted: Sealed) -> Person | None:
        try:
            person = self._key_store.decrypt_person(encrypted)
        except StoreUnavailable as error:
            raise Transient(f"cannot read the encryption keys for personal data: {error.reason}") from None
        return person if person is None or person.customer_id else replace(person, customer_id=encrypted.owner)


def _redactor(person: Person) -> Callable[[str], str]:
    """Return a function that redacts this person's data from a string, ignoring case."""
    values = {*_strings(to_builtins(person)), *person.ship_to.name.split()} - {person.ship_to.country}
    sensitive = sorted((value for value in values if len(value) >= _MIN_REDACTED_LENGTH), key=len, reverse=True)
    if not sensitive:
        return lambda text: text
    pattern = re.compile("|".join(rf"(?<!\w){re.escape(value)}(?!\w)" for value in sensitive), re.IGNORECASE)
    return lambda text: pattern.sub("(personal)", text)


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        yield from (text for part in value.values() for text in _strings(part))
    elif isinstance(value, Sequence):
        yield from (text for part in value for text in _strings(part))


def _encrypted_person(request: AssessRisk | BuyLabel | PickParcel | NotifyCustomer) -> Sealed:
    if not isinstance(request.person, Sealed):
        raise TypeError("the request's personal data must still be encrypted when it reaches the gateway")
    return request.person
