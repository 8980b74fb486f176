"""The query merges the pages and the counts of its sources."""

from datetime import UTC, datetime

import pytest

from orderwright.application.back_office.attention.queries import AttentionQuery
from orderwright.application.back_office.attention.source import AttentionItem, Source, page_of
from orderwright.domain.process.core.attention_item import Kind

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


class FixedSource(Source):
    kinds = frozenset({Kind.CUSTOM_STEP})

    def __init__(self, *order_ids):
        texts = {"key": "a,b", "problem": "", "action": "", "command": ""}
        self.items = [
            AttentionItem(kind=Kind.CUSTOM_STEP, actions=(), since=NOON, order_id=each, **texts) for each in order_ids
        ]

    def page(self, request):
        return page_of(self.items, request)

    def counts(self):
        return {Kind.CUSTOM_STEP: len(self.items)}


QUERY = AttentionQuery(sources=[FixedSource("a", "é", None), FixedSource("B", "z")], projections=list)


@pytest.mark.parametrize("limit", [1, 2, 5])
def test_pages_list_each_item_once_by_its_encoded_order_id(limit):
    pages = [QUERY.page(limit=limit)]
    while pages[-1].next:
        pages.append(QUERY.page(limit=limit, after=pages[-1].next))
    assert [item.order_id for page in pages for item in page.items] == ["z", "a", "B", "é", None]


def test_the_cursor_keeps_its_released_format():
    assert QUERY.page(limit=4).next == "20260101T120000.000000Z,a,b,%C3%A9"


def test_the_counts_of_sources_with_the_same_kind_add_up():
    assert QUERY.counts() == {Kind.CUSTOM_STEP: 5}
