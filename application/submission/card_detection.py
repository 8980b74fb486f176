"""Finds card data where people type freely, and only what is surely a card: one of ten long numbers has a card's check digit by chance.

A number counts if it is written as cards are, in one piece or in their groups with the same sign between them, and if it has the range, the
length and the check digit of an issuer. So two telephone numbers, two dates, or the ends of two fields never make a card together. Ranges
are those of ISO/IEC 7812 that are in use, without lengths that exist on paper only: numbers of marketplaces, articles and people have
these. Digits of any script count.
"""

import re
import unicodedata
from collections.abc import Iterator

from orderwright.application.submission.schema import OrderSubmission

Place = tuple[str | int, ...]

_OF_ORDERS = ("note", "email", "phone", "gift_message", "channel")
_SELDOM = frozenset({*_OF_ORDERS, "bill_to", "fees", "settled", "tags", "fields"})
_KEY = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")

_ISSUED = re.compile(
    r"""
      4\d{15} | 4917\d{15}                                                          # Visa
    | 4007000000027 | 4012888818888 | 4222222222222                                 # its 13 digits live on in tests only
    | (?:5[1-5]\d\d | 222[1-9] | 22[3-9]\d | 2[3-6]\d\d | 27[01]\d | 2720)\d{12}    # Mastercard
    | 3[47]\d{13}                                                                   # American Express
    | (?:6011 | 64[4-9]\d | 65\d\d)\d{12}(?:\d{3})?                                 # Discover
    | (?:30[0-5]\d | 3095 | 3[689]\d\d)\d{10} | 3056\d{12}                          # Diners Club
    | (?:3088 | 352[89] | 35[3-8]\d)\d{12}                                          # JCB
    | (?:62\d\d | 8171)\d{12}(?:\d{3})?                                            # UnionPay
    | (?:5000 | 5018 | 5020 | 5038 | 5612 | 5641 | 5868 | 5893 | 6304 | 6390 | 67\d\d)\d{12}(?:\d\d\d?)?   # Maestro
    | (?:220[0-4] | 9792 | 50[679]\d | 508\d | 60[67]\d)\d{12}                      # Mir, Troy, Elo, RuPay
    | (?:5019 | 5610 | 6331)\d{12}                                                  # Dankort, Bankcard, Switch
    """,
    re.VERBOSE,
)
_VALUE = bytes.maketrans(b"0123456789", bytes(range(10)))
_DOUBLED = bytes.maketrans(b"0123456789", bytes([0, 2, 4, 6, 8, 1, 3, 5, 7, 9]))

_GAP = r"[\W_]{1,3}"
_PIECE = re.compile(r"(?<!\d)\d{13,19}(?!\d)")
_IN_FOURS = re.compile(rf"(?<!\d)\d{{4}}({_GAP})\d{{4}}(?:\1\d{{4}})+(?:\1\d{{1,3}})?(?!\d)")
_WITH_END_AND_CODE = 6
"""So many groups if the end date and the security code follow a number in fours. More are the number of a parcel."""
_AROUND_SIX = re.compile(rf"(?<!\d)\d{{4}}({_GAP})\d{{6}}\1\d{{4,5}}(?!\d)")
_ONE_BY_ONE = re.compile(rf"(?<!\d)\d({_GAP})\d(?:\1\d){{11,17}}(?!\d)")

_MANY_DIGITS = re.compile(r"[0-9](?:[\W_]{0,3}[0-9]){12}", re.ASCII)
_APART = "\n" * 4
"""More than may stand between the digits of a number."""
_SECURITY_CODE = re.compile(r"\b(?:cv[vc]2?|card.{0,3}security.?code)[\W_]{0,5}\d{3,4}(?!\d)", re.IGNORECASE)
_ACCOUNT = re.compile(r"\b[A-Z]{2}\d\d(?: ?[A-Z0-9]{4}){2,7}(?: ?[A-Z0-9]{1,3})?\b")


def find_card(order: OrderSubmission) -> Place | None:
    """The place of the first field that holds card data, or None. Keys of orders, customers and articles are never cards."""
    typed = dict(_typed(order))
    if not _is_worth_a_look(_APART.join(typed.values())):
        return None
    return next((field for field, text in typed.items() if holds_card_data(text)), None)


