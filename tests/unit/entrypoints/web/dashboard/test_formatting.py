"""Amounts and times on the staff pages."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from orderwright.entrypoints.web.dashboard import formatting

BERLIN = ZoneInfo("Europe/Berlin")


@pytest.mark.parametrize(
    ("amount", "currency", "text"),
    [
        (2381250, "EUR", "€23,812.50"),
        (-5, "USD", "-$0.05"),
        (500, "CAD", "CA$5.00"),
        (1499, "JPY", "¥1,499"),
        (1200500, "KWD", "KWD 1,200.500"),
        (1200, "ZZZ", "ZZZ 12.00"),
    ],
)
def test_an_amount_has_its_symbol_thousands_separators_and_decimals(amount, currency, text):
    assert formatting.money(amount, currency) == text


def test_a_time_is_shown_in_the_time_zone_of_the_shop():
    at = datetime(2026, 12, 26, 23, 53, 54, tzinfo=UTC)
    assert formatting.time(BERLIN, at) == "Dec 27, 2026, 00:53"
    assert formatting.time(BERLIN, at, seconds=True) == "Dec 27, 2026, 00:53:54"
    assert formatting.time(BERLIN, datetime.max.replace(tzinfo=UTC)) == "Dec 31, 9999, 23:59"


def test_amounts_and_times_in_a_sentence_are_reformatted():
    sentence = "EUR 1200.50, JPY 1499 or KWD -1.500 on 2027-01-04, until 2026-12-26 23:53 UTC. Pay EUR 5.00."
    expected = "€1,200.50, ¥1,499 or -KWD 1.500 on Jan 4, 2027, until Dec 27, 2026, 00:53. Pay €5.00."
    assert formatting.readable(BERLIN, sentence) == expected


@pytest.mark.parametrize(
    "text", ["3 x CUP 2", "SKU 12.50", "GIFT-EUR 5.00", "JPY 1,499", "delivery 2026-12-27", "on 2026-13-45", "€5.00"]
)
def test_text_that_only_resembles_an_amount_or_a_day_stays(text):
    assert formatting.readable(BERLIN, text) == text
