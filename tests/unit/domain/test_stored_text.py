"""Stored sentences get their values back."""

from datetime import UTC, datetime

import pytest

from orderwright.domain.stored_text import possible_skus, stored_text
from orderwright.domain.text import TextValue, values_of


def test_a_stored_sentence_gets_the_values_of_known_skus_amounts_and_times():
    sentence = "1 x Gift EUR 5.00, 2 x Gift-2 and KWD -1.500 at 2026-12-26 23:53 UTC"
    text = stored_text(sentence, possible_skus(sentence) & {"Gift", "Gift EUR 5.00"})
    assert text == sentence
    assert values_of(text) == (
        TextValue(text="1 x Gift EUR 5.00", sku="Gift EUR 5.00", quantity=1),
        TextValue(text="KWD -1.500", amount=-1500, currency="KWD"),
        TextValue(text="2026-12-26 23:53 UTC", time=datetime(2026, 12, 26, 23, 53, tzinfo=UTC)),
    )


@pytest.mark.parametrize(
    "sentence", ["3 x CUP 2", "SKU 12.50", "GIFT-EUR 5.00", "JPY 1,499", "EUR 5.0", "EUR 05.00", "2026-13-45 00:00 UTC"]
)
def test_stored_text_that_only_resembles_a_value_has_none(sentence):
    assert stored_text(sentence) == sentence
    assert values_of(stored_text(sentence)) == ()
