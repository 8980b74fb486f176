"""The form that answers "Have the goods left?" for a selection of a connected shop's orders."""

from collections.abc import Sequence
from itertools import islice

from orderwright.application.back_office.shipping.batch_types import MAX_BATCH
from orderwright.application.connectors.shops.departure_answers import answer
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.domain.errors import CommandRefused, reason_text
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.shops.changes import goods_in_question
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm, unit_texts
from orderwright.entrypoints.web.dashboard.item_wording import product_names
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes

FIELD_PREFIX = "order:"


def selection_form(name: str, context: RequestContext) -> Page:
    """List one batch of orders with the goods in question."""
    views = list(islice(context.runtime.queries.asked_orders(), MAX_BATCH + 1))
    rows = [(decode_id(view.order_id), view.shop_number(), goods_in_question(view)) for view in views[:MAX_BATCH]]
    data = {
        "orders": rows,
        "has_more": len(views) > MAX_BATCH,
        "prefix": FIELD_PREFIX,
        "product_names": product_names(context, [goods for _, _, goods in rows]),
    }
    return Page(f"forms/{name}.html", data)


def record(context: RequestContext) -> ViewResult:
    """Record the answer after a review, which names the orders that are skipped."""
    form = context.request.form
    if form.get("have_left") not in {"yes", "no"}:
        raise CommandRefused("choose an answer", field="have_left")
    selected = [name.removeprefix(FIELD_PREFIX) for name in form if name.startswith(FIELD_PREFIX)]
    if not 0 < len(selected) <= MAX_BATCH:
        raise CommandRefused(f"select between 1 and {MAX_BATCH} orders")
    have_left = form["have_left"] == "yes"
    return confirm(context, "Have the goods left?", lambda: _preview(context, selected, have_left=have_left))


def _preview(context: RequestContext, selected: Sequence[str], *, have_left: bool) -> Preview:
    commands = []
    effects = []
    details = []
    for order_id in selected:
        try:
            command = answer(order_id, have_left=have_left)
            result = context.runtime.handler().execute(command, actor=context.user.actor, key="", dry_run=True)
        except CommandRefused as refusal:
            details.append(f"Order {order_id} is skipped: {reason_text(refusal)}.")
        else:
            commands.append(command)
            effects.append(result.effect)
            if units := unit_texts(result.effect.units):
                details.append(f"Order {order_id}: {', '.join(units)}.")
    count = format_count(len(commands), "order")
    return Preview(
        summary=f"Record the goods of {count} as shipped" if have_left else f"Release {count} for shipping",
        effect=(commands, effects),
        details=details,
        warning="This cannot be undone." if have_left else "",
        apply=lambda: _apply(context, commands, len(selected)),
    )


def _apply(context: RequestContext, commands: Sequence[OrderCommand], selected: int) -> Redirect:
    """Run the commands. They need no idempotency key, because a second answer is refused."""
    recorded = 0
    for command in commands:
        try:
            context.runtime.handler().execute(command, actor=context.user.actor, key="")
        except CommandRefused:  # the order has changed since the preview
            continue
        recorded += 1
    message = f"Recorded the answer for {recorded} of {format_count(selected, 'order')}."
    return Redirect(message, "departure_answers_form", is_warning=recorded < selected)


ROUTES = action_routes("/departure-answers", "departure_answers", record, selection_form)
