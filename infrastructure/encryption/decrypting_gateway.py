"""Decrypt the personal data in a request just before the request goes to an external service.

Business logic therefore handles personal data only in encrypted form.

This module also encrypts shipping label files and the data of custom steps, and decrypts them when they are needed.

The worker stores a label's files in the commit that records the purchase. If the response is lost before that commit,
the next attempt starts with a status lookup, in which every carrier must return the files again. If it returns none,
the label is marked, so that staff learn of it.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import sha256
from typing import Protocol

from msgspec.structs import asdict, replace

from orderwright.application.back_office.customer_page.links import CustomerLinks, redact_tokens
from orderwright.application.pipeline.ports.shipping_labels import EncryptedLabel, LabelFiles, LabelWithFiles, form_key
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain.errors import Incident, InvalidResult, OutcomeUnknown, Poison, StoreUnavailable, Transient
from orderwright.domain.outside import (
    Answer,
    AssessRisk,
    AuthorizePayment,
    BuyLabel,
    CallCustomStep,
    CustomStepResult,
    FindLostCalls,
    LabelBought,
    LabelWithoutFile,
    LostCall,
    LostCalls,
    NotifyCustomer,
    PaymentStates,
    PickParcel,
    ReadPayments,
    Refused,
    Request,
    StepSubject,
    VoidPayment,
)
from orderwright.domain.personal import CustomerIdentity, Note, Person, Sealed, parse_stored_token, require_decrypted
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.streams import order_of_key
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.person_key import PersonKey

MAX_DEFERRED_BYTES = 128 * 1024
"""The largest size of a label's files that waits in memory for the worker's commit. Larger ones are stored at once."""
_PERSONAL_REQUESTS = (AssessRisk, BuyLabel, PickParcel, NotifyCustomer, CallCustomStep)


class Gateway(Protocol):
    """Interface for calling external services."""

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer: ...


class DecryptingGateway:
    """Gateway wrapper that decrypts requests. Guests have no customer ID, so their pseudonym is sent instead.

    With `links`, each email gets the variable `status_url`, which is never stored.
    """

    def __init__(
        self,
        gateway: Gateway,
        key_store: EnvelopeKeyStore,
        labels: LabelFiles | None = None,
        links: CustomerLinks | None = None,
        *,
        follows_restore: Callable[[], bool] = lambda: False,
    ) -> None:
        self._follows_restore = follows_restore
        self._links = links
        self._labels = labels
        self._gateway = gateway
        self._key_store = key_store

    def prepare(self, requests: Iterable[Request]) -> None:
        """Prefetch the keys for upcoming requests in one query."""
        with suppress(StoreUnavailable):  # each call then fetches its own key
            self._key_store.fetch(set(map(_key_owner, requests)))

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer:
        """Decrypt and send the request, then encrypt the files and step data in the response."""
        if isinstance(request, ReadPayments) and request.tokens:
            return self._read_payments(request, before_acting)
        request = self._decrypt_tokens(request)
        if not isinstance(request, _PERSONAL_REQUESTS):
            response = self._gateway.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)
            if isinstance(request, FindLostCalls) and isinstance(response, LostCalls) and response.calls:
                return replace(response, calls=self._storable_calls(response.calls, request.person))
            return response
        encrypted = _encrypted_person(request)
        person = self._decrypt(encrypted)
        if isinstance(request, CallCustomStep):
            request = replace(request, subject=self._decrypt_results(request.subject))
        if person is None:
            return self._call_after_erasure(request, before_acting)
        request = replace(request, person=person)
        if isinstance(request, NotifyCustomer):
            request = self._with_label_and_link(self._with_latest_contact(request), encrypted.owner)
        if isinstance(request, BuyLabel):
            return self._buy_label(request, encrypted.owner, before_acting, inquire_first=inquire_first, act=act)
        send = partial(self._gateway.call, inquire_first=inquire_first, act=act, before_acting=before_acting)
        if self._links and isinstance(request, NotifyCustomer):
            response = _send_linked_email(send, request)
        elif person.customer_id == encrypted.owner:
            response = _send_for_guest(send, request, encrypted.owner, self._read_follows_restore)
        else:
            response = send(request)
        return self._without_personal_data(response, request.key, encrypted.owner, person)

    def encrypt_note(self, owner: str, message: str) -> Note:
        """Encrypt a service's message. A spam filter's reply may quote the customer's link, which is never stored."""
        return self._key_store.encrypt_note(owner, redact_tokens(message) if self._links else message)

    def _buy_label(
        self, request: BuyLabel, owner: str, before_acting: Callable[[], object], *, inquire_first: bool, act: bool
    ) -> Answer:
        is_from_lookup = True

        def before_buying() -> None:
            nonlocal is_from_lookup
            is_from_lookup = False
            before_acting()

        response = self._gateway.call(request, inquire_first=inquire_first, act=act, before_acting=before_buying)
        if not isinstance(response, LabelBought):
            return response
        reach("after_label_purchase", order_of_key(request.key))
        if is_from_lookup:
            response = self._mark_lost_file(response, request.key)
        may_defer = not isinstance(response, LabelWithoutFile)  # `LabelWithFiles` would drop the mark
        return self._encrypt_label(response, request.key, owner, require_decrypted(request.person), may_defer=may_defer)

    def _mark_lost_file(self, label: LabelBought, key: str) -> LabelBought:
        if label.document or not label.followed or self._labels is None or run_blocking(lambda: self._read_label(key)):
            return label
        return LabelWithoutFile(**asdict(label))

    def _with_latest_contact(self, request: NotifyCustomer) -> NotifyCustomer:
        """Address the email to the current email address. It still greets the person who ordered."""
        details = request.details
        latest = self._decrypt(details.latest_person) if details.latest_person else None
        if latest is None:
            return request
        person = replace(require_decrypted(request.person), email=latest.email, phone=latest.phone)
        person = replace(person, gift_message=latest.gift_message)  # it decides whether the email shows prices
        ship_to = latest.ship_to if details.shows_address else None
        return replace(request, person=person, details=replace(details, ship_to=ship_to))

    def _with_label_and_link(self, request: NotifyCustomer, owner: str) -> NotifyCustomer:
        label = run_blocking(lambda: self._read_label(request.label_key)) if request.label_key else request.label
        holder = request.details.link_holder or owner
        link = [("status_url", self._links.url(request.order_id, holder))] if self._links else []
        return replace(request, label=label, facts=(*request.facts, *link))

    def _call_after_erasure(self, request: Request, before_acting: Callable[[], object]) -> Answer:
        if isinstance(request, CallCustomStep) and request.undo:
            return self._gateway.call(request, inquire_first=False, before_acting=before_acting)
        if isinstance(request, NotifyCustomer):
            return Refused(code="no_address")
        raise Poison("the personal data of this order was erased")

    def _without_personal_data(self, response: Answer, key: str, owner: str, person: Person) -> Answer:
        if isinstance(response, CustomStepResult):
            return replace(response, data=self._encrypt_data(owner, str(response.data)))
        if isinstance(response, LabelBought):
            return self._encrypt_label(self._mark_lost_file(response, key), key, owner, person, may_defer=False)
        return response

    def _read_payments(self, request: ReadPayments, before_acting: Callable[[], object]) -> Answer:
        """Send the decrypted tokens, except erased ones, and return their states under the stored tokens."""
        tokens = {stored: token for stored in request.tokens if (token := self._decrypt_token(stored))}
        decrypted = replace(request, tokens=tuple(tokens.values()))
        response = self._gateway.call(decrypted, inquire_first=False, before_acting=before_acting)
        if not isinstance(response, PaymentStates):
            return response
        names = {reference: reference for reference in request.references} | tokens
        states = response.states
        return replace(response, states={stored: states[name] for stored, name in names.items() if name in states})

    def _decrypt_tokens(self, request: Request) -> Request:
        if isinstance(request, VoidPayment) and parse_stored_token(request.authorization).owner:
            token = self._decrypt_token(request.authorization)  # of a checkout payment that the order never used
            if token is None:
                raise Poison("the payment token of this order was erased; void the payment at the provider")
            return replace(request, authorization=token)
        if isinstance(request, AuthorizePayment):
            token = self._decrypt_token(request.token)
            if token is None:
                raise Poison("the payment token of this order was erased")
            return replace(request, token=token)
        if isinstance(request, FindLostCalls):  # the search for an erased order relies on its idempotency keys
            tokens = tuple(self._decrypt_token(token) or "" for token in request.tokens)
            return replace(request, tokens=tokens, edit_token=self._decrypt_token(request.edit_token) or "")
        return request

    def _decrypt_token(self, token: str) -> str | None:
        with _key_store_errors():
            data = self._key_store.decrypt(parse_stored_token(token))
        return None if data is None else data.decode()

    def _decrypt_results(self, subject: StepSubject) -> StepSubject:
        """Decrypt the data of earlier custom steps. That of an erased customer is omitted."""
        with _key_store_errors():
            data = {
                name: self._key_store.decrypt(note) if isinstance(note, Sealed) else note.encode()
                for name, note in subject.results.items()
                if isinstance(note, Sealed) or note.startswith("{")
            }
        return replace(subject, results={name: text.decode() for name, text in data.items() if text})

    def _encrypt_data(self, owner: str, data: str) -> Note:
        with _key_store_errors():
            return self._key_store.encrypt_note(owner, data)

    def _storable_calls(self, calls: Iterable[LostCall], encrypted: Sealed) -> tuple[LostCall, ...]:
        """Treat each lost call's result like a response. An erased customer's label files are dropped."""
        person = run_blocking(lambda: self._decrypt(encrypted))

        def storable(call: LostCall) -> Answer:
            if person:
                return self._without_personal_data(call.answer, call.key, encrypted.owner, person)
            if isinstance(call.answer, LabelBought):
                return replace(call.answer, document=None, forms=())
            return call.answer

        return tuple(replace(call, answer=storable(call)) for call in calls)

    def _encrypt_label(self, label: LabelBought, key: str, owner: str, person: Person, *, may_defer: bool) -> Answer:
        """Replace the label's documents with encrypted files, which are either stored here or returned."""
        documents = {key: label.document} if label.document else {}
        documents |= {form_key(key, number): form for number, form in enumerate(label.forms, 1)}
        label = replace(label, document=None, forms=())
        if not documents or self._labels is None:
            return label
        try:
            customer_key = self._customer_key(key, owner, person)
            if customer_key is None:
                return label
            files = {
                name: EncryptedLabel(customer_key.owner, file.media_type, customer_key.encrypt_bytes(file.content))
                for name, file in documents.items()
            }
            if may_defer and sum(len(file.ciphertext) for file in files.values()) <= MAX_DEFERRED_BYTES:
                return LabelWithFiles(**asdict(label), files=files)
            run_blocking(partial(self._labels.add, files))
        except StoreUnavailable as error:
            raise OutcomeUnknown(f"cannot store the label file: {error.reason}", remembered=True) from None
        return label

    def _customer_key(self, label_key: str, owner: str, person: Person) -> PersonKey | None:
        """Return the key that encrypts a label's files. An order from the first release has none yet."""
        if owner:
            return self._key_store.key(owner)
        order_id = order_of_key(label_key)
        identity = CustomerIdentity(customer_id=person.customer_id, order_id=order_id, email=person.email)
        return run_blocking(lambda: self._key_store.get_or_create_keys([identity]))[0]

    def _read_label(self, key: str) -> LabelDocument | None:
        try:
            label = self._labels.get(key) if self._labels else None
            customer_key = self._key_store.key(label.owner) if label else None
        except StoreUnavailable as error:
            raise Transient(f"cannot read the label file: {error.reason}") from None
        if label is None or customer_key is None:
            return None
        return LabelDocument(media_type=label.media_type, content=customer_key.decrypt_bytes(label.ciphertext))

    def _read_follows_restore(self) -> bool:
        try:
            return run_blocking(self._follows_restore)
        except StoreUnavailable as error:
            raise Transient(f"cannot read the last restore: {error.reason}") from None

    def _decrypt(self, encrypted: Sealed) -> Person | None:
        with _key_store_errors():
            person = self._key_store.decrypt_person(encrypted)
        return person if person is None or person.customer_id else replace(person, customer_id=encrypted.owner)


