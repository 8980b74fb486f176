"""The dashboard page that shows order counts per stage, recent throughput, queued jobs and circuit breaker states."""

from collections.abc import Sequence
from datetime import datetime

from orderwright.application.projections.query_interface import Rate
from orderwright.entrypoints.web.dashboard.charts import Chart, by_minute, chart
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

MINUTES = 60


def show(context: RequestContext) -> Page:
    """Show the overview. Browsers poll this page, so it must run only a few queries."""
    overview = context.services.runtime.queries.pipeline.overview(minutes=MINUTES)
    data = {
        "charts": _charts(overview.rates, overview.now),
        "attention": context.services.attention_counts(),
        "counts": overview.counts,
        "steps": overview.steps,
        "oldest_due_s": overview.oldest_due_s,
        "behind_s": overview.behind_s,
        "dead_letters": overview.dead_letters,
        "breakers": overview.breakers,
        "stalled": overview.stall.why if overview.stall else "",
        "bottleneck": overview.bottleneck,
        "now": overview.now,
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
