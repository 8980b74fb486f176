"""Dashboard views that list, inspect, retry, discard and resolve dead letters."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from enum import StrEnum
from functools import partial

from werkzeug import Request

from orderwright.application.pipeline.dead_letters import Outcome, parse_filter
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.dead_letters.dry_run import DryRunResult
from orderwright.application.pipeline.dead_letters.search import DeadLetterSearch, needs_error_text
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterState, Filter, FilterTerm
from orderwright.application.pipeline.queries.job_descriptions import describe_key
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.text import Text, join
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm
from orderwright.entrypoints.web.dashboard.form_parsing import choice, required_reason
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route, ViewResult, action_routes

PAGE_SIZE = 25
MAX_BODY_BYTES = 4_000
FIRST_BATCH_SIZE, MAX_BATCH_SIZE = 10, 100
MAX_FAILURES_SHOWN = 20


class Operation(StrEnum):
    """An operation on one dead letter, or on all dead letters that match a filter."""

    RETRY = "retry"
    DISCARD = "discard"
    RESTORE = "restore"


_OPERATIONS_BY_STATE = {
    DeadLetterState.OPEN: (Operation.RETRY, Operation.DISCARD),
    DeadLetterState.DISCARDED: (Operation.RESTORE,),
}


def bulk_operations(criteria: Filter) -> Sequence[Operation]:
    """Return the bulk operations for a filter: none unless it selects only open or only discarded dead letters."""
    match [term for term in criteria.terms if term.field == "state"]:
        case [FilterTerm(values=(str(state),), negated=False)]:
            return _OPERATIONS_BY_STATE.get(DeadLetterState(state), ())
        case _:
            return ()


def index(context: RequestContext) -> Page:
    """List matching dead letters, by cause and newest first. The state filter defaults to open."""
    manager, text = context.runtime.dead_letter_manager(), _filter_text(context)
    try:
        parsed = parse_filter(text, now=context.runtime.queries.now(), zone=context.runtime.settings.zone)
    except CommandRefused as error:
        return Page("dead_letters.html", {"q": text, "filter_error": str(error)}, 409)
    search = _search(context, parsed)
    criteria, unsearched = search.select(parsed)
    before = context.query_param("before") or ""
    records = manager.page(criteria, after=int(before) if before.isdecimal() else 0, limit=PAGE_SIZE, newest=True)
    open_ids = [record.id for record in records if record.state is DeadLetterState.OPEN]
    dry_runs = {dry_run.letter: dry_run for dry_run in manager.dry_run(open_ids)}
    data = {
        "q": text,
        "filter_error": "",
        "is_private": _is_private(parsed),
        "revealed": search.keys is not None,
        "unsearched": unsearched,
        "groups": search.groups(criteria, limit=PAGE_SIZE),
        "dead_letters": [(record, dry_runs.get(record.id)) for record in search.decrypt(records)],
        "total": manager.count(criteria),
        "operations": bulk_operations(criteria),
        "before": records[-1].id if len(records) == PAGE_SIZE else None,
    }
    return Page("dead_letters.html", data)


def apply_filter(context: RequestContext) -> ViewResult:
    """Filter the list. Proxies log URLs, so a filter enters one only if it has matches and no text of an error."""
    page = index(context)
    if page.data.get("dead_letters") and not page.data["is_private"]:
        return Redirect("", "dead_letters", {"q": page.data["q"], "reveal": context.query_param("reveal")})
    return page


def _filter_text(context: RequestContext) -> str:
    """Return the filter. A text without an operator is an order's ID or its number in the shop."""
    text = context.query_param("q") or context.request.form.get("q", "").strip()
    if not text or not text.isprintable() or "=" in text or "~" in text:
        return text
    ids = {encode_id(spelling) for spelling in (text, text.upper(), text.removeprefix("#"))}
    return "order=" + ",".join(sorted(ids.union(context.runtime.queries.orders.by_shop_number(text))))


def _is_private(criteria: Filter) -> bool:
    return any(term.field == "reason" for term in criteria.terms)


def _search(context: RequestContext, criteria: Filter) -> DeadLetterSearch:
    """Return the user's search. An operator who filters by an error's text thereby asks for personal data."""
    is_requested = context.has_role(Role.OPERATE) and any(map(needs_error_text, criteria.terms))
    revealed = context.shows_personal_data() or is_requested
    if revealed:
        context.log_access("errors of dead letters")
    return context.runtime.queries.dead_letter.search(personal_data=revealed)


