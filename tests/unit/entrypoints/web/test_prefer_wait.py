"""The header `Prefer: wait`."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.entrypoints.web.api.prefer_wait import MAX_WAIT_S, parse_wait

PIECES = st.sampled_from(["wait", "after", "=", ";", ",", " ", '"', "5", "-", "*", "٣", "\\", "9" * 30])


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("wait=10", (10, 0)),
        ("return=minimal, Wait = 10 ; After=7, wait=3", (10, 7)),
        ('wait="10";after="7"', (10, 7)),
        ("wait=3600", (MAX_WAIT_S, 0)),
        ("wait=1.5", None),
        ("await=10", None),
    ],
)
def test_the_first_preference_to_wait_applies(header, expected):
    assert parse_wait(header) == expected


@given(
    st.one_of(st.text(), st.lists(PIECES).map("".join), st.lists(PIECES).map(lambda rest: "wait=5;" + "".join(rest)))
)
def test_any_header_gives_a_bounded_wait_or_none(header):
    wait = parse_wait(header)
    assert wait is None or (0 < wait.seconds <= MAX_WAIT_S and 0 <= wait.after < 2**63)
