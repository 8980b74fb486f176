"""Decrypt the personal data in a request just before the request goes to an external service.

Business logic therefore handles personal data only in encrypted form.

The service may quote personal data in a response or error ("no such street: ..."). This module redacts the quoted data
before Orderwright stores the response or error.

This module also encrypts shipping label files for storage, and decrypts them when they are needed.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Protocol

from msgspec import to_builtins
from msgspec.structs import replace

from orderwright.application.ports.shipping_labels import EncryptedLabel, LabelFiles
from orderwright.application.support.greenlets import run_blocking
from orderwright.domain.errors import OrderwrightError, OutcomeUnknown, Poison, StoreUnavailable, Transient
from orderwright.domain.outside import (
    LABEL_UNAVAILABLE,
    Answer,
    AssessRisk,
    BuyLabel,
    LabelBought,
    NotifyCustomer,
    PickParcel,
    Refused,
    Request,
    RiskVerdict,
)
from orderwright.domain.personal import CustomerIdentity, Person, Sealed
from orderwright.domain.shipping import LabelDocument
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

    def __init__(self, gateway: Gateway, key_store: EnvelopeKeyStore, labels: LabelFiles | None = None) -> None:
        self._labels = labels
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
        encrypted = _encrypted_person(request)
        person = self._decrypt(encrypted)
        if person is None:
            if isinstance(request, NotifyCustomer):
                return Refused(code="no_address")
            raise Poison("the personal data of this order was erased")
        request = replace(request, person=person)
        if isinstance(request, NotifyCustomer) and (label_key := request.label_key):
            request = replace(request, label=run_blocking(lambda: self._read_label(label_key)))
        try:
            response = self._gateway.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
        except OrderwrightError as error:
            redact = _redactor(person)
            error.args = tuple(redact(text) if isinstance(text, str) else text for text in error.args)
            if isinstance(error, Transient):
                error.reason = redact(error.reason)
            raise
        return self._without_personal_data(response, request.key, encrypted.owner, person)

    def _without_personal_data(self, response: Answer, key: str, owner: str, person: Person) -> Answer:
        if isinstance(response, RiskVerdict) and response.reasons:
            return replace(response, reasons=tuple(map(_redactor(person), response.reasons)))
        if isinstance(response, Refused) and response.code.startswith(LABEL_UNAVAILABLE):
            return Refused(code=_redactor(person)(response.code)[:500])
        if isinstance(response, LabelBought) and (document := response.document):
            run_blocking(lambda: self._store_label(key, owner, person, document))
            return replace(response, document=None)
        return response

    def _store_label(self, key: str, owner: str, person: Person, document: LabelDocument) -> None:
        """Store the file before the worker records the purchase. After a failure, a status lookup returns it again."""
        order_id = key.partition(":")[0].partition("+")[0]
        identity = CustomerIdentity(customer_id=person.customer_id, order_id=order_id, email=person.email)
        try:
            # An order from the first release has no encryption key yet.
            customer_key = self._key_store.key(owner) if owner else self._key_store.get_or_create_keys([identity])[0]
            if customer_key and self._labels:
                ciphertext = customer_key.encrypt_bytes(document.content)
                self._labels.add(key, EncryptedLabel(customer_key.owner, document.media_type, ciphertext))
        except StoreUnavailable as error:
            raise OutcomeUnknown(f"cannot store the label file: {error.reason}", remembered=True) from None

    def _read_label(self, key: str) -> LabelDocument | None:
        try:
            label = self._labels.get(key) if self._labels else None
            customer_key = self._key_store.key(label.owner) if label else None
        except StoreUnavailable as error:
            raise Transient(f"cannot read the label file: {error.reason}") from None
        if label is None or customer_key is None:
            return None
        return LabelDocument(media_type=label.media_type, content=customer_key.decrypt_bytes(label.ciphertext))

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
