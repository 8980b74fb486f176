"""Amounts and times on the staff pages."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from orderwright.domain.text import Text, are, plural, product
from orderwright.domain.values import Money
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
    at = datetime(2026, 12, 26, 23, 53, tzinfo=UTC)
    sentence = Text("Pay ", Money(amount=120050, currency="EUR"), " by ", at.date(), " or ", at)
    assert sentence == "Pay EUR 1200.50 by 2026-12-26 or 2026-12-26 23:53 UTC"
    assert formatting.readable(BERLIN, sentence) == "Pay €1,200.50 by Dec 26, 2026 or Dec 27, 2026, 00:53"


@pytest.mark.parametrize("words", ["", "The order waits for ", "Nobody has ever seen "])
def test_a_product_is_named_whatever_the_words_before_it_are(words):
    sentence = Text(words, product("TEE L"), ", ", product("POSTER 30 x 40", 2))
    shown = formatting.readable(BERLIN, sentence, {"TEE": "Tea", "TEE L": "a_b EUR 1.00"})
    assert shown == f"{words}a_b EUR 1.00 (TEE L), 2 \N{MULTIPLICATION SIGN} POSTER 30 x 40"


@pytest.mark.parametrize("text", ["waits for TEE", "3 x TEE", "Voucher EUR 25.00", "on 2026-12-27", "1 unit(s)"])
def test_a_text_of_a_user_keeps_its_spelling(text):
    assert formatting.readable(BERLIN, Text(text, ": ", product(text)), {"TEE": "Tea"}) == f"{text}: {text}"


@pytest.mark.parametrize(("count", "shown"), [(1, "1 unit is"), (2, "2 units are")])
def test_a_count_has_the_singular_or_the_plural(count, shown):
    assert formatting.readable(BERLIN, Text(plural(count), are(count))) == shown
