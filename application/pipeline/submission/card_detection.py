"""Detect payment card numbers and security codes in free-text fields.

A card number must pass the Luhn checksum, but one in ten random numbers passes too. The detector therefore also
requires a prefix and length that card issuers use. If the number contains separators, they must all be the same and
must group the digits as on a printed card. These rules avoid false matches on phone numbers, dates and product IDs.
Non-ASCII digits are also recognized.
"""

import re
import unicodedata
from collections.abc import Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # a worker needs this module, but not the schema
    from orderwright.application.pipeline.submission.schema import OrderSubmission

FieldPath = tuple[str | int, ...]

_ORDER_TEXT_FIELDS = ("note", "email", "phone", "gift_message", "channel", "shop", "language")
_OPTIONAL_FIELDS = frozenset({*_ORDER_TEXT_FIELDS, "bill_to", "fees", "settled", "tags", "fields"})
_PLAIN_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")

_ISSUER_RANGES = re.compile(
    r"""
      4\d{15} | 4917\d{15}                                                          # Visa
    | 4007000000027 | 4012888818888 | 4222222222222                                 # 13-digit Visa test numbers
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
_UNGROUPED = re.compile(r"(?<!\d)\d{13,19}(?!\d)")
_GROUPS_OF_FOUR = re.compile(rf"(?<!\d)\d{{4}}({_GAP})\d{{4}}(?:\1\d{{4}})+(?:\1\d{{1,3}})?(?!\d)")
_MAX_GROUPS = 6
"""Four groups for the number, plus expiry date and security code. More groups indicate a tracking number."""
_AMEX_GROUPS = re.compile(rf"(?<!\d)\d{{4}}({_GAP})\d{{6}}\1\d{{4,5}}(?!\d)")
_SPACED_DIGITS = re.compile(rf"(?<!\d)\d({_GAP})\d(?:\1\d){{11,17}}(?!\d)")

_MANY_DIGITS = re.compile(r"[0-9](?:[\W_]{0,3}[0-9]){12}", re.ASCII)
_FIELD_SEPARATOR = "\n" * 4
"""Longer than any gap allowed within a number, so that no match spans two fields."""
_SECURITY_CODE = re.compile(r"\b(?:cv[vc]2?|card.{0,3}security.?code)[\W_]{0,5}\d{3,4}(?!\d)", re.IGNORECASE)
_HEX_ID = re.compile(r"(?<![0-9a-z])(?=[0-9]*[a-f])[0-9a-f]{24,}(?![0-9a-z])", re.IGNORECASE)
"""A gateway's token or a hash. About one in 30,000 random ones contains digits that form a valid card number."""
_IBAN = re.compile(r"\b[A-Z]{2}\d\d(?: ?[A-Z0-9]{4}){2,7}(?: ?[A-Z0-9]{1,3})?\b")


def find_card(order: "OrderSubmission") -> FieldPath | None:
    """Return the path of the first field with card data, or None. IDs are exempt, but a customer ID only if plain."""
    texts = dict(_free_text(order))
    if not _may_contain_card(_FIELD_SEPARATOR.join(texts.values())):
        return None
    return next((field for field, text in texts.items() if contains_card_data(text)), None)


def contains_card_data(text: str) -> bool:
    """Return whether the text contains a card number or security code."""
    if not _may_contain_card(text):
        return False
    normalized = _normalize(text)
    return _SECURITY_CODE.search(normalized) is not None or _has_number(normalized)


def contains_card_number(text: str) -> bool:
    """Return whether the text contains a card number."""
    return _has_number(_normalize(text))


def mask_digits(body: bytes) -> bytes:
    """Mask all digits, in any script, so that a document rejected for card data can be stored."""
    text = body.decode(errors="replace")
    return "".join(["*" if char.isnumeric() else char for char in text]).encode()


def _free_text(order: "OrderSubmission") -> Iterator[tuple[FieldPath, str]]:
    """Yield the free-text fields and the payment token, where a shop may have put a card number by mistake."""
    if order.payment:
        yield ("payment", "token"), order.payment.token
    if order.ship_to:
        yield from [(("ship_to", name), text) for name, text in vars(order.ship_to).items() if text]
    for number, line in enumerate(order.lines):
        if line.name:
            yield ("lines", number, "name"), line.name
        if line.text:
            yield ("lines", number, "text"), line.text
    if order.customer_id and not _PLAIN_ID.fullmatch(order.customer_id):
        yield ("customer_id",), order.customer_id
    if not order.model_fields_set.isdisjoint(_OPTIONAL_FIELDS):
        yield from _optional_free_text(order)


def _optional_free_text(order: "OrderSubmission") -> Iterator[tuple[FieldPath, str]]:
    """Yield rarely used text fields. Kept separate so that orders without them skip this work."""
    yield from [((name,), text) for name in _ORDER_TEXT_FIELDS if (text := getattr(order, name))]
    if order.bill_to:
        yield from [(("bill_to", name), text) for name, text in vars(order.bill_to).items() if text]
    yield from [(("fees", number, "name"), fee.name) for number, fee in enumerate(order.fees)]
    yield from [(("settled", number, "by"), part.by) for number, part in enumerate(order.settled)]
    yield from [(("tags", number), tag) for number, tag in enumerate(order.tags)]
    yield from [(("fields", name), f"{name}: {text}") for name, text in order.fields.items()]


def _may_contain_card(text: str) -> bool:
    """Rule out most text cheaply before the full scan."""
    if not text.isascii() or _MANY_DIGITS.search(text):
        return True
    lower = text.lower()
    return "cvv" in lower or "cvc" in lower or "security" in lower


def _has_number(text: str) -> bool:
    numbers = _candidate_numbers(_IBAN.sub(_strip_iban, _HEX_ID.sub("id", text)))
    return any(_ISSUER_RANGES.fullmatch(number) and _passes_luhn(number) for number in numbers)


def _candidate_numbers(text: str) -> Iterator[str]:
    yield from _UNGROUPED.findall(text)
    for pattern in (_AMEX_GROUPS, _SPACED_DIGITS):
        for match in pattern.finditer(text):
            yield re.sub(r"\D", "", match.group())
    for match in _GROUPS_OF_FOUR.finditer(text):
        groups = match.group().split(match.group(1))
        if len(groups) <= _MAX_GROUPS:
            yield "".join(groups[:4])
            yield "".join(groups[:5])


def _passes_luhn(number: str) -> bool:
    digits = number.encode()
    return (sum(digits[::-2].translate(_VALUE)) + sum(digits[-2::-2].translate(_DOUBLED))) % 10 == 0


def _strip_iban(match: re.Match[str]) -> str:
    """Remove the match if its check digits prove that it is an IBAN."""
    account = match.group().replace(" ", "")
    return "" if int("".join([str(int(char, 36)) for char in account[4:] + account[:4]])) % 97 == 1 else match.group()


def _normalize(text: str) -> str:
    """Convert all digit variants to ASCII and collapse whitespace."""
    if not text.isascii():
        folded = unicodedata.normalize("NFKC", text)
        text = "".join([str(unicodedata.digit(char)) if char.isdecimal() else char for char in folded])
    return re.sub(r"\s+", " ", text)
