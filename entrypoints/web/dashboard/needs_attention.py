"""The dashboard home page, which shows the shop's day and lists the problems that need an operator.

The operator can dismiss a problem, or record a refund that staff made outside Orderwright.
"""

from collections.abc import Sequence

from orderwright.application.back_office.attention.commands import DismissItem, SettleMoneyOwed, why_indivisible
from orderwright.application.back_office.attention.source import AttentionItem
from orderwright.application.back_office.doctor.pipeline_overview import NORMAL_LAG_S
from orderwright.application.pipeline.commands.validation import one_of
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.core.attention_item import ActionName, Item, Kind
from orderwright.domain.process.payments.money_owed import total_owed
from orderwright.domain.text import Text, values_of
from orderwright.entrypoints.web.dashboard.form_parsing import parse_amount, required_reason
from orderwright.entrypoints.web.dashboard.formatting import readable
from orderwright.entrypoints.web.dashboard.item_wording import for_staff, product_names
from orderwright.entrypoints.web.dashboard.orders import confirm_on_order
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route, ViewResult, action_routes

PAGE_SIZE = 50


def index(context: RequestContext) -> Page:
    """List the open items, optionally of one kind."""
    query, name = context.runtime.queries.attention, context.query_param("kind")
    kind, lag_s = one_of(Kind, name, "kind") if name else None, query.lag_s()
    page = query.page(kind=kind, limit=PAGE_SIZE, after=context.query_param("after"))
    items = [for_staff(item) for item in page.items]
    with_goods = [item for item in items if any(value.sku for value in values_of(item.problem, item.action))]
    order_ids = [item.order_id for item in with_goods if item.order_id]
    data = {
        "kind": kind,
        "counts": query.counts(),
        "page": page._replace(items=items),
        "names": context.customer_names(item.order_id for item in page.items if item.order_id),
        "notes": _notes(context, items),
        "shop_numbers": context.runtime.queries.orders.shop_numbers(item.order_id for item in items if item.order_id),
        "product_names": product_names(context, [item.problem + item.action for item in items]),
        "line_names": context.runtime.queries.products.names_in_orders(order_ids),
        "asks_about_departure": any(
            action.name is ActionName.CONFIRM_GOODS_LEFT for item in items for action in item.actions
        ),
        "has_custom_steps": bool(context.runtime.settings.custom_steps),
        "behind_s": lag_s if lag_s > NORMAL_LAG_S else 0,
    }
    is_refresh = "X-Refresh" in context.request.headers  # the day costs more, so the browser refreshes it less often
    return Page("attention.html", {**data, **({"today": None} if is_refresh else today(context).data)})


def today(context: RequestContext) -> Page:
    """Show only the figures of the shop's day."""
    return Page("today.html", {"today": context.runtime.queries.shop_day(), "zone": context.runtime.settings.zone})


def item_form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show the form that dismisses or settles an item."""
    if (item := _item(context, order_id)) is None:
        raise CommandRefused(_why_item_is_gone(context, order_id))
    if name in {"settle", "keep_rest"} and item.debt is None:
        raise CommandRefused(f"the selected problem with order {order_id} is not money owed")
    names = product_names(context, [item.problem, item.action], order_id)
    view = context.order_view(order_id)
    data = {
        "item": item,
        "order_id": order_id,
        "product_names": names,
        "has_excess": item.debt == "outside" and context.open_excess(view) > 0,
        "is_divisible": not why_indivisible(item, view),
    }
    return Page(f"forms/{name}.html", data)


def dismiss(context: RequestContext, order_id: str) -> ViewResult:
    """Remove an item from the list, with a reason."""
    command = DismissItem(order_id, item=context.request.form.get("item", ""), note=required_reason(context.request))
    details = []
    if item := _item(context, order_id):
        names = product_names(context, [item.problem], order_id)
        details.append(readable(context.runtime.settings.zone, item.problem, names))
    return confirm_on_order(context, command, "Dismissed.", "Dismiss the problem", details=details)


def settle(context: RequestContext, order_id: str) -> ViewResult:
    """Record what the shop paid the customer outside the gateway, or that the shop keeps what it owes."""
    form = context.request.form
    how = required_reason(context.request)
    keep_rest = "keep_rest" in form
    amount = None
    if "amount_major" in form:  # an empty field must not record the whole amount
        amount = parse_amount(form["amount_major"], context.currency(order_id), "amount", allow_zero=keep_rest)
    command = SettleMoneyOwed(order_id, item=form.get("item", ""), note=how, amount=amount, keep_rest=keep_rest)
    return confirm_on_order(context, command, "Recorded.", is_final=True)


def _why_item_is_gone(context: RequestContext, order_id: str) -> str:
    """Name any open amount, because a debt gets a new key when it changes."""
    view = context.order_view(order_id)
    subject = f"the selected problem with order {order_id}"
    result = ", so nothing was changed" if context.request.method == "POST" else ""
    if owed := total_owed(view):
        return Text(f"{subject} has changed or ended{result}. The customer is still owed ", view.money(owed))
    return f"{subject} no longer needs attention{result}"


def _notes(context: RequestContext, items: Sequence[AttentionItem]) -> dict[str, dict[str, str]]:
    """Return the notes of holds and refused steps, by order ID and item key, if the list shows personal data."""
    order_ids = sorted(
        {item.order_id for item in items if item.order_id and item.kind in {Kind.HOLD, Kind.CUSTOM_STEP}}
    )
    if not context.shows_personal_data():
        return {}
    notes = context.runtime.queries.order_detail.item_notes([encode_id(order_id) for order_id in order_ids])
    if with_notes := [order_id for order_id in notes if notes[order_id]]:
        context.log_access(f"notes in the orders {', '.join(with_notes)}")
    return notes


def _item(context: RequestContext, order_id: str) -> Item | None:
    key = context.request.form.get("item") or context.query_param("item")
    return next((item for item in context.order(order_id).attention if item.key == key), None)


ROUTES = (
    Route("/attention", "attention", Role.LOOK, index),
    Route("/today", "today", Role.LOOK, today),
    *action_routes("/dismiss/<key:order_id>", "dismiss", dismiss, item_form),
    *action_routes("/settle/<key:order_id>", "settle", settle, item_form),
    *action_routes("/keep-rest/<key:order_id>", "keep_rest", settle, item_form),
)
