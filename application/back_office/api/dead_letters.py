"""API operations that list, retry, discard, restore and resolve dead letters (failed jobs and messages)."""

from dataclasses import replace
from typing import Annotated

from msgspec import Meta

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.cursors import Cursor, Limit, Paginator
from orderwright.application.back_office.api.models import DeadLetter, DeadLetterGroup, Page
from orderwright.application.back_office.api.operation import Id, Number, Operation, stored_id
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.dead_letters.decisions import Operator, Outcome
from orderwright.application.pipeline.dead_letters.search import DeadLetterSearch, needs_error_text
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterState, Filter, FilterTerm
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

GroupId = Annotated[
    str, Meta(pattern="^[0-9a-f]{8,12}$", max_length=12, description="The ID of a group of dead letters.")
]


def list_dead_letters(  # noqa: PLR0913 - one argument per filter
    context: Context,
    *,
    state: DeadLetterState = DeadLetterState.OPEN,
    order_id: Id | None = None,
    group: GroupId | None = None,
    personal_data: bool = False,
    limit: Limit = 50,
    cursor: Cursor | None = None,
) -> Page[DeadLetter]:
    """List dead letters, newest first. Set `personal_data` to include what the service wrote in `error`."""
    terms = [FilterTerm("state", (state.value,))]
    if order_id:
        terms.append(FilterTerm("order", (stored_id(order_id, "order_id"),)))
    if group:
        terms.append(FilterTerm("group", (group,)))
    if not personal_data and any(map(needs_error_text, terms)):
        raise CommandRefused("is a group of decrypted errors, so set `personal_data`", field="group")
    paginator = Paginator(limit, "dead letters", terms)
    after = paginator.start(cursor, Number) or 0
    search = _search(context, "errors of dead letters", personal_data=personal_data)
    criteria = search.select(Filter(tuple(terms))).criteria
    records = context.backend.dead_letters().page(criteria, after=after, limit=limit + 1, newest=True)
    return paginator.page(records, lambda record: record.id, lambda rows: map(_model, search.decrypt(rows)))


def list_dead_letter_groups(
    context: Context, *, state: DeadLetterState = DeadLetterState.OPEN, personal_data: bool = False, limit: Limit = 50
) -> Page[DeadLetterGroup]:
    """List the largest groups of dead letters. Set `personal_data` to group by what the service wrote too."""
    search = _search(context, "errors of dead letters", personal_data=personal_data)
    groups = search.groups(Filter((FilterTerm("state", (state.value,)),)), limit=limit)
    items = tuple(DeadLetterGroup(id=group.group, count=group.letters, error=group.example) for group in groups)
    return Page(items=items, next_cursor=None)


def get_dead_letter(context: Context, *, dead_letter_id: Number, personal_data: bool = False) -> DeadLetter:
    """Get a dead letter. Set `personal_data` to include the message body, and what the service wrote in `error`."""
    record = context.backend.dead_letters().get(dead_letter_id)
    if not personal_data:
        return _model(record)
    [record] = _search(context, f"dead letter {dead_letter_id}", personal_data=True).decrypt([record])
    body = None if record.body is None else record.body.decode(errors="backslashreplace")
    return replace(_model(record), body=body)


def retry_dead_letter(context: Context, *, dead_letter_id: Number, reason: str) -> DeadLetter:
    """Queue the failed job or message again."""
    [outcome] = context.backend.dead_letters().retry([dead_letter_id], Operator(by=context.actor, reason=reason))
    return _result(context, outcome)


def discard_dead_letter(context: Context, *, dead_letter_id: Number, reason: str) -> DeadLetter:
    """Close a dead letter without retrying it."""
    [outcome] = context.backend.dead_letters().discard([dead_letter_id], Operator(by=context.actor, reason=reason))
    return _result(context, outcome)


def restore_dead_letter(context: Context, *, dead_letter_id: Number, reason: str) -> DeadLetter:
    """Reopen a discarded dead letter."""
    [outcome] = context.backend.dead_letters().restore([dead_letter_id], Operator(by=context.actor, reason=reason))
    return _result(context, outcome)


def resolve_dead_letter(
    context: Context,
    *,
    dead_letter_id: Number,
    reason: str,
    happened: bool,
    reference: str = "",
    captured: bool = False,
) -> DeadLetter:
    """Record whether a service call with an unknown outcome took effect. This cannot be undone.

    `reference` is the service's ID of the result. `captured` means that the checkout captured the payment at once.
    """
    if not happened and (reference or captured):
        raise CommandRefused(
            "`reference` and `captured` apply only if the external service performed the operation, but "
            "`happened` is false; omit both arguments, or set `happened` to true",
            field="happened",
        )
    manager, operator = context.backend.dead_letters(), Operator(by=context.actor, reason=reason)
    return _result(context, manager.resolve(dead_letter_id, happened, reference.strip(), operator, taken=captured))


def _search(context: Context, subject: str, *, personal_data: bool) -> DeadLetterSearch:
    """Return the caller's search, and log an access to personal data."""
    backend = context.backend
    if personal_data:
        backend.log_data_access(context.actor, [subject])
    return DeadLetterSearch(backend.dead_letters().dead_letters, backend.store, backend.keys if personal_data else None)


def _result(context: Context, outcome: Outcome) -> DeadLetter:
    current = get_dead_letter(context, dead_letter_id=outcome.letter)
    if not outcome.done:
        raise CommandRefused(f"dead letter {outcome.letter}: {outcome.message}")
    return current


def _model(record: DeadLetterRecord) -> DeadLetter:
    job = record.run
    return DeadLetter(
        id=record.id,
        state=record.state.value,
        order_id=decode_id(job.order_id) if job else None,
        step=job.step.value if job else None,
        queue=None if job else record.origin,
        attempts=record.attempts,
        error=record.reason,
        failed_at=record.died_at,
        group=record.group,
    )


OPERATIONS = (
    Operation("GET", "/dead-letters", Scope.READ, list_dead_letters),
    Operation("GET", "/dead-letter-groups", Scope.READ, list_dead_letter_groups),
    Operation("GET", "/dead-letters/{dead_letter_id}", Scope.READ, get_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/retry", Scope.DEAD_LETTERS, retry_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/discard", Scope.DEAD_LETTERS, discard_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/restore", Scope.DEAD_LETTERS, restore_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/resolve", Scope.DEAD_LETTERS, resolve_dead_letter),
)
