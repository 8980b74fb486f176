"""Parse the amounts, quantities, IDs and dates in imported order files.

An error message includes the invalid value only if the value is a short number. Any other value could be personal data.
"""

import re
from contextlib import suppress
from datetime import datetime, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from functools import lru_cache

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused

SCIENTIFIC_NOTATION = re.compile(r"[0-9](?:[.,][0-9]+)?[Ee]\+[0-9]+|[0-9][.,][0-9]+[Ee][0-9]+")

_MAX_NUMBER_LENGTH = 40
_MAX_NUMBER = 10**13
_UNIT = r"[A-Z]{3}|[A-Z]{0,2}\$|[€£¥￥₹₩₺円]|kr\.?|zł|Kč|Ft|Fr\.|Rs\.?"
_AMOUNT = re.compile(rf"([-+(]?)\s*({_UNIT})?\s*(-?)([0-9.,][0-9.,'\u2019\s]*?)\s*({_UNIT})?([-)]?)")
_SYMBOLS = {"€": "EUR", "£": "GBP", "₹": "INR", "円": "JPY", "zł": "PLN"}
_NUMBERS = {
    point: re.compile(rf"([0-9]*|[1-9][0-9]{{0,2}}(?:{group}[0-9]{{2,3}})*{group}[0-9]{{3}})(?:[{point}]([0-9]+))?")
    for point, group in ((".", r"[,'\u2019\s]"), (",", r"[.'\u2019\s]"))
}
_FORMATTED_ID = re.compile(r"[0-9]{1,3}(,[0-9]{3})+(\.0+)?|[0-9]{3,}[.,]00?")
_DATE_FORMATS = ("%d.%m.%Y", "%d/%m/%Y", "%m/%d/%Y", "%d/%m/%y", "%m/%d/%y", "%d.%m.%y", "%Y/%m/%d", "%d-%m-%Y")
_DATE_FORMATS_WITH_NAMES = ("%d-%b-%Y", "%d-%b-%y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y")
_DATE_AND_TIME = re.compile(r"(.{6,20}?)(?:,? ([0-9]{1,2})(:[0-9:]{2,5}) ?([AP]M)? ?([+-][0-9:]{4,5})?)?")
_BOOLEANS = dict.fromkeys(("true", "yes", "y", "1", "wahr", "vrai", "verdadero", "vero", "waar", "ja"), True)
_BOOLEANS |= dict.fromkeys(("false", "no", "n", "0", "falsch", "faux", "falso", "onwaar", "nein"), False)


def parse_currency(text: str) -> str:
    """Return the ISO 4217 code for a code or an unambiguous symbol."""
    code = _SYMBOLS.get(text) or text.upper()
    if code not in EXPONENTS:
        raise CommandRefused("must be a currency code such as EUR" if text else "is missing", field="currency")
    return code


@lru_cache(maxsize=4096)
def parse_amount(text: str, currency: str, field: str, decimal: str = "", quantity: int = 1) -> int:
    """Return `quantity` times the amount, rounded half up to minor units. Empty text is zero.

    `decimal` is the decimal separator, or empty to detect it.
    """
    if text in {"", "-"}:
        return 0
    match = _AMOUNT.fullmatch(text.replace("\u2212", "-")) if len(text) <= _MAX_NUMBER_LENGTH else None
    if match is None:
        cause = "is in scientific notation" if SCIENTIFIC_NOTATION.fullmatch(text) else "is not a number"
        raise CommandRefused(f"{cause}; write an amount such as 12.50", field=field)
    unit = match[2] or match[5] or currency
    named = _SYMBOLS.get(unit, unit)
    if named != currency and (named in EXPONENTS or ("$" in unit and currency in _SYMBOLS.values())):
        raise CommandRefused(f"is in {named}, but the order is in {currency}", field=field)
    exponent = EXPONENTS[currency]
    candidates = _possible_numbers(match[4], decimal, field)
    if len(candidates) > 1 and exponent == 2:
        advice = 'write the amount with two decimal places, or set decimal = "." or "," in the mapping file'
        raise CommandRefused(
            f"{match[4]} is ambiguous, because its separator could be a decimal or a thousands separator; {advice}",
            field=field,
        )
    number = min(candidates) if exponent else max(candidates)
    amount = int((number * quantity).scaleb(exponent).to_integral_value(ROUND_HALF_UP))
    return -amount if match[1] in {"-", "("} or match[3] or match[6] == "-" else amount


