"""Staff decide on a shop's orders in the dashboard and the CLI, and find them by the shop's own numbers."""

import json
import re
import shlex
from datetime import timedelta
from urllib.parse import quote

import pytest
from typer.testing import CliRunner

from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.action_buttons import buttons
from orderwright.entrypoints.web.dashboard.app import Dashboard
from tests.kit.docs.page import Page
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.shop.connected import STAFF
from tests.kit.web.browser import Browser

pytestmark = pytest.mark.parametrize("platform", ["woocommerce"])
MANUAL = Page("docs/how-to/work-with-a-shop.md")
REFERENCE = Page("docs/reference/shops.md")


def browser(shop):
    shop.work()
    dashboard = Dashboard(shop.runtime)
    return Browser(dashboard).open_startup_link(dashboard)


def run(shop, command, code=0):
    environment = {"DATABASE_URL": shop.url, "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.fake.settings()})}
    result = CliRunner().invoke(app, shlex.split(command.removeprefix("orderwright ")), env=environment)
    assert result.exit_code == code, result.output
    return result.output


def numbered(shop, number):
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.renumber(order, number)
    shop.settle()
    return order


def test_staff_accept_a_higher_total_and_the_forms_send_them_to_the_shop(connect):
    shop = connect(settings=STAFF)
    in_dashboard, in_cli = orders = [shop.order({"TEA": 1}) for _ in range(2)]
    for order in orders:
        shop.fake.change_variant(order, "TEA", "CUP")
    shop.settle()
    staff = browser(shop)
    form = f"/accept-shop-lines/{in_dashboard}?item=conflict-1"
    assert form in staff.page("/attention").links
    assert "These items cost €4.96 more" in staff.page(form).text
    assert "the order ships 1 \N{MULTIPLICATION SIGN} TEA" in staff.page(f"/release/{in_dashboard}").text
    for path in ("address", "edit"):
        page = staff.page(f"/{path}/{in_dashboard}")
        assert "Make this change in the shop main." in page.text
        assert f"/open-in-shop/{in_dashboard}" in page.links

    assert staff.submit(form, "/accept-shop-lines", difference="").status_code != 303
    paid, waived = (staff.review(form, "/accept-shop-lines", difference=answer) for answer in ("paid", "waived"))
    assert "new total of €14.85" in paid.text
    assert "€4.96 is recorded as paid" in paid.text
    assert "new total of €9.89" in waived.text
    assert "The order ships 1" in staff.follow(staff.confirm(waived))
    accept = MANUAL.span("orderwright shops accept").replace("ORDER", in_cli).replace("ITEM", "conflict-1")
    for _ in range(2):
        run(shop, f"{accept} --key once")
    shop.settle()
    assert [shop.unshipped(order) for order in orders] == [{"CUP": 1}] * 2
    assert [shop.view(order).placed.total.amount for order in orders] == [989, 1485]
    assert shop.problems() == []


def test_the_order_page_does_not_offer_to_stop_a_refund_and_other_places_warn(connect):
    shop = connect(settings=STAFF, send_refunds=True)
    order = shop.order({"CUP": 2})
    shop.execute(c.RefundOrder, order, amount=100, outside_gateway=True)
    staff = browser(shop)
    assert "Refund 1 manual €1.00" in " ".join(staff.page(f"/order/{order}").text.split())

    order = shop.order({"CUP": 2})
    shop.execute(c.RefundOrder, order, amount=100)
    shop.execute(c.CancelOrder, order)
    assert '<summary class="button">' not in staff.get(f"/order/{order}").text.partition("<main")[2]
    shop.work()
    html = staff.get(f"/order/{order}").text.partition("<main")[2]
    assert "is being refunded through the shop" in html
    assert ">through the shop</span>" in html
    assert "to be paid through the shop" in html
    assert not re.findall('/settle/|badge danger|status stuck|class="error"', html)

    [item] = shop.runtime.queries.attention.of_order(shop.view(order))
    assert [button.title for button in buttons(item.actions)] == ["View order", "Stop the refund"]
    form = f"/settle/{order}?item={item.key}"
    assert "This form stops the refund" in staff.page(form).text
    assert "may be a mistake: settling stops the refund" in staff.review(form, "/settle/", note="cash").text
    assert "this stops the refund" in run(shop, f"orders show {order} -o table")
    assert "stops the refund" in run(shop, f"attention settle {order} {item.key} --reason cash --dry-run", code=3)


def test_the_main_action_for_money_owed_opens_the_shop_that_must_refund_it(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.execute(c.CancelOrder, order)
    html = browser(shop).get(f"/order/{order}").text
    assert re.findall('<a class="button"[^>]*>([^<]+)', html) == ["Open in the shop"]


def audited_decisions(shop):
    return {entry.what for entry in shop.runtime.web_users().data_access_log(100) if entry.what.startswith("chose")}


def test_staff_import_and_ignore_older_orders(connect):
    shop = connect(start=False, settings=STAFF)
    orders = [shop.fake.checkout({"CUP": 1}) for _ in range(4)]
    shop.advance(7200)
    shop.sync(since=shop.fake.now - timedelta(hours=1))
    staff = browser(shop)
    for order, decision in zip(orders, ("import", "ignore"), strict=False):
        path = f"/{decision}-shop-order/main/{order}"
        assert "older than the start date" in staff.page(path).text
        assert staff.submit("/attention", path).status_code == 303
        assert "no longer needs a decision" in staff.get(path).text
    run(shop, f"shops import main {orders[2]}")
    assert "is not listed" in run(shop, "shops import main 999", code=3)
    assert "ignored 1 order(s)" in run(shop, "shops ignore main --all")
    shop.settle()
    assert ([bool(shop.id(order)) for order in orders], shop.problems()) == ([True, False, True, False], [])
    decisions = zip(("import", "ignore", "import", "ignore"), orders, strict=True)
    assert audited_decisions(shop) == {f"chose to {what} order {order} of the shop main" for what, order in decisions}


def test_the_shops_number_is_shown_and_found(connect):
    shop = connect(settings=STAFF)
    order = numbered(shop, "LG-2432")
    other = numbered(shop, order)
    staff = browser(shop)
    for path in (f"/order/{order}", "/orders", "/warehouse", f"/slips?parcel={order}/1"):
        assert "LG-2432" in staff.get(path).text, path
    assert "LG-2432 in the shop" in run(shop, f"orders show {order}")
    for text in ("LG-2432", "#lg-2432", "2432"):
        assert staff.post("/search", {"search": text}).headers["Location"] == f"/order/{order}"
    assert "/order/" not in staff.post("/search", {"search": "XY-2432"}).headers["Location"]
    both = staff.page(staff.post("/search", {"search": order}).headers["Location"])
    assert {f"/order/{order}", f"/order/{other}"} <= set(both.links)


def test_a_tracking_file_takes_the_shops_number_unless_it_can_mean_another_order(connect, tmp_path):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    plain = numbered(shop, "LG-7")
    by_id = numbered(shop, "LG-8")
    by_number = numbered(shop, by_id)

    def upload(reference, tracking):
        path = tmp_path / "tracking.csv"
        path.write_text(f"order number,tracking\n{reference},{tracking}\n")
        shipper = BatchShipper(handler=shop.runtime.handler(), actor="staff")
        [plan] = shipper.plan(read_shipments(path)[0])
        if not plan.skipped:
            ship_plan(shipper, plan)
        shop.settle()
        return plan.skipped or plan.shipment.order_id

    assert upload("#lg-7", "T100") == plain
    assert f"can mean the order with the ID {by_id} or {by_number}" in upload(by_id, "T200")
    assert upload(f"{by_id}/P1", "T200") == by_id
    assert "can mean" in upload(by_id, "T200")  # the same file again must not ship the other order
    shop.advance(31 * 86_400)
    assert upload(by_id, "T300") == by_number
    assert shop.fake.reports(by_number) == [("T300", {"CUP": 1})]


def test_emails_name_the_order_by_the_shops_number(connect_in_memory):
    shop = connect_in_memory(emails="orderwright")
    numbered(shop, "LG-2432")
    assert {facts["order_number"] for _, facts in shop.memory.emails()} == {"LG-2432"}


@pytest.mark.parametrize(("emails", "advice"), [("shop", "contact us with your order"), ("orderwright", "the link in")])
def test_a_slip_mentions_the_link_in_our_emails_only_if_the_customer_gets_one(connect, emails, advice):
    page = {"customer_url": "https://orders.shop.example", "customer_link_keys": "k" * 32}
    shop = connect(settings=STAFF | page, emails=emails)
    order = shop.order()
    assert advice in browser(shop).page(f"/slip/1/{order}").text


def test_staff_finish_each_kind_of_return_with_one_form(connect):
    shop = connect(settings=STAFF, start=False, include_unpaid=True, publish_stock=True)
    older = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(older)
    shop.advance(600)
    shop.sync(since=shop.start)
    refunded, owed, refused = (shop.order({"TEA": 1}, method=method) for method in ("", "", "cod"))
    for order in (refunded, owed):
        shop.ship(order)
    shop.ship(refused, tracking="1Z999")  # the simulated carrier would deliver it, and so collect its cash
    shop.settle()
    shop.fake.refund(older, {"CUP": 1})
    shop.fake.refund(refunded, {"TEA": 1})
    shop.execute(c.RefundOrder, owed, lines={1: 1})
    shop.fake.cancel(refused)
    shop.settle()
    staff = browser(shop)
    page = staff.page("/attention")
    assert "wp-admin" not in page.text
    assert staff.get(f"/open-in-shop/{owed}").location == f"{shop.fake.url}/wp-admin/post.php?post={owed}&action=edit"
    receive, restock, restock_older = (
        next(link for link in page.links if link.startswith(f"/{path}/"))
        for path in ("receive-return", "resolve-parcel", "restock-shop-order")
    )
    assert "The shop has already refunded €4.99 for these goods." in staff.page(receive).text
    assert "€4.99 refunded" in staff.follow(staff.confirm(staff.review(receive, "/receive-return/")))
    assert "No compensation" in staff.follow(staff.confirm(staff.review(restock, "/resolve-parcel/")))
    assert "restocked shortly" in staff.follow(staff.submit(restock_older, "/restock-shop-order/"))
    shop.settle()
    shop.advance(5)
    shop.fake.refund(older, {"CUP": 1})
    shop.settle()
    run(shop, REFERENCE.span("orderwright shops restock").replace("ID", older))
    shop.settle()
    assert [item.order_id for item in shop.items()] == [owed]
    assert (shop.fake.available("CUP"), shop.fake.available("TEA")) == (22, 19)
    assert audited_decisions(shop) == {f"chose to restock the return of order {older} of the shop main"}


def test_staff_confirm_in_the_dashboard_or_the_cli_that_the_goods_have_left(connect):
    shop = connect(settings=STAFF)
    shop.advance(5)
    in_dashboard, in_cli = orders = [shop.fake.checkout({"TEA": 1}) for _ in range(2)]
    for order in orders:
        shop.fake.ship(order)
    shop.settle()
    staff = browser(shop)
    form = f"/goods-left/{in_dashboard}"
    assert form in staff.page("/attention").links
    assert "It buys no label" in staff.page(form).text
    assert "recorded as shipped" in staff.follow(staff.submit(form, "/goods-left"))
    confirm = MANUAL.span("orderwright shops shipped").replace("ORDER", in_cli)
    for _ in range(2):
        run(shop, f"{confirm} --key once")
    shop.settle()
    assert ([shop.shipped(order) for order in orders], shop.problems()) == ([{"TEA": 1}] * 2, [])
    assert shop.sql("SELECT count(*) FROM events WHERE type = 'StockShipped'") == [(2,)]


def test_staff_answer_for_several_orders_at_once(connect):
    shop = connect(settings=STAFF)
    shop.advance(5)
    orders = [shop.fake.checkout({"TEA": 1}) for _ in range(6)]
    for order in orders:
        shop.fake.ship(order)
    shop.settle()
    staff = browser(shop)
    form = "/departure-answers"
    assert form in staff.page("/attention").links
    review = staff.review(form, form, have_left="yes", **{f"order:{orders[0]}": "on"})
    assert f"Order {orders[0]}: 1 \N{MULTIPLICATION SIGN} TEA" in review.text
    for have_left, selected in (("yes", orders[:2]), ("no", orders[2:3])):
        response = staff.submit(form, form, have_left=have_left, **{f"order:{order}": "on" for order in selected})
        assert f"for {len(selected)} of {len(selected)}" in staff.follow(response)
    run(shop, f"orderwright shops not-shipped {orders[3]} {orders[4]} --key once")
    run(shop, "orderwright shops shipped --all --yes")
    assert [bool(shop.shipped(order)) for order in orders] == [True, True, False, False, False, True]
    assert shop.problems() == []


def test_the_order_page_shows_the_shops_payment_method(connect):
    shop = connect(settings=STAFF, include_unpaid=True)
    paid = shop.order()
    unpaid = shop.order(method="cod")
    staff = browser(shop)
    assert "Paid by Credit card" in staff.get(f"/order/{paid}").text
    assert "Still to pay by Cash on delivery" in staff.get(f"/order/{unpaid}").text


def test_the_cli_shows_cash_on_delivery_as_due_until_the_parcel_arrives(connect):
    def amounts():
        balance = json.loads(run(shop, f"orders show {order} --json"))["balance"]
        return balance["paid"], balance["due"], balance["awaited"]

    shop = connect(settings=STAFF, include_unpaid=True)
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False, method="cod")
    shop.fake.set_status(order, "processing")
    shop.settle()
    assert amounts() == (0, 2979, 2979)
    shop.ship(order, tracking="1Z999")
    shop.settle()
    assert amounts() == (0, 2979, 2979)
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    assert amounts() == (2979, 0, 0)


def test_staff_reverse_a_transfer_that_they_marked_in_the_shop(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout({"TEA": 1}, paid=False)
    shop.fake.pay(order)
    shop.settle()
    staff = browser(shop)
    page = f"/order/{quote(shop.id(order))}"
    staff.submit(page, "/reverse-payment/", number="shop")
    shop.settle()
    assert "no payment that you can reverse" in staff.page(f"/reverse-payment/{order}").text
    assert "€9.89 to pay" in staff.page("/orders?awaits_payment=1").text
    staff.submit(page, "/record-payment/")
    shop.settle()
    assert "€9.89 to pay" not in staff.page("/orders?awaits_payment=1").text
    assert shop.problems() == []


def test_the_manuals_reversal_keeps_the_real_payment_when_staff_repeat_it(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout({"TEA": 1}, paid=False)
    shop.fake.pay(order)
    shop.settle()
    reverse = Page("docs/how-to/reverse-a-payment.md").span("payments reverse ORDER --number").replace("ORDER", order)
    assert json.loads(run(shop, f"{reverse} --json").splitlines()[0])["status"] == "applied"
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=989)
    assert json.loads(run(shop, f"{reverse} --json").splitlines()[0])["status"] == "no_change"
