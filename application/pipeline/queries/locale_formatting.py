"""Locale-aware formatting of amounts and dates for emails and the customer's page."""

from contextlib import suppress
from datetime import date, datetime, timedelta, timezone
from decimal import localcontext

from babel import Locale, UnknownLocaleError
from babel.dates import format_date, format_time
from babel.numbers import get_currency_precision, parse_pattern
from babel.units import format_unit

from orderwright.domain.currencies import DECIMAL_CONTEXT, EXPONENTS
from orderwright.domain.values import major_units


def language_fallbacks(tag: str) -> list[str]:
    """Return a language tag and its fallbacks in lowercase: `zh-hant-tw`, `zh-hant`, `zh`."""
    parts = tag.lower().replace("_", "-").split("-")
    return ["-".join(parts[:length]) for length in range(len(parts), 0, -1)]


def locale(tag: str) -> Locale | None:
    """Return the closest known locale, or None if the language is unknown."""
    for candidate in language_fallbacks(tag):
        with suppress(UnknownLocaleError, ValueError):
            return Locale.parse(candidate, sep="-")
    return None


def amount(minor_units: int, currency: str, locale_: Locale) -> str:
    """Format an amount. Whole amounts omit the decimals if that is customary for the currency."""
    value = major_units(minor_units, currency)
    decimals = get_currency_precision(currency) if value == value.to_integral() else EXPONENTS[currency]
    pattern = parse_pattern(locale_.currency_formats["standard"].pattern)
    pattern.frac_prec = (decimals, decimals)
    with localcontext(DECIMAL_CONTEXT):
        return str(pattern.apply(value, locale_, currency=currency, currency_digits=False))


def format_days(count: int, locale_: Locale) -> str:
    """Format a duration, such as `30 days`."""
    with localcontext(DECIMAL_CONTEXT):
        return format_unit(count, "duration-day", locale=locale_)


def format_long_date(timestamp: str | date, locale_: Locale) -> str:
    """Format a date or an ISO 8601 timestamp as a long date."""
    return format_date(
        datetime.fromisoformat(timestamp) if isinstance(timestamp, str) else timestamp, "long", locale=locale_
    )


def format_deadline(moment: datetime, locale_: Locale) -> str:
    """Format a time with its date and its offset from UTC, because the reader may be in another time zone."""
    time = format_time(moment, "short", locale=locale_)
    return f"{format_long_date(moment, locale_)}, {time} ({timezone(moment.utcoffset() or timedelta(0))})"