def parse_quantity(text: str, field: str, decimal: str = "") -> int:
    """Parse a whole number that is not negative."""
    if text.isdecimal() and len(text) < 10:
        return int(text)
    if not text:
        raise CommandRefused("is missing", field=field)
    number, *others = _possible_numbers(text, decimal, field)
    if others or number % 1:
        raise CommandRefused(f"must be a whole number without separators, not {text[:10]}", field=field)
    return int(number)


def parse_boolean(text: str, field: str) -> bool:
    """Parse a truth value, which spreadsheets translate."""
    if (value := _BOOLEANS.get(text.lower())) is None:
        raise CommandRefused("must be true or false", field=field)
    return value


def check_id(text: str, field: str) -> str:
    """Reject an ID that a spreadsheet has rewritten, because it would name another order or product."""
    if text[:1].isdigit() and (SCIENTIFIC_NOTATION.fullmatch(text) or _FORMATTED_ID.fullmatch(text)):
        advice = (
            "submit the original export from the shop. If you edit the export in a spreadsheet, load this "
            "column as text"
        )
        raise CommandRefused(f"was reformatted as a number by a spreadsheet ({text[-12:]}); {advice}", field=field)
    return text


def parse_date(text: str, zone: tzinfo, date_format: str = "") -> datetime | None:
    """Return the time with its time zone, or None if the text is unreadable or ambiguous, such as `01/02/2026`."""
    try:
        at: datetime | None = datetime.fromisoformat(text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-"))
    except ValueError:
        at = _strptime(text, date_format) or _local_time(text, date_format)
    if at is None or not 1972 < at.year < 2099:
        return None
    return at if at.tzinfo else at.replace(tzinfo=zone)


def _possible_numbers(text: str, decimal: str, field: str) -> set[Decimal]:
    """Return every number that the text can mean."""
    matches = [_NUMBERS[point].fullmatch(text) for point in decimal or ".," if len(text) <= _MAX_NUMBER_LENGTH]
    numbers = {Decimal(f"0{re.sub('[^0-9]', '', match[1])}.{match[2] or 0}") for match in matches if match}
    if not numbers or max(numbers) >= _MAX_NUMBER:
        separator = f", with {decimal!r} as its decimal separator" if decimal else ""
        raise CommandRefused(f"must be a positive number of at most 13 digits{separator}", field=field)
    return numbers


def _local_time(text: str, date_format: str) -> datetime | None:
    if (match := _DATE_AND_TIME.fullmatch(text)) and (
        day := _local_day(match[1], re.split(",? %[HI]", date_format)[0])
    ):
        hour = int(match[2] or 0)
        if match[4]:
            hour = hour % 12 + (12 if match[4] == "PM" else 0)
        with suppress(ValueError):
            return datetime.fromisoformat(f"{day.date()}T{hour:02}{match[3] or ':00'}{match[5] or ''}")
    return None


@lru_cache(maxsize=4096)
def _local_day(text: str, date_format: str) -> datetime | None:
    if day := _strptime(text, date_format):
        return day
    swapped = re.sub("%[dm]", lambda match: "%m" if match[0] == "%d" else "%d", date_format)
    if _strptime(text, swapped):  # the file contradicts date_format, so the user must get a warning
        return None
    days = {_strptime(text, candidate) for candidate in (*_DATE_FORMATS, *_DATE_FORMATS_WITH_NAMES)} - {None}
    return days.pop() if len(days) == 1 else None


def _strptime(text: str, date_format: str) -> datetime | None:
    try:
        return datetime.strptime(text, date_format)  # noqa: DTZ007 - the caller adds the zone
    except (ValueError, re.error):
        return None
