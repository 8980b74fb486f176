"""Opaque cursors for keyset pagination."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Iterable, Sequence
from typing import Annotated, Any, TypeVar
from zlib import crc32

import msgspec
from msgspec import Meta

from orderwright.application.back_office.api.models import Page
from orderwright.domain.errors import CommandRefused

R = TypeVar("R")
T = TypeVar("T")

Limit = Annotated[int, Meta(ge=1, le=200, description="The maximum number of items in the page.")]
Cursor = Annotated[str, Meta(max_length=2_000, description="The `next_cursor` of the previous page.")]


class Paginator:
    """Reads and writes the cursors of one list. A checksum ties each cursor to the list's filters."""

    def __init__(self, limit: int, *filters: object) -> None:
        self._limit = limit
        self._checksum = crc32(msgspec.json.encode(filters))

    def start(self, cursor: str | None, key_type: Any) -> Any:  # noqa: ANN401 - a value of `key_type`
        """Return the sort key after which the page starts, or None for the first page."""
        if not cursor:
            return None
        try:
            checksum, key = msgspec.json.decode(urlsafe_b64decode(cursor + "=="), type=tuple[int, key_type])
        except (ValueError, msgspec.DecodeError):
            checksum, key = -1, None
        if checksum != self._checksum:
            raise CommandRefused(
                "must be the `next_cursor` value from an earlier request with the same filters", field="cursor"
            )
        return key

    def page(
        self, rows: Sequence[R], key: Callable[[R], object], convert: Callable[[Sequence[R]], Iterable[T]]
    ) -> Page[T]:
        """Build a page from up to `limit + 1` rows. The extra row shows that another page follows."""
        cursor = None
        if len(rows) > self._limit:
            rows = rows[: self._limit]
            cursor = urlsafe_b64encode(msgspec.json.encode((self._checksum, key(rows[-1])))).decode().rstrip("=")
        return Page(items=tuple(convert(rows)), next_cursor=cursor)
