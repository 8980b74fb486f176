"""Per-minute bar charts, rendered on the server as SVG so that they need no JavaScript."""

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
    minutes: int
    bars: str


def by_minute(counts: Mapping[datetime, int], now: datetime, minutes: int) -> list[int]:
    """Return one count per minute, ending with the current minute. Missing minutes count as 0."""
    last = now.replace(second=0, microsecond=0)
    return [counts.get(last - timedelta(minutes=ago), 0) for ago in reversed(range(minutes))]


def chart(title: str, counts: Sequence[int], y_max: int) -> Chart:
    """Build a chart in which the count `y_max` fills the height. Charts to be compared must share it."""
    bars = (
        f"M{index}.1 {HEIGHT:g}v-{_height(count, y_max):g}h.8V{HEIGHT:g}z"
        for index, count in enumerate(counts)
        if count
    )
    return Chart(title=title, total=sum(counts), peak=max(counts), minutes=len(counts), bars="".join(bars))


def _height(count: int, y_max: int) -> float:
    return round(max(MIN_BAR_HEIGHT, HEIGHT * count / y_max), 1)
