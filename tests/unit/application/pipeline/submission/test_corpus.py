"""Test the order parser against the corpus of invalid and unusual submissions."""

import pytest

from orderwright.application.pipeline.submission import Refusal, parse_order, to_placed
from orderwright.infrastructure.serialization import codec
from tests.kit.corpus import ACCEPTED, CASES, REFUSED, Case
from tests.kit.submission_samples import NOW


def test_case_ids_are_unique() -> None:
    assert len({case.id for case in CASES}) == len(CASES) > 400


@pytest.mark.parametrize("case", REFUSED, ids=str)
def test_invalid_order_is_rejected_with_the_expected_field(case: Case) -> None:
    with pytest.raises(Refusal) as refusal:
        parse_order(case.raw)
    assert case.field in {error.field for error in refusal.value.errors}
    assert all(error.reason for error in refusal.value.errors)


@pytest.mark.parametrize("case", ACCEPTED, ids=str)
def test_unusual_valid_order_is_accepted_and_storable(case: Case) -> None:
    placed = to_placed(parse_order(case.raw), NOW)
    name, schema, data = codec.encode(placed)
    assert codec.decode(name, schema, data) == placed


def test_errors_do_not_quote_rejected_values() -> None:
    """Only distinctive values are checked; words such as `null` legitimately occur in errors."""
    for case in REFUSED:
        with pytest.raises(Refusal) as refusal:
            parse_order(case.raw)
        text = str(refusal.value)
        assert "4111" not in text
        assert "evil" not in text
        assert text.isprintable()
