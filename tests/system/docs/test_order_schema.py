"""Validate the example orders in the order schema reference."""

from orderwright.application.submission import parse_order
from orderwright.application.submission.schema import Line, OrderSubmission
from tests.kit.docs.page import Page

PAGE = Page("docs/reference/order-schema.md")


def test_examples_are_valid_and_cover_the_schema() -> None:
    examples = [parse_order(block.encode()) for block in PAGE.blocks("json")]
    assert len(examples) == 6
    order_fields = {name for order in examples for name in order.model_fields_set}
    assert set(OrderSubmission.model_fields) - order_fields == {"note"}
    line_fields = {name for order in examples for line in order.lines for name in line.model_fields_set}
    assert set(Line.model_fields) - line_fields == {"discount"}
