"""Format amounts, dates and times for the staff pages, which are in English and use the shop's time zone."""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, date, datetime, tzinfo
from functools import lru_cache

from babel import Locale
from babel.dates import format_date

from orderwright.application.queries import locale_formatting
from orderwright.application.queries.display_formatting import format_money
from orderwright.domain.currencies import EXPONENTS

_ENGLISH = Locale("en")
_CODE_BEFORE_DIGIT = re.compile(r"(?:(?<=[A-Z])|(?<=[a-z]\.))(?=[0-9])")  # as in CHF and Cg.
_MACHINE_FORMATS = re.compile(
    r"(?<![\w-])(?P<currency>[A-Z]{3}) (?P<whole>-?[0-9]{1,18})(?:\.(?P<fraction>[0-9]+))?(?![.,-]?\w)"
    r"|\b(?P<time>[0-9]{4}-[0-9]{2}-[0-9]{2} [0-9]{2}:[0-9]{2}(?::[0-9]{2})?) UTC\b"
    r"|\bon (?P<day>[0-9]{4}-[0-9]{2}-[0-9]{2})(?![.:/-]?\w)"
    r"|\b(?P<verb>[Cc])apture (?=[A-Z]{3} [0-9])"
    r"|\b(?P<noun>(?P<count>[0-9]+) (?:[a-z]+ )?(?:unit|SKU))\(s\)(?P<are>(?: that)? are)?"
)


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


def readable(zone: tzinfo, sentence: str) -> str:
    """Reformat the amounts, UTC times and days in a sentence that Orderwright wrote. Do not pass a user's text.

    The domain writes them as `EUR 12.50`, `2026-12-26 23:53 UTC` and `on 2026-12-27`. Its sentences are stored, and
    the CLI and the API return them, so only the page can change the format. For the same reason, this function
    writes "charge" for "capture" before an amount, and the singular or the plural for `unit(s)`.
    """
    return _MACHINE_FORMATS.sub(lambda match: _reformat(zone, match), sentence)


def protect(sentence: str, find_texts: Callable[[], Iterable[str]]) -> str:
    """Apply `verbatim` to the users' texts in a finished sentence. Only a sentence that could change needs them."""
    for text in find_texts() if _MACHINE_FORMATS.search(sentence) else ():
        sentence = sentence.replace(text, verbatim(text))
    return sentence


def verbatim(text: str) -> str:
    """Protect a user's text inside a sentence from `readable`, with spaces that look the same."""
    return _MACHINE_FORMATS.sub(lambda match: match[0].replace(" ", "\N{NO-BREAK SPACE}"), text)


def _reformat(zone: tzinfo, match: re.Match[str]) -> str:
    if match["verb"]:
        return f"{match['verb']}harge "
    if match["noun"]:
        rest = match["are"] or ""
        return match["noun"] + (rest.replace("are", "is") if match["count"] == "1" else f"s{rest}")
    with suppress(ValueError):  # not a day of the calendar
        if match["time"]:
            return time(zone, datetime.fromisoformat(match["time"]).replace(tzinfo=UTC))
        if match["day"]:
            return f"on {day(date.fromisoformat(match['day']))}"
    fraction = match["fraction"] or ""
    if EXPONENTS.get(match["currency"]) == len(fraction):
        return money(int(match["whole"] + fraction), match["currency"])
    return match[0]
