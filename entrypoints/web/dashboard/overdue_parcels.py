"""The form that records one outcome for a selection of the parcels that are overdue in transit."""

from collections.abc import Sequence
from itertools import islice

from orderwright.application.back_office.shipping.batch_types import MAX_BATCH, check_batch_size, parse_parcel
from orderwright.application.back_office.shipping.commands import DeliveryOutcome, RecordDelivery
from orderwright.application.back_office.shipping.overdue_parcels import cash_of, consequences, outcome_command
from orderwright.domain.errors import CommandRefused, reason_text
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.text import Text
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm
from orderwright.entrypoints.web.dashboard.form_parsing import choice
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes

FIELD_PREFIX = "parcel:"


def selection_form(name: str, context: RequestContext) -> Page:
    """List one batch of parcels, oldest first."""
    parcels = context.runtime.queries.overdue_parcels()
    text = context.query_param("start") or context.request.form.get("start", "")
    start = next((index for index, parcel in enumerate(parcels) if parcel.location == text), 0)
    rows = list(islice(context.runtime.queries.still_in_transit(parcels[start:]), MAX_BATCH + 1))
    following = rows.pop()[0] if len(rows) > MAX_BATCH else None
    end = parcels.index(following) if following else len(parcels)
    data = {
        "parcels": rows,
        "total": start + len(rows) + len(parcels[end:]),
        "next_start": following.location if following else None,
        "outcomes": list(DeliveryOutcome),
        "prefix": FIELD_PREFIX,
    }
    return Page(f"forms/{name}.html", data)


def record(context: RequestContext) -> ViewResult:
    """Record the outcome after a review, which names the parcels that are skipped or have cash on delivery."""
    outcome = choice(context.request, "outcome", DeliveryOutcome)
    names = [name for name in context.request.form if name.startswith(FIELD_PREFIX)]
    if not names:
        raise CommandRefused("select at least one parcel")
    check_batch_size(len(names))
    selected = [parse_parcel(name.removeprefix(FIELD_PREFIX)) for name in names]
    return confirm(context, "Overdue parcels", lambda: _preview(context, selected, outcome))


def _preview(context: RequestContext, selected: Sequence[tuple[str, int]], outcome: DeliveryOutcome) -> Preview:
    handler = context.runtime.handler()
    includes_cash = "cash_on_delivery" in context.request.form
    commands = []
    details: list[str] = []
    for order_id, number in selected:
        try:
            view = context.order_view(order_id)
            command = outcome_command(
                view, number, outcome=outcome, includes_cash=includes_cash, remedy="include cash on delivery"
            )
            handler.execute(command, actor=context.user.actor, key="", dry_run=True)
        except CommandRefused as refusal:
            details.append(f"Parcel {number} of order {order_id} is skipped: {reason_text(refusal)}.")
        else:
            commands.append(command)
            if cash := cash_of(view, number):
                details.append(Text(f"Parcel {number} of order {order_id} has ", cash, " cash on delivery."))
    return Preview(
        summary=f"Record {format_count(len(commands), 'parcel')} as {outcome}",
        effect=(commands, includes_cash),
        details=details,
        warning=consequences(outcome, includes_cash=includes_cash),
        apply=lambda: _apply(context, commands, outcome, len(selected)),
    )


def _apply(
    context: RequestContext, commands: Sequence[RecordDelivery], outcome: DeliveryOutcome, selected: int
) -> Redirect:
    """Run the commands. They need no idempotency key, because recording the same outcome again changes nothing."""
    recorded = 0
    for command in commands:
        try:
            context.runtime.handler().execute(command, actor=context.user.actor, key="")
        except CommandRefused:  # the carrier has just reported another outcome
            continue
        recorded += 1
    message = f"Recorded {recorded} of {format_count(selected, 'parcel')} as {outcome}."
    return Redirect(message, "overdue_parcels_form", is_warning=recorded < selected)


ROUTES = action_routes("/overdue-parcels", "overdue_parcels", record, selection_form)
