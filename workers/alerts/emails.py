"""Writes the letters to the staff: a subject that can be read on a telephone, then each trouble with the command that mends it."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from textwrap import shorten

from orderwright.application.ports.alerts import DailyStats
from orderwright.application.queries.labels import format_money
from orderwright.workers.alerts.state import AlertEmail, AlertState, TrackedAlert

ROOM = 40
"""For names in a subject that is one line on its way."""


def write(letter: AlertEmail, notes: AlertState, day: DailyStats | None, now: datetime) -> tuple[str, str]:
    """Subject and text."""
    parts = [
        _troubles("New:" if letter.day else "", letter.news, notes.known, now),
        _troubles("Open:", letter.lasting, notes.known, now),
        _over(letter.over, notes.known),
    ]
    if letter.day and day:
        parts = [*(parts if any(parts) else [["Nothing needs a person."]]), _day(day, letter.day, now)]
    return _subject(letter), "\n\n".join("\n".join(part) for part in parts if part) + "\n"


def _subject(letter: AlertEmail) -> str:
    named = shorten("; ".join([*letter.news, *letter.lasting]), ROOM, placeholder=" ...")
    if letter.day:
        return f"Orderwright, {letter.day[1]:%Y-%m-%d}: {named or 'all is well'}"
    return f"Orderwright needs you: {named}"


def _troubles(title: str, names: Sequence[str], known: Mapping[str, TrackedAlert], now: datetime) -> list[str]:
    lines = [title] if title and names else []
    for name in names:
        one = known[name]
        lines += [f"* {name}: {one.trouble.why}"]
        lines += [f"  since {_utc(one.since)}"] if one.since < now else []
        lines += [f"  what to do: {one.trouble.fix}"] if one.trouble.fix else []
    return lines


def _over(names: Sequence[str], known: Mapping[str, TrackedAlert]) -> list[str]:
    told = [f"* {name}, since {_utc(gone)}" for name in names if (gone := known[name].gone)]
    return ["Over:", *told] if told else []


def _day(day: DailyStats, period: tuple[datetime, datetime], now: datetime) -> list[str]:
    since, until = period
    return [
        f"From {_utc(since)} to {_utc(until)}:",
        f"* orders: {day.accepted} accepted, {day.closed} closed, {day.cancelled} cancelled",
        f"* captured: {_money(day.captured)}",
        f"* refunded: {_money(day.refunded)}",
        "",
        "Open orders:" if day.waiting else "No order is open.",
        *(
            f"* {one.orders} {one.stage.replace('_', ' ')}, the longest for {_long(now - one.since)}"
            for one in day.waiting
        ),
    ]


def _money(amounts: Mapping[str, int]) -> str:
    return (
        ", ".join(format_money(amount, currency) for currency, amount in sorted(amounts.items()) if amount) or "nothing"
    )


def _long(time: timedelta) -> str:
    minutes = max(0, int(time.total_seconds() // 60))
    for size, unit in ((1440, "d"), (60, "h")):
        if minutes >= size:
            return f"{minutes // size} {unit}"
    return f"{minutes} min"


def _utc(at: datetime) -> str:
    return f"{at:%Y-%m-%d %H:%M} UTC"