def show(context: RequestContext, dead_letter_id: int) -> Page:
    """Show a dead letter. Its message body and full error are personal data."""
    revealed = context.shows_personal_data()
    detail = context.runtime.queries.dead_letter.get(dead_letter_id, personal_data=revealed)
    record, dry_run = detail.record, detail.retry
    if revealed:
        context.runtime.web_users().log_data_access(context.user.actor, [f"dead letter {dead_letter_id}"])
    may_repeat_refund = detail.resolution == "repeated_refund"
    is_unknown = detail.resolution == "unknown_outcome"
    data = {
        "record": record,
        "dry_run": dry_run,
        "retry_preview": dry_run.outlook if may_repeat_refund else _retry_preview(record, dry_run),
        "retry_result": detail.retry_result,
        "history": detail.history,
        "revealed": revealed,
        "body": (record.body or b"")[:MAX_BODY_BYTES].decode("utf-8", "backslashreplace") if revealed else "",
        "is_unknown": is_unknown,
        "is_refund": detail.resolution == "refused_refund",
        "may_repeat_refund": may_repeat_refund,
        "advice": detail.advice.splitlines()[0] if is_unknown else "",
        "may_be_captured": is_unknown and record.run is not None and _is_authorization(record.run),
    }
    return Page("dead_letter.html", data)


def _is_authorization(job: JobKey) -> bool:
    return job.step is Step.AUTHORIZE or (job.step, job.ordinal) == (Step.SURCHARGE, 1)


def decision_form(name: str, context: RequestContext, dead_letter_id: int) -> Page:
    """Show the form that retries, discards, restores or resolves a dead letter."""
    return Page(f"forms/{name}.html", show(context, dead_letter_id).data)


def decide(operation: Operation, context: RequestContext, dead_letter_id: int) -> Redirect:
    """Requeue the failed job or message, close the dead letter without retrying it, or reopen a discarded one."""
    [outcome] = _apply(context, operation, [dead_letter_id], operator(context))
    return _redirect_or_raise(outcome)


def resolve(context: RequestContext, dead_letter_id: int) -> ViewResult:
    """Record the outcome of an external operation, as verified by the operator."""
    form, manager = context.request.form, context.runtime.dead_letter_manager()
    happened = {"yes": True, "no": False}.get(form.get("happened", ""))
    if happened is None:
        raise CommandRefused(
            "no outcome was selected; select whether the external service performed the operation", field="happened"
        )
    reference, captured, actor = form.get("reference", "").strip(), "captured" in form, operator(context)
    if not happened:
        if (reference or captured) and "confirmed" in form:
            raise CommandRefused(
                'you selected "The operation had no effect", so leave the reference field empty and do not mark the '
                "payment as captured",
                field="reference",
            )
        reference, captured = "", False

    def dry_run() -> Preview | Redirect:
        if "confirmed" in form and (record := manager.get(dead_letter_id)).state is DeadLetterState.CONCLUDED:
            message = f"Already resolved by {record.noted_by}, so this request changed nothing. The order's timeline shows the outcome."
            return Redirect(message, "dead_letter", {"dead_letter_id": dead_letter_id}, is_warning=True)
        effect = manager.preview_resolution(dead_letter_id, happened=happened, reference=reference, taken=captured)
        summary = Text("Record: ", join("; ", effect))

        def apply() -> Redirect:
            outcome = manager.resolve(dead_letter_id, happened, reference, actor, taken=captured, expect=effect)
            return replace(
                _redirect_or_raise(outcome), message=Text("Dead letter resolved. You confirmed: ", summary, ".")
            )

        warning = (
            "The order continues without this call to the external service."
            if happened
            else "The worker may send the request again."
        )
        return Preview(summary=summary, effect=effect, apply=apply, warning=warning, is_final=True)

    return confirm(context, f"Dead letter {dead_letter_id}", dry_run)


def operator(context: RequestContext) -> Operator:
    """Return the current user and the submitted reason, for the audit log."""
    return Operator(by=context.user.actor, reason=required_reason(context.request))


def _retry_preview(record: DeadLetterRecord, dry_run: DryRunResult) -> str:
    """Describe what a retry would do, without internal request names."""
    if not dry_run.would_run:
        return "would not help, because it is no longer needed or would fail again"
    if record.run is None or record.run.step in {Step.CUSTOM, Step.UNDO}:
        return dry_run.outlook
    step = describe_key(*record.run[1:])
    if not dry_run.request:
        return f"would {step} without calling an external service"
    if not dry_run.acts:
        return f"would only look up the last attempt to {step}, because its idempotency key may have expired"
    if dry_run.inquires_first:
        return f"would look up the last attempt to {step}, and repeat it only if it had no effect"
    return f"would try again to {step}"


