"""Merge the items of all sources into the list of problems that need an operator's attention."""

import heapq
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import NamedTuple

from orderwright.application.back_office.attention.source import AttentionItem, Source
from orderwright.application.pipeline.projections.attention_rows import PageRequest, Position
from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.attention_item import Item, Kind

MAX_LAG_S = 30.0
"""Beyond this lag of the read model, callers warn that the list is incomplete."""


class AttentionPage(NamedTuple):
    """One page of the needs-attention list. `next` is the cursor of the next page, or None on the last."""

    items: Sequence[AttentionItem]
    next: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionQuery:
    """Lists open problems. The query time depends on the problems, backorders and deliveries, not on all orders."""

    sources: Sequence[Source]
    projections: Callable[[Sequence[str]], Sequence[ProjectionStatus]]

    def page(self, kind: Kind | None = None, *, limit: int = 50, after: str | None = None) -> AttentionPage:
        """Return `limit` items, newest first. The first page also starts with all breakers.

        Raises `CommandRefused` if `after` is not a cursor.
        """
        request = PageRequest(kind, limit + 1, _parse_cursor(after) if after else None)
        sources = [source for source in self.sources if kind is None or kind in source.kinds]
        pages = [source.page(request) for source in sources if not source.is_pinned]
        items = list(islice(heapq.merge(*pages, key=AttentionItem.position, reverse=True), request.limit))
        pinned = [] if after else [item for source in sources if source.is_pinned for item in source.page(request)]
        cursor = _cursor(items[limit - 1].position()) if len(items) > limit else None
        return AttentionPage([*pinned, *items[:limit]], cursor)

    def counts(self) -> dict[Kind, int]:
        """Return the number of items of each kind that has any."""
        counts = Counter[Kind]()
        for source in self.sources:
            counts.update(source.counts())
        return {kind: counts[kind] for kind in Kind if counts[kind]}

    def of_order(self, view: OrderView) -> list[Item]:
        """Return the items that the order's page lists."""
        return [item for source in self.sources for item in source.of_order(view)]

    def lag_s(self) -> float:
        """Return the age of the oldest event that the list does not reflect yet."""
        return self.projections(["attention"])[0].lag_s


def _cursor(position: Position) -> str:
    return f"{position.since:%Y%m%dT%H%M%S.%fZ},{position.key},{position.order_id}"


def _parse_cursor(text: str) -> Position:
    if text.isprintable() and text.count(",") >= 2:
        since, *key, order_id = text.split(",")  # the key can have a delivery ID with commas
        with suppress(ValueError, OverflowError):
            return Position(datetime.fromisoformat(since).astimezone(UTC), order_id, ",".join(key))
    raise CommandRefused(f"{text!r} is not a page cursor; start from the first page", field="after")
