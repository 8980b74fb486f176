"""Amounts and dates as the people of a language write them."""

from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal

from babel import Locale, UnknownLocaleError
from babel.dates import format_date
from babel.numbers import get_currency_precision, parse_pattern

from orderwright.domain.currencies import EXPONENTS


def wider(tag: str) -> list[str]:
    """A language and what it is a kind of, in small letters: `zh-hant-tw`, `zh-hant`, `zh`."""
    parts = tag.lower().replace("_", "-").split("-")
    return ["-".join(parts[:length]) for length in range(len(parts), 0, -1)]


def locale(tag: str) -> Locale | None:
    """The nearest that is known; None for no language."""
    for each in wider(tag):
        with suppress(UnknownLocaleError, ValueError):
            return Locale.parse(each, sep="-")
    return None


def amount(minor_units: int, currency: str, how: Locale) -> str:
    """No decimals where people use none, unless there are some."""
    value = Decimal(minor_units).scaleb(-EXPONENTS[currency])
    decimals = get_currency_precision(currency) if value == value.to_integral() else EXPONENTS[currency]
    pattern = parse_pattern(how.currency_formats["standard"].pattern)
    pattern.frac_prec = (decimals, decimals)
    return str(pattern.apply(value, how, currency=currency, currency_digits=False))


def day(moment: str | date, how: Locale) -> str:
    """Of a moment in ISO 8601."""
    return format_date(datetime.fromisoformat(moment) if isinstance(moment, str) else moment, "long", locale=how)
