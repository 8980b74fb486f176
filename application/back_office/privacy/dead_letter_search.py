"""Find a customer's orders in dead-lettered messages, for a GDPR erasure or export.

The pipeline rejected these messages, so no stored order links them to a customer. This module splits a message into its
order documents and compares their identifying fields. It searches text only to suggest possible matches to the
operator.
"""

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Any
from unicodedata import normalize

from orderwright.application.back_office.privacy.customer_keys import CustomerMatch
from orderwright.application.pipeline.intake.kombu_values import unwrap_values
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterStore, Filter, FilterTerm
from orderwright.application.pipeline.ports.outgoing_webhooks import WEBHOOK_QUEUE
from orderwright.application.pipeline.submission.encoding import as_utf8
from orderwright.application.pipeline.submission.normalization import one_line
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.personal import Person, normalize_email
from orderwright.domain.redaction import redact_repr

BATCH_SIZE = 10
"""Small, because a message can be 2.5 MiB."""
_MESSAGES = (FilterTerm("kind", ("message",)), FilterTerm("queue", (WEBHOOK_QUEUE,), negated=True))
_IDENTIFYING_FIELDS = ("customer_id", "email", "order_id")
_ESCAPED = re.compile(r"\\u([0-9a-fA-F]{4})")
_DOCUMENT_START = re.compile(r"[^\s,]")


@redact_repr("text", "customer_id", "email", "recipient")
@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """One order document of a message, or text that cannot be parsed. Missing fields are empty."""

    text: str
    customer_id: str = ""
    email: str = ""
    order_id: str = ""
    recipient: str = ""

    @property
    def names_a_person(self) -> bool:
        """Whether a field says whose order this is. An order ID does not, because two shops can use the same one."""
        return bool(self.customer_id or self.email)

    def content(self) -> bytes:
        """Return the original bytes, including any that are not UTF-8."""
        return self.text.encode("utf-8", "surrogateescape")

    def digest(self) -> str:
        return sha256(self.content()).hexdigest()

    def searchable_text(self) -> str:
        """Return the text with JSON Unicode escapes decoded."""
        return _ESCAPED.sub(lambda match: chr(int(match[1], 16)), self.text)


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageMatch:
    """The selected parts of a dead letter, by their digests. `owner` identifies the key of the whole message."""

    id: int
    owner: str
    digests: frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerMessages:
    """A customer's dead letters, and the IDs of those with a part that only the operator can attribute."""

    matches: tuple[MessageMatch, ...]
    possible: tuple[int, ...]


def messages(dead_letters: DeadLetterStore, *conditions: FilterTerm) -> Iterator[DeadLetterRecord]:
    """Yield the messages that are not erased, with their bodies. Outgoing webhooks contain no personal data."""
    criteria, after = Filter((*_MESSAGES, *conditions)), 0
    while page := dead_letters.page(criteria, after=after, limit=BATCH_SIZE):
        after = page[-1].id
        yield from (record for record in dead_letters.get([row.id for row in page]) if not record.is_erased)


def select(record: DeadLetterRecord, is_selected: Callable[[Part], bool]) -> MessageMatch | None:
    """Return the selected parts of a message, or None if there are none."""
    digests = frozenset(part.digest() for part in parts_of(record) if is_selected(part))
    return MessageMatch(id=record.id, owner=record.owner, digests=digests) if digests else None