def holds_card_data(text: str) -> bool:
    """The text has a card's number or its security code."""
    if not _is_worth_a_look(text):
        return False
    plain = _plain(text)
    return _SECURITY_CODE.search(plain) is not None or _has_number(plain)


def holds_card_number(text: str) -> bool:
    """Some number in the text is a card's."""
    return _has_number(_plain(text))


def without_digits(body: bytes) -> bytes:
    """What may be kept of a document that was refused for its card data: everything but its digits, of any script."""
    text = body.decode(errors="replace")
    return "".join(["*" if sign.isnumeric() else sign for sign in text]).encode()


def _typed(order: OrderSubmission) -> Iterator[tuple[Place, str]]:
    """What people type, and the gateway's token, for which a shop may have taken the card's number itself."""
    if order.payment:
        yield ("payment", "token"), order.payment.token
    if order.ship_to:
        yield from [(("ship_to", name), text) for name, text in vars(order.ship_to).items() if text]
    for number, line in enumerate(order.lines):
        if line.name:
            yield ("lines", number, "name"), line.name
        if line.text:
            yield ("lines", number, "text"), line.text
    if order.customer_id and not _KEY.fullmatch(order.customer_id):
        yield ("customer_id",), order.customer_id
    if not order.model_fields_set.isdisjoint(_SELDOM):
        yield from _seldom_typed(order)


def _seldom_typed(order: OrderSubmission) -> Iterator[tuple[Place, str]]:
    """Apart, because an order that has nothing of it should not take longer."""
    yield from [((name,), text) for name in _OF_ORDERS if (text := getattr(order, name))]
    if order.bill_to:
        yield from [(("bill_to", name), text) for name, text in vars(order.bill_to).items() if text]
    yield from [(("fees", number, "name"), fee.name) for number, fee in enumerate(order.fees)]
    yield from [(("settled", number, "by"), part.by) for number, part in enumerate(order.settled)]
    yield from [(("tags", number), tag) for number, tag in enumerate(order.tags)]
    yield from [(("fields", name), f"{name}: {text}") for name, text in order.fields.items()]


def _is_worth_a_look(text: str) -> bool:
    """Nearly no text is, and to see that is much cheaper than the look."""
    if not text.isascii() or _MANY_DIGITS.search(text):
        return True
    lower = text.lower()
    return "cvv" in lower or "cvc" in lower or "security" in lower


def _has_number(text: str) -> bool:
    numbers = _written_as_cards(_ACCOUNT.sub(_without_account, text))
    return any(_ISSUED.fullmatch(number) and _passes_luhn(number) for number in numbers)


def _written_as_cards(text: str) -> Iterator[str]:
    yield from _PIECE.findall(text)
    for form in (_AROUND_SIX, _ONE_BY_ONE):
        for match in form.finditer(text):
            yield _digits(match.group())
    for match in _IN_FOURS.finditer(text):
        groups = match.group().split(match.group(1))
        if len(groups) <= _WITH_END_AND_CODE:
            yield "".join(groups[:4])
            yield "".join(groups[:5])


def _digits(text: str) -> str:
    return re.sub(r"\D", "", text)


def _passes_luhn(number: str) -> bool:
    digits = number.encode()
    return (sum(digits[::-2].translate(_VALUE)) + sum(digits[-2::-2].translate(_DOUBLED))) % 10 == 0


def _without_account(match: re.Match[str]) -> str:
    """Nothing instead of the number of a bank account (IBAN), which its check digits prove to be one."""
    account = match.group().replace(" ", "")
    return "" if int("".join([str(int(sign, 36)) for sign in account[4:] + account[:4]])) % 97 == 1 else match.group()


def _plain(text: str) -> str:
    """Digits of any script, width or decoration as 0-9, and one blank for blanks of any kind."""
    if not text.isascii():
        folded = unicodedata.normalize("NFKC", text)
        text = "".join([str(unicodedata.digit(sign)) if sign.isdecimal() else sign for sign in folded])
    return re.sub(r"\s+", " ", text)
