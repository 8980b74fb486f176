"""Bar charts with one bar per minute. The server renders them as SVG, so they need no JavaScript."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

HEIGHT = 20.0
MIN_BAR_HEIGHT = 1.0
"""Keeps a single order visible in a busy hour."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Chart:
    """A bar chart. `bars` is an SVG path, `minutes` wide and `HEIGHT` high."""

    title: str
    total: int
    peak: int
    y_max: int
    minutes: int
    bars: str


def by_minute(counts: Mapping[datetime, int], now: datetime, minutes: int) -> list[int]:
    """Return one count per minute, ending with the current minute. Missing minutes count as 0."""
    last = now.replace(second=0, microsecond=0)
    return [counts.get(last - timedelta(minutes=ago), 0) for ago in reversed(range(minutes))]


def chart(title: str, counts: Sequence[int], y_max: int) -> Chart:
    """Build a chart whose axis reaches at least `y_max`. Charts to be compared must share it."""
    y_max = _round_up(y_max)
    bars = (
        f"M{index}.1 {HEIGHT:g}v-{_height(count, y_max):g}h.8V{HEIGHT:g}z"
        for index, count in enumerate(counts)
        if count
    )
    return Chart(title=title, total=sum(counts), peak=max(counts), y_max=y_max, minutes=len(counts), bars="".join(bars))


def _round_up(count: int) -> int:
    """Return a round, even axis maximum, so that the middle tick is a whole number."""
    magnitude: int = 10 ** (len(str(max(count - 1, 0))) - 1)
    return next(step * magnitude for step in (2, 4, 6, 8, 10) if step * magnitude >= count)


def _height(count: int, y_max: int) -> float:
    return round(max(MIN_BAR_HEIGHT, HEIGHT * count / y_max), 1)
