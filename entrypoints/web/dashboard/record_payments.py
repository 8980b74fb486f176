"""The form that records the payments of several unpaid orders at once.

Each selected row submits the payment state that it showed, and an order whose state has changed is skipped. That state
is also the idempotency key, so two forms that are confirmed at the same moment record one payment.
"""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from orderwright.application.back_office.payments.commands import Collection, CollectPayment
from orderwright.application.pipeline.commands.result import ConfirmationRequired, Effect, EffectChanged
from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.application.pipeline.submission import parse_note
from orderwright.domain.errors import CommandRefused, reason_text
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.balance import balance, outside_account
from orderwright.domain.process.accounts.payer import outside_payments
from orderwright.domain.process.core.events import AwaitedPaymentReceived
from orderwright.domain.process.payments.awaited_payment import most_receivable
from orderwright.domain.text import Text, join
from orderwright.domain.values import Money
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm
from orderwright.entrypoints.web.dashboard.form_parsing import note, optional_date, page_position, parse_amount
from orderwright.entrypoints.web.dashboard.order_list import TABS, awaited_means, filter_parameters, parse_filter
from orderwright.entrypoints.web.dashboard.orders import bank_details
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes

MAX_ORDERS = 200
_NAMED_ORDERS = 3
"""The most skipped orders that a message names, because it must fit into a cookie."""


class _Row(NamedTuple):
    awaited: int
    state: str
    is_recordable: bool
    is_from_shop: bool
    on_delivery: int
    means: str


class _Payment(NamedTuple):
    command: CollectPayment
    key: str
    amount: Money
    effect: Effect
    description: str


def selection_form(name: str, context: RequestContext) -> Page:
    """List one batch of the unpaid orders. The amounts come from their events, because the order list can lag."""
    query = context.runtime.queries.orders
    criteria = replace(parse_filter(context), awaits_payment=True)
    orders = [order.summary for order in query.find(criteria, limit=MAX_ORDERS, before=page_position(context.request))]
    order_ids = [order.order_id for order in orders]
    rows = {order_id: _row(view) for order_id, view in query.views(order_ids).items()}
    data = {
        "rows": [(order, row) for order in orders if (row := rows.get(order.order_id)) and row.awaited],
        "names": context.customer_names(order_ids, with_company=True),
        "params": {**filter_parameters(context), **TABS["Unpaid"]},
        "before": orders[-1].placed_position if len(orders) == MAX_ORDERS else None,
    }
    return _keep_filter(context, Page(f"forms/{name}.html", data))


def record(context: RequestContext) -> ViewResult:
    """Record the entered amounts after a review, which names the orders that are skipped."""
    order_ids = [name.removeprefix("order:") for name in context.request.form if name.startswith("order:")]
    if not 0 < len(order_ids) <= MAX_ORDERS:
        raise CommandRefused(f"select at least one order, and at most {MAX_ORDERS}")
    result = confirm(context, "Unpaid orders", lambda: _preview(context, order_ids))
    return _keep_filter(context, result) if isinstance(result, Page) else result


def _keep_filter(context: RequestContext, page: Page) -> Page:
    """Post the page's form with the current query string, so that Edit or an error shows the same orders again."""
    return replace(page, data={**page.data, "form_action": context.request.script_root + context.request.full_path})


def _row(view: OrderView) -> _Row:
    own = outside_account(view).awaited
    awaited = own or balance(view).awaited  # the cash that a replacement collects is recorded with its delivery
    outside = outside_payments(view)
    return _Row(
        awaited=awaited,
        state=f"{len(view.process.receipts)}-{awaited}",
        is_recordable=own > 0 and most_receivable(view) > 0 and not view.returns.link,
        is_from_shop=outside.is_reported,
        on_delivery=outside.on_delivery if own else awaited,
        means=awaited_means(view),
    )


