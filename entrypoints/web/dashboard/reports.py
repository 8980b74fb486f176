"""The reports page, with the totals of the sales and movements reports, and its CSV downloads."""

from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator, Sequence
from contextvars import copy_context
from functools import partial
from itertools import chain

from werkzeug import Response

from orderwright.application.back_office.reports.movements import movement_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.period_reports import REPORTS
from orderwright.application.back_office.reports.sales_summary import Limit, summarize_sales
from orderwright.application.pipeline.damaged_orders import omitted_orders
from orderwright.application.support.files.csv_export import csv_chunks
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.form_parsing import field_errors
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route

OPENING_LIMIT = Limit(events=1_000, seconds=2)
REQUESTED_LIMIT = Limit(events=20_000, seconds=20)
"""The limit after the user has chosen "Show totals"."""


def index(context: RequestContext) -> Page | Response:
    """Show the period's totals, or download the report that the `report` parameter names."""
    runtime, name = context.runtime, context.query_param("report") or ""
    zone, now = runtime.settings.zone, runtime.queries.now()
    data = {"reports": REPORTS, "default": Period.parse(None, None, zone, now), "submitted": context.request.args}
    try:
        period = Period.parse(context.query_param("from"), context.query_param("to"), zone, now)
    except CommandRefused as error:
        return Page("reports.html", {**data, "errors": field_errors(error)}, 409)
    if report := REPORTS.get(name):
        rows = report.rows(runtime.queries.event_log, period)
        if name == "movements" and context.reveals_personal_data():
            context.log_access(f"bank references from {period.first} to {period.last}")
            rows = movement_rows(runtime.queries.event_log, period, decryptor=runtime.queries.order_detail.keys())
        return csv_download(f"{name}_{period.first}_{period.last}.csv", report.columns, rows)
    if name:
        return Page("reports.html", data, 404)
    is_requested = bool(context.query_param("totals"))
    limit = REQUESTED_LIMIT if is_requested else OPENING_LIMIT
    summaries = summarize_sales(runtime.queries.event_log, period, limit, now)
    totals = {"period": period, "summaries": summaries, "limit": limit, "is_requested": is_requested}
    return Page("reports.html", {**data, **totals})


def csv_download(filename: str, columns: Sequence[str], rows: Iterable[Iterable[object]]) -> Response:
    """Stream rows as CSV, with the byte order mark that Excel needs to detect UTF-8.

    The file ends with a row for each order that it lacks.
    """

    def all_rows() -> Iterator[Iterable[object]]:
        yield from rows
        for failure in omitted_orders().values():
            yield [f"This file is incomplete: {failure}", *[""] * (len(columns) - 1)]

    # The server reads the rows after the view has returned, so they need the request's collection of omitted orders.
    read_chunk = partial(copy_context().run, next, csv_chunks(columns, all_rows()), "")
    chunks = map(str.encode, iter(read_chunk, ""))
    first = BOM_UTF8 + next(chunks)  # read now, so that an early failure produces an error page
    headers = {"Content-Disposition": f"attachment; filename={filename}"}
    return Response(chain([first], chunks), mimetype="text/csv", headers=headers)


ROUTES = (Route("/reports", "reports", Role.LOOK, index),)
