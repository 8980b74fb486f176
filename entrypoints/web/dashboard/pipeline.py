"""The pipeline: how many orders are where, how many came and ended lately, what there is to do at each step, and which services are left alone."""

from datetime import datetime

from orderwright.application.ports.dead_letters import DeadLetterState, Filter, Term
from orderwright.entrypoints.web.dashboard.charts import Chart, by_minute, chart
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

MINUTES = 60
OPEN_LETTERS = Filter((Term("state", (DeadLetterState.OPEN.value,)),))


def shown(visit: RequestContext) -> Page:
    """The script asks for it again and again, so it costs a few questions only."""
    desk, runtime = visit.desk, visit.desk.runtime
    stall, steps, now = desk.stall(), desk.steps(), runtime.storage.store().now()
    data = {
        "charts": _charts(visit, now),
        "counts": runtime.views.queries().counts(),
        "steps": steps,
        "oldest_due_s": max((step.oldest_due_s for step in steps), default=0.0),
        "behind_s": desk.behind_s(),
        "letters": desk.review.count(OPEN_LETTERS),
        "breakers": desk.services(),
        "stalled": stall.why if stall else "",
        "now": now,
    }
    return Page("pipeline.html", data)


def _charts(visit: RequestContext, now: datetime) -> list[Chart]:
    """What came and what ended are drawn alike, so that one sees whether orders pile up."""
    rates = visit.desk.runtime.views.queries().rates(MINUTES)
    accepted = by_minute({rate.minute: rate.accepted for rate in rates}, now, MINUTES)
    closed = by_minute({rate.minute: rate.closed for rate in rates}, now, MINUTES)
    died = by_minute({rate.minute: rate.died for rate in rates}, now, MINUTES)
    highest = max(*accepted, *closed)
    return [
        chart("Orders accepted", accepted, highest),
        chart("Orders closed", closed, highest),
        chart("New dead letters", died, max(died)),
    ]
