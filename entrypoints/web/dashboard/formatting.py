"""Format amounts, dates and times for the staff pages, which are in English and use the shop's time zone."""

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, datetime, tzinfo
from functools import lru_cache

from babel import Locale
from babel.dates import format_date

from orderwright.application.pipeline.queries import locale_formatting
from orderwright.application.pipeline.queries.display_formatting import format_money
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.text import LineValue, TextValue, Wording, name_of, render

_ENGLISH = Locale("en")
_CODE_BEFORE_DIGIT = re.compile(r"(?:(?<=[A-Z])|(?<=[a-z]\.))(?=[0-9])")  # as in CHF and Cg.


@lru_cache(maxsize=4_096)  # Babel would take a tenth of a list's time
def money(minor_units: int, currency: str) -> str:
    """Format an amount, such as `€23,812.50` or `CHF 12.00`."""
    if currency not in EXPONENTS:
        return format_money(minor_units, currency)
    return _CODE_BEFORE_DIGIT.sub(" ", locale_formatting.amount(minor_units, currency, _ENGLISH))


@lru_cache(maxsize=4_096)
def day(value: date) -> str:
    """Format a calendar day, such as `Dec 27, 2026`."""
    return format_date(value, "medium", locale=_ENGLISH)


def time(zone: tzinfo, at: datetime, *, seconds: bool = False) -> str:
    """Format a point in time, such as `Dec 27, 2026, 00:53`."""
    with suppress(OverflowError):  # a deadline at the end of the year 9999
        at = at.astimezone(zone)
    return f"{day(at.date())}, {at.time().isoformat('seconds' if seconds else 'minutes')}"


def readable(zone: tzinfo, text: str, names: Mapping[str, str] | None = None) -> str:
    """Format the amounts, times and days of a `Text`. Its other words, and a plain string, stay as they are.

    With `names`, also name its products. The SKU stays, because sizes often share a name.
    """

    def spell(value: TextValue | Wording) -> str:
        match value:
            case Wording():
                return value.for_staff
            case TextValue(amount=int(amount), currency=str(currency)):
                return money(amount, currency)
            case TextValue(time=datetime() as at):
                return time(zone, at)
            case TextValue(day=date() as on):
                return day(on)
            case TextValue(sku=str(sku)) if names is not None:
                name = names.get(sku, "")
                if isinstance(value, LineValue):
                    name = value.name or name_of(names, sku, value.line)
                name = f"{name} ({sku})" if name else sku
                return name if value.quantity is None else f"{value.quantity} \N{MULTIPLICATION SIGN} {name}"
            case _:
                return value.text

    return render(text, spell)
