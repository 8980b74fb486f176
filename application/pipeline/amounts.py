"""Parse amounts of money into minor units.

Each kind of input has its own grammar. The table shows how each one reads text in EUR.

| Function                   | Input                    | `5`   | `5.5` | `5.50` | `1,040.50` | `1,040` |
|----------------------------|--------------------------|-------|-------|--------|------------|---------|
| `parse_exact_decimal`      | Command-line options     | error | error | 5.50   | error      | error   |
| `parse_major_units`        | Dashboard forms          | 5.00  | 5.50  | 5.50   | error      | error   |
| `parse_grouped_amount`     | Stripe's payments export | 5.00  | 5.50  | 5.50   | 1040.50    | 1040.00 |
| `parse_spreadsheet_amount` | Imported order files     | 5.00  | 5.50  | 5.50   | 1040.50    | error   |

An error message includes the invalid value only if the value is a short number. Any other value could be personal data.
"""

import re
from decimal import ROUND_HALF_UP, Decimal, localcontext
from functools import lru_cache

from orderwright.domain.currencies import DECIMAL_CONTEXT, EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import major_units

SCIENTIFIC_NOTATION = re.compile(r"[0-9](?:[.,][0-9]+)?[Ee]\+[0-9]+|[0-9][.,][0-9]+[Ee][0-9]+")
CURRENCY_SYMBOLS = {"€": "EUR", "£": "GBP", "₹": "INR", "円": "JPY", "zł": "PLN"}

_MAJOR_UNITS = re.compile(r"([0-9]{1,15})(?:([.,])([0-9]+))?")
_MAX_NUMBER_LENGTH = 40
_MAX_NUMBER = 10**13
_UNIT = r"[A-Z]{3}|[A-Z]{0,2}\$|[€£¥￥₹₩₺円]|kr\.?|zł|Kč|Ft|Fr\.|Rs\.?"
_SPREADSHEET_AMOUNT = re.compile(rf"([-+(]?)\s*({_UNIT})?\s*(-?)([0-9.,][0-9.,'\u2019\s]*?)\s*({_UNIT})?([-)]?)")
_NUMBERS = {
    point: re.compile(rf"([0-9]*|[1-9][0-9]{{0,2}}(?:{group}[0-9]{{2,3}})*{group}[0-9]{{3}})(?:[{point}]([0-9]+))?")
    for point, group in ((".", r"[,'\u2019\s]"), (",", r"[.'\u2019\s]"))
}


def parse_exact_decimal(text: str, currency: str) -> int:
    """Parse `0` or a number with all of the currency's decimal places. Raise `CommandRefused` for any other text.

    `20` is refused in EUR, because it means 0.20 in the APIs and 20.00 in the dashboard.
    """
    places = EXPONENTS[currency]
    separator = {0: "", 3: r"\."}.get(places, "[.,]")  # 1,000 could contain a thousands separator
    if re.fullmatch(rf"0|[0-9]{{1,15}}{separator}[0-9]{{{places}}}", text):
        return int(re.sub("[.,]", "", text))
    advice = f"write the amount in {currency} with {places or 'no'} decimal places"
    if places and re.fullmatch("[0-9]{1,15}", text):
        readings = f"{major_units(int(text) * 10**places, currency)} or {major_units(int(text), currency)}"
        raise CommandRefused(f"{advice}, such as {readings}")
    raise CommandRefused(f"{advice}, such as {5:.{places}f}")