def _redirect_or_raise(outcome: Outcome) -> Redirect:
    if not outcome.done:
        raise CommandRefused(f"dead letter {outcome.letter}: {outcome.message}")
    message = f"Dead letter {outcome.letter}: {outcome.message}"
    return Redirect(message, "dead_letter", {"dead_letter_id": outcome.letter})


def process_batch(context: RequestContext) -> Page:
    """Retry, discard or restore one batch of matching dead letters. The first request must confirm their number.

    Each response contains an HTML form that requests the next batch. The form's fields store the progress, so the
    server keeps no state. The operator can stop after any batch. The first batches are small, so that the operator
    notices failures before many dead letters are affected. The bulk action includes only dead letters that existed when
    it started.
    """
    form, manager = context.request.form, context.runtime.dead_letter_manager()
    operation, actor, text = choice(context.request, "operation", Operation), operator(context), form.get("q", "")
    until = _until(context.request) or context.runtime.queries.now()
    criteria = parse_filter(text, now=until, zone=context.runtime.settings.zone)
    if operation not in bulk_operations(criteria):
        raise CommandRefused(
            f"cannot {operation} dead letters in this state: to be retried or discarded, a dead letter must be open; "
            "to be restored, it must have been discarded"
        )
    previous = {name: _number(context.request, name) for name in ("done", "not_done")}
    limit = min(max(FIRST_BATCH_SIZE, sum(previous.values())), MAX_BATCH_SIZE)
    after = _number(context.request, "after")
    is_first = "until" not in form
    existing = Filter((*criteria.terms, FilterTerm("until", (until,))))
    matching = _search(context, criteria).select(existing, after=after, limit=None if is_first else limit).criteria
    total = _number(context.request, "total")
    if is_first:
        total = manager.count(matching)
        if _number(context.request, "count") != total:
            raise CommandRefused(
                f"the count that you entered is wrong: {total} dead letters match the filter now, so enter {total} "
                "to confirm",
                field="count",
            )
    batch = manager.page(matching, after=after, limit=limit)
    outcomes = _apply(context, operation, [record.id for record in batch], actor) if batch else []
    failures = [outcome for outcome in outcomes if not outcome.done]
    progress = {
        "done": previous["done"] + len(outcomes) - len(failures),
        "not_done": previous["not_done"] + len(failures),
    }
    data = {
        "operation": operation,
        "q": text,
        "is_private": _is_private(criteria),
        "note": form.get("note", ""),
        "until": until.isoformat(),
        "after": batch[-1].id if batch else 0,
        "total": total,
        **progress,
        "failures": failures[:MAX_FAILURES_SHOWN],
        "is_finished": len(batch) < limit or sum(progress.values()) >= total,
    }
    return Page("dead_letters_bulk.html", data)


def _apply(context: RequestContext, operation: Operation, ids: Sequence[int], actor: Operator) -> Sequence[Outcome]:
    manager = context.runtime.dead_letter_manager()
    methods = {Operation.RETRY: manager.retry, Operation.DISCARD: manager.discard, Operation.RESTORE: manager.restore}
    return methods[operation](ids, actor)


def _until(request: Request) -> datetime | None:
    """Return the start time of the bulk operation, or None on its first request."""
    if "until" not in request.form:
        return None
    with suppress(ValueError):
        until = datetime.fromisoformat(request.form["until"])
        if until.tzinfo is not None:
            return until
    raise CommandRefused("the submitted form is incomplete: start again from the dead letter list")


def _number(request: Request, name: str) -> int:
    text = request.form.get(name, "0").strip()
    if not (text.isascii() and text.isdecimal() and len(text) <= 15):
        raise CommandRefused("must be a number", field=name)
    return int(text)


ROUTES = (
    Route("/dead-letters", "dead_letters", Role.LOOK, index),
    Route("/filter-dead-letters", "dead_letters_filter", Role.LOOK, apply_filter, "POST"),
    Route("/dead-letters", "dead_letters_bulk", Role.ADMINISTER, process_batch, "POST", index),
    Route("/dead-letter/<int:dead_letter_id>", "dead_letter", Role.LOOK, show),
    *action_routes("/retry/<int:dead_letter_id>", "retry", partial(decide, Operation.RETRY), decision_form),
    *action_routes("/discard/<int:dead_letter_id>", "discard", partial(decide, Operation.DISCARD), decision_form),
    *action_routes("/restore/<int:dead_letter_id>", "restore", partial(decide, Operation.RESTORE), decision_form),
    *action_routes("/resolve/<int:dead_letter_id>", "resolve", resolve, decision_form),
)
