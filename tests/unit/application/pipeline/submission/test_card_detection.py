"""Test that card data is detected in any common format, with few false positives."""

import random
from collections.abc import Callable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.application.pipeline.submission.card_detection import contains_card_data, contains_card_number

# Numbers that gateways publish for tests.
TEST_NUMBERS = {
    "Visa": "4111111111111111 4242424242424242 4012888888881881 4000056655665556 4009348888881881 4222222222222 "
    "4007000000027 4917610000000000003",
    "Mastercard": "5555555555554444 5105105105105100 5200828282828210 2223003122003222 2223000048400011 "
    "2720992593319364",
    "American Express": "378282246310005 371449635398431 378734493671000 370000000000002",
    "Discover": "6011111111111117 6011000990139424 6011000991300009 6445644564456445",
    "Diners Club": "3056930009020004 36227206271667 30569309025904 38520000023237",
    "JCB": "3530111333300000 3566002020360505 3088000000000017",
    "UnionPay": "6200000000000005 6205500000000000004 6243030000000001 6221261111117766",
    "Maestro": "6304000000000000 6759649826438453 6771798021000008 6799990100000000019",
}
NUMBERS = [number for numbers in TEST_NUMBERS.values() for number in numbers.split()]


def in_groups(number: str, gap: str, *sizes: int) -> str:
    groups, rest = [], number
    for size in sizes or (4,) * 5:
        groups.append(rest[:size])
        rest = rest[size:]
    return gap.join(filter(None, groups))


@pytest.mark.parametrize("number", NUMBERS)
@pytest.mark.parametrize(
    "template", ["{}", "Please take my card {}.", "card{}", "{} 12/29 123", "({})", "+1 541 555 0107, {}"]
)
def test_gateway_test_cards_are_detected_grouped_and_ungrouped(number: str, template: str) -> None:
    assert contains_card_data(template.format(number))
    for gap in (" ", "-", ".", "\u00a0", "  ", " - "):
        assert contains_card_data(template.format(in_groups(number, gap)))
    if len(number) in (14, 15):
        assert contains_card_data(template.format(in_groups(number, " ", 4, 6, 5)))


def _reference_luhn(number: str) -> bool:
    total = 0
    for place_from_right, digit in enumerate(map(int, reversed(number))):
        value = digit * 2 if place_from_right % 2 else digit
        total += value - 9 if value > 9 else value
    return total % 10 == 0


def _with_check_digit(number: str) -> str:
    return next(f"{number}{digit}" for digit in range(10) if _reference_luhn(f"{number}{digit}"))


@given(
    st.from_regex(r"(4[0-9]{14}|5[1-5][0-9]{13}|3[47][0-9]{12}|62[0-9]{16})", fullmatch=True).map(_with_check_digit),
    st.sampled_from(["", " ", "-", ".", " - "]),
    st.text(alphabet="abc ,", max_size=5),
)
def test_every_card_number_is_found_however_it_is_grouped(number: str, gap: str, around: str) -> None:
    assert contains_card_number(f"{around}{in_groups(number, gap)}{around}")
    wrong = number[:-1] + str((int(number[-1]) + 1) % 10)
    assert not contains_card_number(f"x{wrong}x")


@pytest.mark.parametrize("token", ["pi_3fa4242424242424242bc0de", "4242424242424242E1B7C0DE55AA9F01"])
def test_a_hexadecimal_token_is_no_card_even_if_some_of_its_digits_form_one(token: str) -> None:
    assert not contains_card_data(token)
    assert contains_card_data(f"{token} 4242424242424242")
    assert contains_card_data("tok_4242424242424242")


@given(st.text())
@example("\u00b2\u2460" * 20)
@example("AT48" + "\u0663" * 16)
def test_detection_never_raises(text: str) -> None:
    assert contains_card_data(text) in (True, False)


@given(st.lists(st.from_regex(r"[0-9]{1,3}", fullmatch=True), max_size=30), st.sampled_from([" ", "-", "/", "."]))
def test_short_digit_groups_are_not_cards(groups: list[str], gap: str) -> None:
    if any(len(group) > 1 for group in groups[:13]):
        assert not contains_card_number(gap.join(groups[:13]))


Random = random.Random


def _digits(rng: Random, count: int) -> str:
    return "".join(rng.choices("0123456789", k=count))


def _date(rng: Random) -> str:
    return f"{rng.randint(1, 28):02}.{rng.randint(1, 12):02}.{rng.randint(2026, 2028)}"


def _bank_account(rng: Random) -> str:
    """An Austrian IBAN; its check digits are those of ISO 13616."""
    account = _digits(rng, 16)
    return in_groups(f"AT{98 - int(f'{account}102900') % 97:02}{account}", " ")


REALISTIC: dict[str, Callable[[Random], str]] = {
    "Amazon": lambda rng: (
        f"Amazon {rng.choice(['028', '114', '302', '305', '404'])}-{_digits(rng, 7)}-{_digits(rng, 7)}"
    ),
    "TikTok Shop": lambda rng: f"{rng.choice(['576', '577', '579'])}{_digits(rng, 15)}",
    "Shopify's ids": lambda rng: f"{rng.choice('4567')}{_digits(rng, 12)}",
    "Mercado Libre": lambda rng: f"20000{_digits(rng, 11)}",
    "eBay": lambda rng: f"{_digits(rng, 2)}-{_digits(rng, 5)}-{_digits(rng, 5)}",
    "bar codes": lambda rng: f"EAN 4{_digits(rng, 12)}",
    "German mobiles": lambda rng: f"Call +49 15{_digits(rng, 1)} {_digits(rng, 8)}",
    "Brazilian mobiles": lambda rng: f"+55 ({_digits(rng, 2)}) 9{_digits(rng, 4)}-{_digits(rng, 4)}",
    "two American telephones": lambda rng: " / ".join(
        f"{rng.randint(200, 999)}-{_digits(rng, 3)}-{_digits(rng, 4)}" for _ in "ab"
    ),
    "two Danish telephones": lambda rng: " or ".join(
        f"{rng.randint(20, 99)}{_digits(rng, 2)} {_digits(rng, 4)}" for _ in "ab"
    ),
    "French telephones": lambda rng: " ".join(
        f"0{rng.randint(1, 9)} " + in_groups(_digits(rng, 8), " ", 2, 2, 2, 2) for _ in "ab"
    ),
    "holidays": lambda rng: f"{_date(rng)} - {_date(rng)} on holiday",
    "gates": lambda rng: f"Gate security code {_digits(rng, 4)}",
    "bank accounts": _bank_account,
    "parcels": lambda rng: (
        f"9400 1{_digits(rng, 3)} {_digits(rng, 4)} {_digits(rng, 4)} {_digits(rng, 4)} {_digits(rng, 2)}"
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", REALISTIC)
def test_false_positive_rate_is_at_most_one_in_ten_thousand(kind: str) -> None:
    rng = Random(kind)
    notes = [REALISTIC[kind](rng) for _ in range(10_000)]
    assert sum(map(contains_card_data, notes)) <= 1
