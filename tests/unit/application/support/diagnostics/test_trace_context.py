"""Parsing and scoping of the W3C `traceparent` header."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.support.diagnostics.trace_context import (
    current_traceparent,
    parse_traceparent,
    use_traceparent,
)

TRACE, SPAN = "ab" * 16, "cd" * 8
VALID = f"00-{TRACE}-{SPAN}-01"


@pytest.mark.parametrize("value", [VALID, VALID.encode(), f" {VALID}\t", f"01-{TRACE}-{SPAN}-01-new-field"])
def test_valid_headers_are_normalized(value):
    assert parse_traceparent(value) == VALID


@pytest.mark.parametrize(
    "value",
    [
        None,
        7,
        [VALID],
        b"\xff",
        VALID.upper(),
        f"{VALID}-x",
        f"{VALID}\n",
        f"ff-{TRACE}-{SPAN}-01",
        f"00-{0:032}-{SPAN}-01",
        f"00-{TRACE}-{0:016}-01",
    ],
)
def test_invalid_headers_are_ignored(value):
    assert parse_traceparent(value) == ""


@given(st.integers(0, len(VALID)), st.text(max_size=4))
def test_a_damaged_header_never_yields_other_characters(index, text):
    assert re.fullmatch(r"([0-9a-f-]{55})?", parse_traceparent(VALID[:index] + text + VALID[index + 1 :]))


def test_the_value_applies_only_inside_the_block():
    with use_traceparent(VALID):
        assert current_traceparent() == VALID
    assert current_traceparent() == ""
