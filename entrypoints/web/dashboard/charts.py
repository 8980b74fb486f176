"""Small charts: a bar a minute, drawn here as SVG, so that a page needs no script for them. What they show is said in words as well."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

HEIGHT = 20.0
LEAST = 1.0
"""One order in a busy hour is still to be seen."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Chart:
    """`bars` is the path of an SVG that is as wide as there are minutes, and `HEIGHT` high."""

    title: str
    total: int
    most: int
    minutes: int
    bars: str


def by_minute(counts: Mapping[datetime, int], now: datetime, minutes: int) -> list[int]:
    """The last so many minutes, the present one at the end; nothing is a count, too."""
    last = now.replace(second=0, microsecond=0)
    return [counts.get(last - timedelta(minutes=ago), 0) for ago in reversed(range(minutes))]


def chart(title: str, counts: Sequence[int], highest: int) -> Chart:
    """`highest` is the count that fills the height: charts that are compared have the same."""
    bars = (
        f"M{place}.1 {HEIGHT:g}v-{_height(count, highest):g}h.8V{HEIGHT:g}z"
        for place, count in enumerate(counts)
        if count
    )
    return Chart(title=title, total=sum(counts), most=max(counts), minutes=len(counts), bars="".join(bars))


def _height(count: int, highest: int) -> float:
    return round(max(LEAST, HEIGHT * count / highest), 1)
