"""Parse the currencies, quantities, IDs and dates in imported order files.

An error message includes the invalid value only if the value is a short number. Any other value could be personal data.
"""

import re
from contextlib import suppress
from datetime import datetime, tzinfo
from functools import lru_cache

from orderwright.application.amounts import CURRENCY_SYMBOLS, SCIENTIFIC_NOTATION, possible_numbers
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused

_FORMATTED_ID = re.compile(r"[0-9]{1,3}(,[0-9]{3})+(\.0+)?|[0-9]{3,}[.,]00?")
_DAY_AND_MONTH = re.compile(r"(%[dm])\W?(%[dm])\W?%[Yy]")
_AMBIGUOUS_WITH_DOTS = re.compile(r"0?([1-9]|1[0-2])\.(?!0?\1\.)0?(?:[1-9]|1[0-2])\.")
_UNAMBIGUOUS_FORMATS = ("%Y/%m/%d", "%d-%b-%Y", "%d-%b-%y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y")
_DATE_AND_TIME = re.compile(r"(.{6,20}?)(?:,? ([0-9]{1,2})(:[0-9:]{2,5}) ?([AP]M)? ?([+-][0-9:]{4,5})?)?")
_BOOLEANS = dict.fromkeys(("true", "yes", "y", "1", "wahr", "vrai", "verdadero", "vero", "waar", "ja"), True)
_BOOLEANS |= dict.fromkeys(("false", "no", "n", "0", "falsch", "faux", "falso", "onwaar", "nein"), False)


def parse_currency(text: str) -> str:
    """Return the ISO 4217 code for a code or an unambiguous symbol."""
    code = CURRENCY_SYMBOLS.get(text) or text.upper()
    if code not in EXPONENTS:
        raise CommandRefused("must be a currency code such as EUR" if text else "is missing", field="currency")
    return code


def parse_quantity(text: str, field: str, decimal: str = "") -> int:
    """Parse a whole number that is not negative."""
    if text.isdecimal() and len(text) < 10:
        return int(text)
    if not text:
        raise CommandRefused("is missing", field=field)
    number, *others = possible_numbers(text, decimal, field)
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
    at = _strptime(text, date_format) if date_format.startswith(("%Y-%d", "%Y%d")) else None  # resembles ISO 8601
    try:
        at = at or datetime.fromisoformat(text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-"))
    except ValueError:
        at = _strptime(text, date_format) or _local_time(text, date_format)
    if at is None or not 1972 < at.year < 2099:
        return None
    return at if at.tzinfo else at.replace(tzinfo=zone)


def assumes_day_first(text: str, date_format: str) -> bool:
    """Return whether `parse_date` reads a date such as `05.07.2026` as 5 July only by convention."""
    return bool(_AMBIGUOUS_WITH_DOTS.match(text)) and not _DAY_AND_MONTH.search(date_format)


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
    if stated := _DAY_AND_MONTH.search(date_format):
        orders = [f"{stated[1]}/{stated[2]}"]
    else:
        orders = ["%d/%m"] if "." in text else ["%d/%m", "%m/%d"]
    years = ["%Y"] if "-" in text else ["%Y", "%y"]  # 26-03-04 may start with the year
    days = {_strptime(re.sub("[-.]", "/", text), f"{order}/{year}") for order in orders for year in years}
    days = (days | {_strptime(text, candidate) for candidate in _UNAMBIGUOUS_FORMATS}) - {None}
    return days.pop() if len(days) == 1 else None


def _strptime(text: str, date_format: str) -> datetime | None:
    try:
        return datetime.strptime(text, date_format)  # noqa: DTZ007 - the caller adds the zone
    except (ValueError, re.error):
        return None
