"""Parsing of dead-letter filter expressions."""

from datetime import UTC, datetime, timedelta

import pytest

from orderwright.application.pipeline.dead_letters.filters import BadFilter, parse_filter
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, FilterTerm

NOW = datetime(2026, 11, 23, 12, tzinfo=UTC)
OPEN = FilterTerm("state", ("open",))


def terms(text: str) -> list[FilterTerm]:
    return list(parse_filter(text, now=NOW).terms)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", [OPEN]),
        ("state=any", []),
        ("state=discarded,edited", [FilterTerm("state", ("discarded", "edited"))]),
        ("step=capture,void", [FilterTerm("step", ("capture", "void")), OPEN]),
        ("step!=capture state=any", [FilterTerm("step", ("capture",), negated=True)]),
        ("id=7,8", [FilterTerm("id", (7, 8))]),
        ("reason~timeout", [FilterTerm("reason", ("timeout",), within=True), OPEN]),
        ("reason!~'not found' state=any", [FilterTerm("reason", ("not found",), negated=True, within=True)]),
        ("since=2h", [FilterTerm("since", (NOW - timedelta(hours=2),)), OPEN]),
        ("until=90s", [FilterTerm("until", (NOW - timedelta(seconds=90),)), OPEN]),
        ("since=2026-11-23T10:00+02:00", [FilterTerm("since", (datetime(2026, 11, 23, 8, tzinfo=UTC),)), OPEN]),
        ("since=2026-11-01", [FilterTerm("since", (datetime(2026, 11, 1, tzinfo=UTC),)), OPEN]),
        (
            "group=ab12cd34 order=A-1 kind=run",
            [FilterTerm("group", ("ab12cd34",)), FilterTerm("order", ("A-1",)), FilterTerm("kind", ("run",)), OPEN],
        ),
        (
            "reason~content type order=A",
            [FilterTerm("reason", ("content type",), within=True), FilterTerm("order", ("A",)), OPEN],
        ),
        ("reason~a=b", [FilterTerm("reason", ("a=b",), within=True), OPEN]),
    ],
)
def test_valid_filter_is_parsed_into_terms(text: str, expected: list[FilterTerm]) -> None:
    assert terms(text) == expected


def test_caller_sets_the_default_state() -> None:
    criteria = parse_filter("step=void", now=NOW, state=DeadLetterState.DISCARDED)
    assert criteria.terms[1:] == (FilterTerm("state", ("discarded",)),)


@pytest.mark.parametrize(
    ("text", "field", "hint"),
    [
        ("stpe=void", "stpe", "did you mean step?"),
        ("colour=red", "colour", "valid fields are step, order"),
        ("step=captur", "step", "did you mean capture?"),
        ("state=closed", "state", "not a valid value"),
        ("step~cap", "step", "only = and !="),
        ("step=", "step", "no value"),
        ("since=soon", "since", "neither an age"),
        ("since=999999d", "since", "too far in the past"),
        ("order=A 17", "filter", "write field=value"),
        ("since!=2h", "since", "only the = operator"),
        ("id=x", "id", "not a number"),
        ("id=9999999999999999", "id", "not a number"),
        ("group=zz", "group", "hexadecimal digits"),
        ("capture", "filter", "write field=value"),
        ("reason~'open", "filter", "quotation mark"),
        ("order=\x1b[2J", "order", "cannot be printed"),
        ("a" * 3000, "filter", "longer than"),
    ],
)
def test_invalid_filter_error_names_the_field(text: str, field: str, hint: str) -> None:
    with pytest.raises(BadFilter) as error:
        parse_filter(text, now=NOW)
    assert error.value.field == field
    assert hint in error.value.reason
    assert "\x1b" not in str(error.value)
