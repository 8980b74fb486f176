"""Validate the example orders in the order schema reference."""

import json

from orderwright.application.pipeline.submission import order_schema, parse_order
from orderwright.application.pipeline.submission.schema import Line, OrderSubmission
from orderwright.entrypoints.cli.dev import SAMPLE_ORDER
from tests.kit.docs.page import Page

PAGE = Page("docs/reference/order-schema.md")


def test_examples_are_valid_and_the_tables_cover_the_schema() -> None:
    examples = [parse_order(block.encode()) for block in PAGE.blocks("json")]
    assert len(examples) == 2
    fields = [*OrderSubmission.model_fields, *Line.model_fields]
    assert [name for name in fields if f"\n| `{name}` |" not in PAGE.text] == []


def test_the_first_examples_have_what_emails_and_the_customers_page_need() -> None:
    documents = [json.dumps(SAMPLE_ORDER), json.dumps(order_schema()["examples"][0])]
    documents += [page.blocks("json")[0] for page in (PAGE, Page("docs/tutorial.md"))]
    for order in (parse_order(document.encode()) for document in documents):
        assert all([order.email, order.ship_to.name, order.ship_to.postal_code, *(line.name for line in order.lines)])