@contextmanager
def _key_store_errors() -> Iterator[None]:
    try:
        yield
    except StoreUnavailable as error:
        raise Transient(f"cannot read the encryption keys for personal data: {error.reason}") from None


def _send_linked_email(send: Callable[[Request], Answer], request: NotifyCustomer) -> Answer:
    """Send the email under a key of its link if the service already sent other content under the usual key.

    The link changes if staff correct the email address, or if an order is resubmitted after a restore. The earlier link
    then no longer opens the order.
    """
    try:
        return send(request)
    except InvalidResult:
        raise  # this email may have been sent
    except Incident:
        return send(_with_key_for(request, dict(request.facts)["status_url"]))


def _send_for_guest(
    send: Callable[[Request], Answer], request: Request, pseudonym: str, follows_restore: Callable[[], bool]
) -> Answer:
    """Resolve the key conflict of an order that was resubmitted after a restore, which gave its guest a new pseudonym.

    A fraud check is safe to repeat under a new key. An email is not repeated. It does not count as sent either, because
    the conflict does not show whether the service accepted the earlier request.
    """
    try:
        return send(request)
    except InvalidResult:
        raise
    except Incident:
        if isinstance(request, AssessRisk) and follows_restore():
            return send(_with_key_for(request, pseudonym))
        if isinstance(request, NotifyCustomer) and request.details.may_be_resubmitted:
            return Refused(code="already_requested_before_restore")
        raise


def _with_key_for(request: AssessRisk | NotifyCustomer, changed_value: str) -> Request:
    return replace(request, key=f"{request.key}:{sha256(changed_value.encode()).hexdigest()[:8]}")


def _key_owner(request: Request) -> str:
    if isinstance(request, AuthorizePayment):
        return parse_stored_token(request.token).owner
    return _encrypted_person(request).owner if isinstance(request, _PERSONAL_REQUESTS) else ""


def _encrypted_person(request: AssessRisk | BuyLabel | PickParcel | NotifyCustomer | CallCustomStep) -> Sealed:
    if not isinstance(request.person, Sealed):
        raise TypeError("the request's personal data must still be encrypted when it reaches the gateway")
    return request.person