def find_messages(
    dead_letters: DeadLetterStore, customer: CustomerMatch, people: Mapping[str, Person], confirmed: Collection[int]
) -> CustomerMessages:
    """Find a customer's messages. `people` holds the personal data of the customer's orders, by the shop's order ID.

    `confirmed` lists the possible matches that the operator attributed to the customer. Raises `CommandRefused` if one
    of them does not exist or belongs to another person.
    """
    emails = {normalize_email(person.email) for person in people.values() if person.email}
    mentions = _word_pattern([*customer.identifiers, *emails]).search
    matches, possible = [], []
    for record in messages(dead_letters):
        parts = parts_of(record)
        own = {part for part in parts if _belongs_to(part, customer, people)}
        anonymous = {part for part in parts if not part.names_a_person} - own
        doubtful = {part for part in anonymous if mentions(part.searchable_text())}
        doubtful |= {part for part in parts if part.order_id in people or part.email in emails} - own
        if not doubtful and mentions(" ".join(map(str, [record.message_id, *record.headers.values()]))):
            doubtful = anonymous
        if record.id in confirmed:
            own |= doubtful or anonymous
        elif doubtful:
            possible.append(record.id)
        if match := select(record, own.__contains__):
            matches.append(match)
    if unknown := sorted(set(confirmed) - {match.id for match in matches}):
        raise CommandRefused(
            f"dead letter {unknown[0]} is not a possible match: it is not a stored message, or it belongs to another "
            "person; check it with `orderwright dlq show`"
        )
    return CustomerMessages(matches=tuple(matches), possible=tuple(possible))


def parts_of(record: DeadLetterRecord) -> list[Part]:
    """Split a message, which may be one JSON document, an array, concatenated documents or JSON Lines."""
    text = unwrap_values(as_utf8(record.body or b"")).decode("utf-8", "surrogateescape")
    stripped = text.strip()
    if parts := _documents(stripped[1:-1] if stripped.startswith("[") and stripped.endswith("]") else stripped):
        return parts
    parts = []
    for line in filter(str.strip, text.split("\n")):
        # An indented object, or one without an order ID, may be a fragment of a damaged document.
        found = _documents(line) if line.startswith("{") else []
        parts += found if found and all(part.order_id for part in found) else [Part(text=line)]
    is_json_lines = any(part.order_id for part in parts)
    return parts if is_json_lines else [Part(text=text)]


def _belongs_to(part: Part, customer: CustomerMatch, people: Mapping[str, Person]) -> bool:
    if encode_id(part.order_id) in customer.other_orders:
        return False
    if part.customer_id in customer.customer_ids:
        return True
    if customer.email and customer.email in {part.email, normalize_email(part.customer_id)}:
        return True
    person = people.get(part.order_id)
    if person is None or part.customer_id:
        return False
    # Another person's order may have been rejected because it has the same ID.
    if part.email:
        return part.email == normalize_email(person.email)
    return part.recipient in {"", person.ship_to.name}


def _word_pattern(identifiers: Sequence[str]) -> re.Pattern[str]:
    alternatives = "|".join(re.escape(identifier) for identifier in identifiers if identifier) or "(?!)"
    return re.compile(rf"(?<![\w.+-])(?:{alternatives})(?![\w+-])", re.IGNORECASE)


def _documents(text: str) -> list[Part]:
    """Return the consecutive JSON documents, or none if any is malformed."""
    parts, offset = [], 0
    try:
        while start := _DOCUMENT_START.search(text, offset):
            document, offset = _DECODER.raw_decode(text, start.start())
            if not isinstance(document, dict):
                return []
            parts.append(_part(text[start.start() : offset], document))
    except (ValueError, RecursionError):
        return []
    return parts


def _part(text: str, document: Mapping[str, Any]) -> Part:
    customer_id, email, order_id = values = [document.get(name) or "" for name in _IDENTIFYING_FIELDS]
    if not all(isinstance(value, str) and one_line(value).isprintable() for value in values):
        return Part(text=text)
    address = document.get("ship_to") or document.get("bill_to") or ""
    recipient = address.get("name") or address if isinstance(address, dict) else address
    return Part(
        text=text,
        customer_id=customer_id if customer_id.strip() else "",
        email=normalize_email(one_line(email)) if "@" in email else "",
        order_id=normalize("NFC", order_id),
        recipient=one_line(str(recipient)),
    )


def _unambiguous(pairs: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object. Raises `ValueError` if an identifying field has two values."""
    document = dict(pairs)
    if any(name in _IDENTIFYING_FIELDS and document[name] != value for name, value in pairs):
        raise ValueError
    return document


_DECODER = json.JSONDecoder(object_pairs_hook=_unambiguous, parse_int=str)  # shops send numeric IDs without quotes
