"""The reference of an order is what the schema says, and its examples are orders. The manual's test submits them."""

from orderwright.application.submission import parse_order
from orderwright.application.submission.schema import Line, OrderSubmission
from tests.docs.page import Page
from tools.order_reference import renewed

PAGE = Page("docs/reference/order-schema.md")


def test_the_tables_are_those_of_the_schema() -> None:
    assert renewed(PAGE.text) == PAGE.text, "make reference"


def test_the_examples_say_all_that_an_order_can_say() -> None:
    examples = [parse_order(block.encode()) for block in PAGE.blocks("json")]
    assert len(examples) == 5
    told = {name for order in examples for name in order.model_fields_set}
    assert set(OrderSubmission.model_fields) - told == {"note"}
    of_lines = {name for order in examples for line in order.lines for name in line.model_fields_set}
    assert set(Line.model_fields) - of_lines == {"discount"}
