"""The pipeline: how many orders are where, how many came and ended lately, what there is to do at each step, and which services are left alone."""

from collections.abc import Sequence
from datetime import datetime

from orderwright.application.projections.read_models import Rate
from orderwright.entrypoints.web.dashboard.charts import Chart, by_minute, chart
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

MINUTES = 60


def shown(visit: RequestContext) -> Page:
    """The script asks for it again and again, so it costs a few questions only."""
    overview = visit.desk.runtime.queries.pipeline.overview(minutes=MINUTES)
    data = {
        "charts": _charts(overview.rates, overview.now),
        "counts": overview.counts,
        "steps": overview.steps,
        "oldest_due_s": overview.oldest_due_s,
        "behind_s": overview.behind_s,
        "letters": overview.dead_letters,
        "breakers": overview.breakers,
        "stalled": overview.stall.why if overview.stall else "",
        "now": overview.now,
    }
    return Page("pipeline.html", data)


def _charts(rates: Sequence[Rate], now: datetime) -> list[Chart]:
    """What came and what ended are drawn alike, so that one sees whether orders pile up."""
    accepted = by_minute({rate.minute: rate.accepted for rate in rates}, now, MINUTES)
    closed = by_minute({rate.minute: rate.closed for rate in rates}, now, MINUTES)
    died = by_minute({rate.minute: rate.died for rate in rates}, now, MINUTES)
    highest = max(*accepted, *closed)
    return [
        chart("Orders accepted", accepted, highest),
        chart("Orders closed", closed, highest),
        chart("New dead letters", died, max(died)),
    ]