def parse_major_units(text: str, currency: str, *, field: str = "amount", allow_zero: bool = False) -> int:
    """Convert an amount such as `20`, `20.5` or `20,50` to minor units. Reject possible thousands separators."""
    match, decimals = _MAJOR_UNITS.fullmatch(text.strip()), EXPONENTS[currency]
    whole, separator, fraction = match.groups("") if match else ("", "", "")
    if not whole or len(fraction) > decimals or (separator == "," and len(fraction) == 3):
        example = f"1200 or 12.{'5'.ljust(decimals, '0')}" if decimals else "1200"
        rules = f"without thousands separators and with {f'at most {decimals}' if decimals else 'no'} decimal places"
        raise CommandRefused(f"enter the amount in {currency} {rules}, such as {example}", field=field)
    if not (amount := int(whole + fraction.ljust(decimals, "0"))) and not allow_zero:
        raise CommandRefused("must be more than zero", field=field)
    return amount


def parse_grouped_amount(text: str, currency: str, location: str) -> int:
    """Parse an amount into minor units: in EUR, `1,040.50`, `1.040,50` and `1040.5` are all 104050.

    A separator followed by more digits than the currency has decimals is a thousands separator.
    """
    exponent = EXPONENTS[currency]
    decimals = rf"(?:[.,]([0-9]{{1,{exponent}}}))?" if exponent else "(?:[.,]00?)?()"
    grouped = r"[1-9][0-9]{0,2}(?:[.,'\u2019 \xa0\u202f][0-9]{3}){1,6}?"
    match = re.fullmatch(rf"([0-9]{{1,18}}|{grouped}){decimals}", text)
    if match is None:
        raise CommandRefused(f"must be an amount in {currency}, written as a number such as 1,040.50", field=location)
    return int(re.sub(r"\D", "", match[1]) + (match[2] or "").ljust(exponent, "0"))


@lru_cache(maxsize=4096)
def parse_spreadsheet_amount(text: str, currency: str, field: str, decimal: str = "", quantity: int = 1) -> int:
    """Return `quantity` times the amount, rounded half up to minor units. Empty text is zero.

    `decimal` is the decimal separator, or empty to detect it.
    """
    if text in {"", "-"}:
        return 0
    match = _SPREADSHEET_AMOUNT.fullmatch(text.replace("\u2212", "-")) if len(text) <= _MAX_NUMBER_LENGTH else None
    if match is None:
        cause = "is in scientific notation" if SCIENTIFIC_NOTATION.fullmatch(text) else "is not a number"
        raise CommandRefused(f"{cause}; write an amount such as 12.50", field=field)
    unit = match[2] or match[5] or currency
    named = CURRENCY_SYMBOLS.get(unit, unit)
    if named != currency and (named in EXPONENTS or ("$" in unit and currency in CURRENCY_SYMBOLS.values())):
        raise CommandRefused(f"is in {named}, but the order is in {currency}", field=field)
    exponent = EXPONENTS[currency]
    candidates = possible_numbers(match[4], decimal, field)
    if len(candidates) > 1 and exponent == 2:
        advice = 'write the amount with two decimal places, or set decimal = "." or "," in the mapping file'
        raise CommandRefused(
            f"{match[4]} is ambiguous, because its separator could be a decimal or a thousands separator; {advice}",
            field=field,
        )
    number = min(candidates) if exponent else max(candidates)
    with localcontext(DECIMAL_CONTEXT):
        amount = int((number * quantity).scaleb(exponent).to_integral_value(ROUND_HALF_UP))
    return -amount if match[1] in {"-", "("} or match[3] or match[6] == "-" else amount


def possible_numbers(text: str, decimal: str, field: str) -> set[Decimal]:
    """Return every number that the text can mean."""
    is_one_number = len(text) <= _MAX_NUMBER_LENGTH and "\t" not in text  # a tab is a line break in a workbook's cell
    matches = [_NUMBERS[point].fullmatch(text) for point in decimal or ".," if is_one_number]
    numbers = {Decimal(f"0{re.sub('[^0-9]', '', match[1])}.{match[2] or 0}") for match in matches if match}
    if not numbers or max(numbers) >= _MAX_NUMBER:
        separator = f", with {decimal!r} as its decimal separator" if decimal else ""
        raise CommandRefused(f"must be a positive number of at most 13 digits{separator}", field=field)
    return numbers
