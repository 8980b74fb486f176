"""The payment gateway's books, page by page: over HTTP, or from a file that somebody fetched from there.

Over HTTP it is `GET /payments/movements/{cursor}`, which answers `{"movements": [...], "next": cursor or null}`; the first cursor is
`start`. A file has such pages, or movements: one a line, in an array, or however else JSON is written. A movement is

    {"key": "A-1:auth:1", "operation": "authorize", "reference": "auth_1", "amount": 1999, "currency": "EUR", "at": "2026-11-23T10:00:00Z"}

with the operation `authorize`, `capture`, `void` or `refund` and the amount in minor units.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from itertools import chain, islice
from pathlib import Path

from pydantic import ValidationError

from orderwright.application.support.json_documents import EndlessLineError, NumberedLine, read_documents
from orderwright.application.support.text_files import CHUNK, UnreadableTextError, as_utf8
from orderwright.domain.errors import CommandRefused
from orderwright.domain.reconciliation.ledgers import Movement
from orderwright.infrastructure.gateways import protocol, responses
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool

PAGE = 1000
LONGEST = 8 * 1_048_576  # a page of 10,000 movements
_PAGE = re.compile(rb'\s*\{\s*"(?:movements|next)"')


def pages_over_http(
    base_url: str, *, deadline_s: float, headers: Mapping[str, str] | None = None
) -> Iterator[Sequence[Movement]]:
    """All pages. Raises what any call to a gateway raises."""
    with closing(ConnectionPool(base_url, threads=1, deadline_s=deadline_s, headers=headers)) as channel:
        cursor: str | None = "start"
        while cursor is not None:
            page = protocol.MOVEMENTS.ask(channel, cursor)
            yield [moved.meaning() for moved in page.movements]
            cursor = page.next


def pages_of_file(path: Path) -> Iterator[Sequence[Movement]]:
    """All pages. Raises `CommandRefused` that names line and field."""
    with path.open("rb", buffering=0) as file:
        pieces = as_utf8(iter(lambda: file.read(CHUNK), b""))
        try:
            documents = chain.from_iterable(read_documents(pieces, limit=LONGEST, key=b'"key"'))
            movements = chain.from_iterable(
                _movements(path, one) for one in documents if one.raw is None or one.raw.strip()
            )
            while page := list(islice(movements, PAGE)):
                yield page
        except (UnreadableTextError, EndlessLineError) as error:
            raise CommandRefused(str(error), field=str(path)) from None


def _movements(path: Path, document: NumberedLine) -> Sequence[Movement]:
    """One, or those of a page that somebody has saved."""
    place = f"{path} line {document.number}"
    if document.raw is None:
        raise CommandRefused(f"longer than {LONGEST} bytes", field=place)
    try:
        if _PAGE.match(document.raw):
            return [moved.meaning() for moved in responses.MOVEMENTS.validate_json(document.raw).movements]
        return [responses.MOVED.validate_json(document.raw).meaning()]
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        where = ".".join(map(str, first["loc"]))
        raise CommandRefused(f"{where}: {first['msg']}" if where else first["msg"], field=place) from None
