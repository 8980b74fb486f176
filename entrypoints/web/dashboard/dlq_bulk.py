"""Retry, discard or restore all dead letters that match a filter, one batch per HTTP request.

Each response contains an HTML form that requests the next batch. The form's fields store the progress, so the server
keeps no state. The operator can stop after any batch. The first batches are small, so that the operator notices
failures before many dead letters are affected. The bulk action includes only dead letters that existed when it started.
"""

from datetime import datetime

from werkzeug import Request

from orderwright.application.dead_letters import parse_filter
from orderwright.application.ports.dead_letters import Filter, FilterTerm
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.dead_letters import BulkOperation, bulk_operations, operator
from orderwright.entrypoints.web.dashboard.form_parsing import choice
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

FIRST_BATCH_SIZE, MAX_BATCH_SIZE = 10, 100
MAX_FAILURES_SHOWN = 20


def process_batch(context: RequestContext) -> Page:
    """Process one batch. The first request must confirm the number of matches."""
    form, manager = context.request.form, context.services.dead_letters
    operation, actor, text = choice(context.request, "operation", BulkOperation), operator(context), form.get("q", "")
    until = _until(context.request) or context.services.runtime.queries.now()
    criteria = parse_filter(text, now=until, zone=context.services.runtime.settings.zone)
    if operation not in bulk_operations(criteria):
        raise CommandRefused(
            f"cannot {operation} dead letters in this state: to be retried or discarded, a dead letter must be open; "
            "to be restored, it must have been discarded"
        )
    matching = Filter((*criteria.terms, FilterTerm("until", (until,))))
    total = _number(context.request, "total")
    if "until" not in form:
        total = manager.count(matching)
        if _number(context.request, "count") != total:
            raise CommandRefused(
                f"the count that you entered is wrong: {total} dead letters match the filter now, so enter {total} "
                "to confirm",
                field="count",
            )
    previous = {name: _number(context.request, name) for name in ("done", "not_done")}
    limit = min(max(FIRST_BATCH_SIZE, sum(previous.values())), MAX_BATCH_SIZE)
    batch = manager.page(matching, after=_number(context.request, "after"), limit=limit)
    apply = {
        BulkOperation.RETRY: manager.retry,
        BulkOperation.DISCARD: manager.discard,
        BulkOperation.RESTORE: manager.restore,
    }[operation]
    outcomes = apply([record.id for record in batch], actor) if batch else []
    failures = [outcome for outcome in outcomes if not outcome.done]
    progress = {
        "done": previous["done"] + len(outcomes) - len(failures),
        "not_done": previous["not_done"] + len(failures),
    }
    data = {
        "operation": operation,
        "q": text,
        "note": form.get("note", ""),
        "until": until.isoformat(),
        "after": batch[-1].id if batch else 0,
        "total": total,
        **progress,
        "failures": failures[:MAX_FAILURES_SHOWN],
        "is_finished": len(batch) < limit or sum(progress.values()) >= total,
    }
    return Page("dead_letters_bulk.html", data)


def _until(request: Request) -> datetime | None:
    """Return the start time of the bulk operation, or None on its first request."""
    if "until" not in request.form:
        return None
    try:
        until = datetime.fromisoformat(request.form["until"])
    except ValueError:
        until = None
    if until is None or until.tzinfo is None:
        raise CommandRefused("the submitted form is incomplete: start again from the dead letter list")
    return until


def _number(request: Request, name: str) -> int:
    text = request.form.get(name, "0").strip()
    if not (text.isascii() and text.isdecimal() and len(text) <= 15):
        raise CommandRefused("must be a number", field=name)
    return int(text)