def _preview(context: RequestContext, order_ids: Sequence[str]) -> Preview | Redirect:
    payments = []
    skipped = []
    for order_id in order_ids:
        view = context.order_view(order_id)
        entered = context.request.form.get(f"amount:{order_id}", "")
        amount = parse_amount(entered, view.placed.total.currency, f"Order {order_id}")
        command = CollectPayment(
            order_id,
            how=Collection.ELSEWHERE,
            amount=amount,
            note=note(context.request),
            bank_date=optional_date(context.request, f"date:{order_id}", field=f"Order {order_id}"),
            bank_reference=parse_note(
                context.request.form.get(f"reference:{order_id}", "").strip(), f"Order {order_id}"
            ),
        )
        try:
            payments.append(_dry_run(context, view, command, amount))
        except ConfirmationRequired as refusal:
            skipped.append(
                Text(f"Order {order_id} is skipped: ", refusal.doubt, ". To confirm it, use the order's page.")
            )
        except CommandRefused as refusal:
            skipped.append(Text(f"Order {order_id} is skipped: ", reason_text(refusal), "."))
    if not payments:
        message = join(" ", ["No new payment was recorded.", *skipped[:_NAMED_ORDERS]])
        return Redirect(message, "orders", TABS["Unpaid"], is_warning=True)
    return Preview(
        summary=Text("Record ", _total(payments)),
        effect=[(payment.command.order_id, payment.key, payment.effect) for payment in payments],
        details=[payment.description for payment in payments],
        warning=join(" ", skipped),
        apply=lambda: _apply(context, payments, order_ids),
    )


def _dry_run(context: RequestContext, view: OrderView, command: CollectPayment, amount: int) -> _Payment:
    """Raise `CommandRefused` unless the command pays all or a part of the open amount that the form showed."""
    row = _row(view)
    if context.request.form[f"order:{command.order_id}"] != row.state:
        raise CommandRefused("a payment is already recorded, or the open amount changed after you opened the form")
    if amount > row.awaited:
        raise CommandRefused(Text("only ", view.money(row.awaited), " is open; record more on the order's page"))
    key = f"open-amount-{row.state}"
    result = context.runtime.handler().execute(command, actor=context.user.actor, key=key, dry_run=True)
    if AwaitedPaymentReceived.__name__ not in result.events:  # it would resolve or repeat a failed payment instead
        raise CommandRefused("the amount could belong to another payment; record it on the order's page")
    description: str = Text(f"Order {command.order_id}: ", view.money(amount))
    if amount < row.awaited:
        description += Text(", which leaves ", view.money(row.awaited - amount), " to pay")
    if amount > row.awaited - row.on_delivery:
        description += ". This lowers the cash on delivery"
    description = join(". ", [description, *bank_details(command)])
    return _Payment(command, key, view.money(amount), result.effect, description)


def _apply(context: RequestContext, payments: Sequence[_Payment], order_ids: Sequence[str]) -> Redirect:
    handler = context.runtime.handler()
    recorded = {}
    for payment in payments:
        with suppress(CommandRefused, EffectChanged):  # the order has just changed, and the message names it
            result = handler.execute(payment.command, actor=context.user.actor, key=payment.key, expect=payment.effect)
            if result.applied:
                recorded[payment.command.order_id] = payment
    message = Text("Recorded ", _total(list(recorded.values())), ".") if recorded else "No new payment was recorded."
    skipped = [order_id for order_id in order_ids if order_id not in recorded]
    if skipped:
        others = " and others" if len(skipped) > _NAMED_ORDERS else ""
        message += f" Check {counted(len(skipped), 'skipped order')}: {', '.join(skipped[:_NAMED_ORDERS])}{others}."
    return Redirect(message, "orders", TABS["Unpaid"], is_warning=bool(skipped))


def _total(payments: Sequence[_Payment]) -> str:
    totals = Counter[str]()
    for payment in payments:
        totals[payment.amount.currency] += payment.amount.amount
    amounts = (Text(Money(amount=amount, currency=currency)) for currency, amount in sorted(totals.items()))
    return Text(counted(len(payments), "payment"), " with a total of ", join(" and ", amounts))


ROUTES = action_routes("/record-payments", "record_payments", record, selection_form)
