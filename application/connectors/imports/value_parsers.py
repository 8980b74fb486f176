"""Parse the currencies, quantities, IDs and dates of imported orders, from table cells or from a shop's JSON.

In Shopify and WooCommerce JSON, any value may be null and numbers may be strings.

An error message includes the invalid value only if the value is a short number. Any other value could be personal data.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, tzinfo
from decimal import Decimal, localcontext
from functools import lru_cache

from orderwright.application.pipeline.amounts import (
    CURRENCY_SYMBOLS,
    SCIENTIFIC_NOTATION,
    parse_spreadsheet_amount,
    possible_numbers,
)
from orderwright.application.support.files.csv_cells import refuse_error_value
from orderwright.domain.currencies import DECIMAL_CONTEXT, EXPONENTS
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
    if others or number != int(number):
        raise CommandRefused(f"must be a whole number without separators, not {text[:10]}", field=field)
    return int(number)


def parse_boolean(text: str, field: str) -> bool:
    """Parse a truth value, which spreadsheets translate."""
    if (value := _BOOLEANS.get(text.lower())) is None:
        raise CommandRefused("must be true or false", field=field)
    return value


def check_id(text: str, field: str) -> str:
    """Reject an ID that a spreadsheet has rewritten, because it would name another order or product."""
    refuse_error_value(text, field)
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


class JsonObject:
    """A JSON object whose missing values are empty. A value of the wrong type raises `CommandRefused` with its path."""

    def __init__(self, value: object, path: str = "") -> None:
        if value and not isinstance(value, Mapping):
            raise CommandRefused("must be a JSON object", field=path.rstrip(".") or "order")
        self.values: Mapping[str, object] = value if isinstance(value, Mapping) else {}
        self._path = path

    def has(self, key: str) -> bool:
        return self.values.get(key) not in (None, "")

    def require(self, *keys: str) -> None:
        for key in keys:
            if not self.has(key):
                raise CommandRefused("is missing; export the order with all its fields", field=self._path + key)

    def text(self, *keys: str) -> str:
        """Return the first of these values that is not empty."""
        for key in filter(self.has, keys):
            value = self.values[key]
            if not isinstance(value, str | int | float | Decimal):
                raise CommandRefused("must be a string or a number", field=self._path + key)
            if value is not False:  # PHP's empty value
                return str(value).removesuffix(".0") if isinstance(value, float) else str(value).strip()
        return ""

    def flag(self, key: str, *, default: bool = False) -> bool:
        return parse_boolean(self.text(key) or "false", self._path + key) if self.has(key) else default

    def amount(self, key: str, currency: str) -> int:
        value = self.values.get(key)
        is_number = isinstance(value, float | Decimal) and abs(float(value)) < 10**15  # its text may have an exponent
        with localcontext(DECIMAL_CONTEXT):
            text = f"{value:.10f}" if is_number else self.text(key)
        return parse_spreadsheet_amount(text, currency, self._path + key, ".")

    def quantity(self, key: str) -> int:
        return parse_quantity(self.text(key), self._path + key, ".")

    def child(self, key: str) -> "JsonObject":
        return JsonObject(self.values.get(key), f"{self._path}{key}.")

    def array(self, key: str) -> list[object]:
        items = self.values.get(key) or []
        if isinstance(items, Mapping):  # PHP encodes an array with gaps as an object
            return list(items.values())
        if not isinstance(items, list):
            raise CommandRefused("must be an array", field=self._path + key)
        return items

    def children(self, key: str) -> list["JsonObject"]:
        return [JsonObject(item, f"{self._path}{key}[{index}].") for index, item in enumerate(self.array(key))]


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
