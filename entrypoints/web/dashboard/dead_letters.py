"""Dashboard views that list, inspect, retry, discard and resolve dead letters."""

from collections.abc import Sequence
from dataclasses import replace
from enum import StrEnum

from orderwright.application.dead_letters import Outcome, parse_filter
from orderwright.application.dead_letters.action_types import Operator
from orderwright.application.dead_letters.dry_run import DryRunResult
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState, Filter, FilterTerm
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm
from orderwright.entrypoints.web.dashboard.display_text import STEPS
from orderwright.entrypoints.web.dashboard.form_parsing import required_reason
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext, ViewResult

PAGE_SIZE = 25
MAX_BODY_BYTES = 4_000


class BulkOperation(StrEnum):
    """An operation on all dead letters that match a filter."""

    RETRY = "retry"
    DISCARD = "discard"
    RESTORE = "restore"


_OPERATIONS_BY_STATE = {
    DeadLetterState.OPEN: (BulkOperation.RETRY, BulkOperation.DISCARD),
    DeadLetterState.DISCARDED: (BulkOperation.RESTORE,),
}


def bulk_operations(criteria: Filter) -> Sequence[BulkOperation]:
    """Return the bulk operations for a filter: none unless it selects only open or only discarded dead letters."""
    match [term for term in criteria.terms if term.field == "state"]:
        case [FilterTerm(values=(str(state),), negated=False)]:
            return _OPERATIONS_BY_STATE.get(DeadLetterState(state), ())
        case _:
            return ()


def index(context: RequestContext) -> Page:
    """List matching dead letters, by cause and newest first. The state filter defaults to open."""
    manager, text = context.services.dead_letters, context.query_param("q") or context.request.form.get("q", "")
    criteria = parse_filter(
        text, now=context.services.runtime.queries.now(), zone=context.services.runtime.settings.zone
    )
    before = context.query_param("before") or ""
    records = manager.page(criteria, after=int(before) if before.isdecimal() else 0, limit=PAGE_SIZE, newest=True)
    dry_runs = {dry_run.letter: dry_run for dry_run in manager.dry_run([record.id for record in records])}
    data = {
        "q": text,
        "groups": manager.groups(criteria, limit=PAGE_SIZE),
        "dead_letters": [(record, dry_runs.get(record.id)) for record in records],
        "total": manager.count(criteria),
        "operations": bulk_operations(criteria),
        "before": records[-1].id if len(records) == PAGE_SIZE else None,
    }
    return Page("dead_letters.html", data)


def show(context: RequestContext, dead_letter_id: int) -> Page:
    """Show a dead letter. Its message body is shown only on request and requires the operate role."""
    revealed = context.reveals_personal_data()
    detail = context.services.runtime.queries.dead_letter.get(dead_letter_id, personal_data=revealed)
    record, dry_run = detail.record, detail.retry
    if revealed:
        context.services.users.log_data_access(context.user.actor, [f"dead letter {dead_letter_id}"])
    is_unknown = detail.resolution == "unknown_outcome"
    data = {
        "record": record,
        "dry_run": dry_run,
        "retry_preview": _retry_preview(record, dry_run),
        "history": detail.history,
        "revealed": revealed,
        "body": (record.body or b"")[:MAX_BODY_BYTES].decode("utf-8", "backslashreplace") if revealed else "",
        "is_unknown": is_unknown,
        "is_refund": detail.resolution == "refused_refund",
        "advice": detail.advice.splitlines()[:1] if is_unknown else [],
        "may_be_captured": is_unknown and record.run is not None and record.run.step is Step.AUTHORIZE,
    }
    return Page("dead_letter.html", data)


def decision_form(name: str, context: RequestContext, dead_letter_id: int) -> Page:
    """Show the form that retries, discards, restores or resolves a dead letter."""
    return Page(f"forms/{name}.html", show(context, dead_letter_id).data)


def retry(context: RequestContext, dead_letter_id: int) -> Redirect:
    """Requeue the failed job or message."""
    return _redirect_or_raise(context.services.dead_letters.retry([dead_letter_id], operator(context))[0])


def discard(context: RequestContext, dead_letter_id: int) -> Redirect:
    """Close a dead letter without retrying it."""
    return _redirect_or_raise(context.services.dead_letters.discard([dead_letter_id], operator(context))[0])


def restore(context: RequestContext, dead_letter_id: int) -> Redirect:
    """Reopen a discarded dead letter."""
    return _redirect_or_raise(context.services.dead_letters.restore([dead_letter_id], operator(context))[0])


def resolve(context: RequestContext, dead_letter_id: int) -> ViewResult:
    """Record the outcome of an external operation, as verified by the operator."""
    form, manager = context.request.form, context.services.dead_letters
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
            message = f"Already resolved by {record.noted_by}. The order's timeline shows the outcome."
            return Redirect(message, "dead_letter", {"dead_letter_id": dead_letter_id}, is_warning=True)
        effect = manager.preview_resolution(dead_letter_id, happened=happened, reference=reference, taken=captured)
        summary = f"Record: {'; '.join(effect)}"

        def apply() -> Redirect:
            outcome = manager.resolve(dead_letter_id, happened, reference, actor, taken=captured, expect=effect)
            return replace(_redirect_or_raise(outcome), message=f"Dead letter resolved. Effect: {summary}.")

        warning = (
            "The order continues without this call to the external service."
            if happened
            else "The worker may send the request again."
        )
        return Preview(summary=summary, effect=effect, apply=apply, warning=f"{warning} This cannot be undone.")

    return confirm(context, f"Dead letter {dead_letter_id}", dry_run)


def operator(context: RequestContext) -> Operator:
    """Return the current user and the submitted reason, for the audit log."""
    return Operator(by=context.user.actor, reason=required_reason(context.request))


def _retry_preview(record: DeadLetterRecord, dry_run: DryRunResult) -> str:
    """Describe what a retry would do, without internal request names."""
    if record.run is None or not dry_run.would_run:
        return dry_run.outlook
    step = STEPS[record.run.step]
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
    return Redirect(
        f"Dead letter {outcome.letter}: {outcome.message}", "dead_letter", {"dead_letter_id": outcome.letter}
    )
