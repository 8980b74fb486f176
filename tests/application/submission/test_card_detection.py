"""What is surely a card is found however it is written, and what shops and people write all day is not taken for one."""

import random
from collections.abc import Callable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.application.submission.card_detection import holds_card_data, holds_card_number

# Numbers that gateways publish for tests.
TEST_NUMBERS = {
    "Visa": "4111111111111111 4242424242424242 4012888888881881 4000056655665556 4009348888881881 4222222222222 4007000000027 "
    "4917610000000000003",
    "Mastercard": "5555555555554444 5105105105105100 5200828282828210 2223003122003222 2223000048400011 2720992593319364",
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
    "words", ["{}", "Please take my card {}.", "card{}", "{} 12/29 123", "({})", "+1 541 555 0107, {}"]
)
def test_every_test_number_is_found_in_one_piece_and_in_groups(number: str, words: str) -> None:
    assert holds_card_data(words.format(number))
    for gap in (" ", "-", ".", "\u00a0", "  ", " - "):
        assert holds_card_data(words.format(in_groups(number, gap)))
    if len(number) in (14, 15):
        assert holds_card_data(words.format(in_groups(number, " ", 4, 6, 5)))


def _luhn_by_the_book(number: str) -> bool:
    total = 0
    for place_from_right, digit in enumerate(map(int, reversed(number))):
        value = digit * 2 if place_from_right % 2 else digit
        total += value - 9 if value > 9 else value
    return total % 10 == 0


def _with_check_digit(number: str) -> str:
    return next(f"{number}{digit}" for digit in range(10) if _luhn_by_the_book(f"{number}{digit}"))


@given(
    st.from_regex(r"(4[0-9]{14}|5[1-5][0-9]{13}|3[47][0-9]{12}|62[0-9]{16})", fullmatch=True).map(_with_check_digit),
    st.sampled_from(["", " ", "-", ".", " - "]),
    st.text(alphabet="abc ,", max_size=5),
)
def test_every_card_number_is_found_however_it_is_grouped(number: str, gap: str, around: str) -> None:
    assert holds_card_number(f"{around}{in_groups(number, gap)}{around}")
    wrong = number[:-1] + str((int(number[-1]) + 1) % 10)
    assert not holds_card_number(f"x{wrong}x")


@given(st.text())
@example("\u00b2\u2460" * 20)
@example("AT48" + "\u0663" * 16)
def test_any_text_has_an_answer(text: str) -> None:
    assert holds_card_data(text) in (True, False)


@given(st.lists(st.from_regex(r"[0-9]{1,3}", fullmatch=True), max_size=30), st.sampled_from([" ", "-", "/", "."]))
def test_groups_that_no_card_has_are_no_card(groups: list[str], gap: str) -> None:
    if any(len(group) > 1 for group in groups[:13]):
        assert not holds_card_number(gap.join(groups[:13]))


Draw = random.Random


def _digits(draw: Draw, count: int) -> str:
    return "".join(draw.choices("0123456789", k=count))


def _date(draw: Draw) -> str:
    return f"{draw.randint(1, 28):02}.{draw.randint(1, 12):02}.{draw.randint(2026, 2028)}"


def _bank_account(draw: Draw) -> str:
    """An Austrian IBAN; its check digits are those of ISO 13616."""
    account = _digits(draw, 16)
    return in_groups(f"AT{98 - int(f'{account}102900') % 97:02}{account}", " ")


REALISTIC: dict[str, Callable[[Draw], str]] = {
    "Amazon": lambda draw: (
        f"Amazon {draw.choice(['028', '114', '302', '305', '404'])}-{_digits(draw, 7)}-{_digits(draw, 7)}"
    ),
    "TikTok Shop": lambda draw: f"{draw.choice(['576', '577', '579'])}{_digits(draw, 15)}",
    "Shopify's ids": lambda draw: f"{draw.choice('4567')}{_digits(draw, 12)}",
    "Mercado Libre": lambda draw: f"20000{_digits(draw, 11)}",
    "eBay": lambda draw: f"{_digits(draw, 2)}-{_digits(draw, 5)}-{_digits(draw, 5)}",
    "bar codes": lambda draw: f"EAN 4{_digits(draw, 12)}",
    "German mobiles": lambda draw: f"Call +49 15{_digits(draw, 1)} {_digits(draw, 8)}",
    "Brazilian mobiles": lambda draw: f"+55 ({_digits(draw, 2)}) 9{_digits(draw, 4)}-{_digits(draw, 4)}",
    "two American telephones": lambda draw: " / ".join(
        f"{draw.randint(200, 999)}-{_digits(draw, 3)}-{_digits(draw, 4)}" for _ in "ab"
    ),
    "two Danish telephones": lambda draw: " or ".join(
        f"{draw.randint(20, 99)}{_digits(draw, 2)} {_digits(draw, 4)}" for _ in "ab"
    ),
    "French telephones": lambda draw: " ".join(
        f"0{draw.randint(1, 9)} " + in_groups(_digits(draw, 8), " ", 2, 2, 2, 2) for _ in "ab"
    ),
    "holidays": lambda draw: f"{_date(draw)} - {_date(draw)} on holiday",
    "gates": lambda draw: f"Gate security code {_digits(draw, 4)}",
    "bank accounts": _bank_account,
    "parcels": lambda draw: (
        f"9400 1{_digits(draw, 3)} {_digits(draw, 4)} {_digits(draw, 4)} {_digits(draw, 4)} {_digits(draw, 2)}"
    ),
}


@pytest.mark.parametrize("kind", REALISTIC)
def test_at_most_one_in_ten_thousand_honest_notes_is_taken_for_card_data(kind: str) -> None:
    draw = Draw(kind)
    notes = [REALISTIC[kind](draw) for _ in range(10_000)]
    assert sum(map(holds_card_data, notes)) <= 1
