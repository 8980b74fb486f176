"""The dashboard's forms that decide on the orders of a connected shop."""

from functools import partial

from orderwright.application.connectors.shops import older_orders
from orderwright.application.connectors.shops.accept_lines import AcceptShopLines, Difference
from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.shops.changes import (
    departure_questions,
    goods_in_question,
    goods_to_ship,
    open_conflicts,
)
from orderwright.domain.stored_text import stored_text
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import choice
from orderwright.entrypoints.web.dashboard.item_wording import product_names
from orderwright.entrypoints.web.dashboard.order_edit import explain_edit
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes


def accept_form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show the goods that ship with and without the shop's edit, and ask about its price."""
    view = context.order_view(order_id)
    key = context.request.form.get("item") or context.query_param("item") or ""
    conflict = open_conflicts(view).get(key)
    if conflict is None or conflict.edit is None:
        raise CommandRefused(f"order {order_id} has changed in the shop, so nothing was accepted; review it again")
    goods = {"new_goods": goods_to_ship(view, conflict.edit), "old_goods": goods_to_ship(view)}
    data = {
        "order_id": order_id,
        "key": key,
        "due": view.money(conflict.edit.due),
        "product_names": product_names(context, goods.values()),
    }
    return Page(f"forms/{name}.html", data | goods)


def accept(context: RequestContext, order_id: str) -> ViewResult:
    """Give the order the shop's lines."""
    difference = choice(context.request, "difference", Difference)
    command = AcceptShopLines(order_id, item=context.request.form.get("item", ""), difference=difference)
    done = Redirect("The shop's items are accepted.", "order", {"order_id": order_id})
    explain = partial(explain_edit, paid_by=command.payer(context.order_view(order_id)))
    return confirm_command(context, command, done, subject=f"Order {order_id}", explain=explain)


def goods_left_form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show the goods that would be recorded as shipped."""
    view = context.order_view(order_id)
    if not departure_questions(view):
        raise CommandRefused(f"order {order_id} no longer needs this decision, so nothing was changed")
    goods = goods_in_question(view)
    data = {"order_id": order_id, "goods": goods, "product_names": product_names(context, [goods])}
    return Page(f"forms/{name}.html", data)


def goods_left(context: RequestContext, order_id: str) -> ViewResult:
    """Record the order's goods as shipped."""
    done = Redirect("The goods are recorded as shipped.", "order", {"order_id": order_id})
    command = ConfirmGoodsLeft(order_id)
    return confirm_command(
        context, command, done, subject=f"Order {order_id}", action="Record {units} as shipped", is_final=True
    )


def older_order_form(name: str, context: RequestContext, shop: str, shop_order_id: str) -> Page:
    """Ask whether to import or ignore an order from before the start date."""
    is_valid = (shop + shop_order_id).isprintable()
    rows = context.runtime.shop_store().rows(shop, [shop_order_id]) if is_valid else ()
    if not (rows and rows[0].problem and rows[0].decision == older_orders.PENDING):
        raise CommandRefused("this order of the shop no longer needs a decision, so nothing was changed")
    return Page("forms/older_shop_order.html", {"problem": rows[0].problem, "is_import": name == "import_shop_order"})


def decide_on_older_order(decision: str, context: RequestContext, shop: str, shop_order_id: str) -> Redirect:
    """Store the decision, on which the connector acts."""
    store = context.runtime.shop_store()
    older_orders.decide(store, shop, [shop_order_id], decision, actor=context.user.actor)
    is_import = decision == older_orders.IMPORT
    return Redirect("The order will be imported shortly." if is_import else "The order is ignored.", "attention")


def restock_form(name: str, context: RequestContext, shop: str, shop_order_id: str) -> Page:
    """Ask whether the returned goods of an order that was never imported are back."""
    is_valid = (shop + shop_order_id).isprintable()
    rows = context.runtime.shop_store().rows(shop, [shop_order_id]) if is_valid else ()
    if not (rows and rows[0].problem and rows[0].listed_restock):
        raise CommandRefused("this order of the shop has no return that awaits a restock, so nothing was changed")
    return Page(f"forms/{name}.html", {"problem": stored_text(rows[0].problem)})


def restock(context: RequestContext, shop: str, shop_order_id: str) -> Redirect:
    """Store the confirmation, on which the connector acts."""
    older_orders.confirm_restock(context.runtime.shop_store(), shop, shop_order_id, actor=context.user.actor)
    return Redirect("The goods will be restocked shortly.", "attention")


ROUTES = (
    *action_routes("/restock-shop-order/<shop>/<shop_order_id>", "restock_shop_order", restock, restock_form),
    *action_routes("/accept-shop-lines/<key:order_id>", "accept_shop_lines", accept, accept_form),
    *action_routes("/goods-left/<key:order_id>", "goods_left", goods_left, goods_left_form),
    *action_routes(
        "/import-shop-order/<shop>/<shop_order_id>",
        "import_shop_order",
        partial(decide_on_older_order, older_orders.IMPORT),
        older_order_form,
    ),
    *action_routes(
        "/ignore-shop-order/<shop>/<shop_order_id>",
        "ignore_shop_order",
        partial(decide_on_older_order, older_orders.IGNORE),
        older_order_form,
    ),
)
