"""Read the payment gateway's transactions, for comparison with Orderwright's payment records.

The transactions come from the gateway's HTTP API or from a downloaded JSON file.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from itertools import chain, islice
from pathlib import Path

from pydantic import ValidationError

from orderwright.application.support.files.json_stream_splitter import NumberedLine, read_documents
from orderwright.application.support.files.text_files import CHUNK, UnreadableTextError, as_utf8
from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.reconciliation.ledgers import LedgerEntry
from orderwright.infrastructure.gateways import http_endpoints, responses
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.gateways.response_classification import parse

PAGE_SIZE = 1000
MAX_DOCUMENT_BYTES = 8 * 1_048_576  # enough for a page of 10,000 entries
_PAGE_START = re.compile(rb'\s*\{\s*"(?:movements|next)"')


class NoLedger(Poison):
    """The gateway does not implement the optional list of transactions."""


def fetch_ledger_pages(
    base_url: str, *, deadline_s: float, headers: Mapping[str, str] | None = None, since: datetime | None = None
) -> Iterator[Sequence[LedgerEntry]]:
    """Yield every page of the ledger from the gateway. Gateway errors propagate.

    `GET /payments/movements/{cursor}` returns `{"movements": [...], "next": cursor or null}`. The first cursor is
    `start`. With the query parameter `since`, the gateway may leave out the entries that it posted earlier.
    """
    query = {"since": since.astimezone(UTC).replace(microsecond=0, tzinfo=None).isoformat() + "Z"} if since else {}
    with closing(ConnectionPool(base_url, threads=1, deadline_s=deadline_s, headers=headers)) as pool:
        cursor: str | None = "start"
        limit = PageLimit("the payment gateway's list of transactions")
        while cursor is not None:
            response = http_endpoints.MOVEMENTS.get(pool, cursor, query)
            if cursor == "start" and response.status in http_endpoints.NOT_OFFERED:
                raise NoLedger(f"the payment gateway provides no list of transactions (status {response.status})")
            page = parse(response, http_endpoints.MOVEMENTS.response_type)
            entries = [entry.to_domain() for entry in page.movements]
            limit.count((cursor, *(entry.key for entry in entries)), is_empty=not entries)
            yield entries
            cursor = page.next


def read_ledger_pages(
    path: Path, on_incomplete: Callable[[], None] = lambda: None, *, encoding: str | None = None
) -> Iterator[Sequence[LedgerEntry]]:
    """Yield the file's entries in pages. Raise `CommandRefused` with the line and field of an invalid value.

    The file contains API pages or individual entries, as JSON Lines, an array or concatenated JSON. An example entry:

        {"key": "A-1:auth:1", "operation": "authorize", "reference": "auth_1", "amount": 1999, "currency": "EUR",
         "at": "2026-11-23T10:00:00Z"}

    `operation` is `authorize`, `capture`, `void` or `refund`, and `amount` is in minor units.

    `on_incomplete` is called at the end if the file has API pages, and every one of them refers to a next page.
    """
    has_next_page = set[bool]()
    with path.open("rb", buffering=0) as file:
        chunks = as_utf8(iter(lambda: file.read(CHUNK), b""), encoding)
        try:
            documents = chain.from_iterable(read_documents(chunks, limit=MAX_DOCUMENT_BYTES, key=b'"key"'))
            movements = chain.from_iterable(
                _parse_movements(path, document, has_next_page)
                for document in documents
                if document.raw is None or document.raw.strip()
            )
            while page := list(islice(movements, PAGE_SIZE)):
                yield page
        except UnreadableTextError as error:
            raise CommandRefused(str(error), field=str(path)) from None
    if has_next_page == {True}:
        on_incomplete()


def _parse_movements(path: Path, document: NumberedLine, has_next_page: set[bool]) -> Sequence[LedgerEntry]:
    """Parse a JSON document that contains one entry or a page of entries. A page adds to `has_next_page`."""
    location = f"{path} line {document.number}"
    if document.raw is None:
        raise CommandRefused(f"the JSON document is longer than {MAX_DOCUMENT_BYTES} bytes", field=location)
    try:
        if _PAGE_START.match(document.raw):
            page = responses.MOVEMENTS.validate_json(document.raw)
            has_next_page.add(page.next is not None)
            return [entry.to_domain() for entry in page.movements]
        return [responses.MOVED.validate_json(document.raw).to_domain()]
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        field_path = ".".join(map(str, first["loc"]))
        raise CommandRefused(f"{field_path}: {first['msg']}" if field_path else first["msg"], field=location) from None
