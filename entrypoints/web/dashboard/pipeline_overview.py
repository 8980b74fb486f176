"""The dashboard page that shows order counts per stage, recent throughput, queued jobs, circuit breakers and shops.

The server renders the charts as SVG, so they need no JavaScript.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from orderwright.application.pipeline.projections.query_interface import Rate
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route

MINUTES = 60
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
    bars = []
    for index, count in enumerate(counts):
        if count:
            height = round(max(MIN_BAR_HEIGHT, HEIGHT * count / y_max), 1)
            bars.append(f"M{index}.1 {HEIGHT:g}v-{height:g}h.8V{HEIGHT:g}z")
    return Chart(title=title, total=sum(counts), peak=max(counts), y_max=y_max, minutes=len(counts), bars="".join(bars))


def _round_up(count: int) -> int:
    """Return a round, even axis maximum, so that the middle tick is a whole number."""
    magnitude: int = 10 ** (len(str(max(count - 1, 0))) - 1)
    return next(step * magnitude for step in (2, 4, 6, 8, 10) if step * magnitude >= count)


def show(context: RequestContext) -> Page:
    """Show the overview. Browsers poll this page, so it must run only a few queries."""
    overview = context.runtime.queries.pipeline.overview(minutes=MINUTES)
    data = {
        "overview": overview,
        "charts": _charts(overview.rates, overview.now),
        "attention": context.caches.attention_counts(),
        "shops": context.caches.shops(),
    }
    return Page("pipeline.html", data)


def _charts(rates: Sequence[Rate], now: datetime) -> list[Chart]:
    """Build the charts. Accepted and closed orders share a scale, which makes a growing backlog visible."""
    accepted = by_minute({rate.minute: rate.accepted for rate in rates}, now, MINUTES)
    closed = by_minute({rate.minute: rate.closed for rate in rates}, now, MINUTES)
    dead_lettered = by_minute({rate.minute: rate.died for rate in rates}, now, MINUTES)
    y_max = max(*accepted, *closed)
    return [
        chart("Orders accepted", accepted, y_max),
        chart("Orders closed or cancelled", closed, y_max),
        chart("New dead letters", dead_lettered, max(dead_lettered)),
    ]


ROUTES = (Route("/pipeline", "pipeline", Role.LOOK, show),)
