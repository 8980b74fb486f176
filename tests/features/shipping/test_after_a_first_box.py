"""What customers and staff see of a warehouse service's boxes, and what they can do while the rest is open."""

import re
from contextlib import closing
from datetime import UTC, timedelta

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.back_office.customer_page.content import order_content
from orderwright.application.back_office.reports.shipments import shipment_rows
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.commands import ShipParcel
from orderwright.domain.outside import NotifyCustomer
from orderwright.domain.process import Policy
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.accounts.parcel_cash import shares
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.orders.notifications import _idempotency_key
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.entrypoints.web.dashboard.order_history import tell_story
from tests.kit.emails import mail_server_of, text_of
from tests.kit.orders import BERLIN
from tests.kit.reports import ALL_DAYS, sales
from tests.kit.shop.box_service import BoxService
from tests.kit.shop.bundles import SHIPPING, sets
from tests.kit.shop.shop import Shop
from tests.kit.shop.storefront import webhooks

CUPS = {"sku": "cup", "name": "Cup", "quantity": 3, "amount": 1000}
POT = {"sku": "pot", "name": "Pot", "quantity": 1, "amount": 3000}
TOTAL = 4000 + SHIPPING
CUP = {"cup": 1}


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=10, pot=10, lid=10)
        yield shop
        assert (shop.violations(), shop.dead_letters()) == ([], {})


@pytest.fixture
def service(shop):
    return BoxService(shop)


@pytest.fixture
def first_box(shop, service):
    """One of three cups has left as parcel 2. Parcel 1 has the other two and a pot."""
    shop.order(CUPS, POT)
    service.ship(CUP)


def history(shop):
    return sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position)


def customer_page(shop):
    options = {"expected_on": {}, "is_gift": False, "return_days": 30, "payment_url": ""}
    return order_content(shop.view("o1"), now=shop.clock.now, tracking_url=lambda *_: "", **options)


def shipping_emails(shop):
    return [request for request, _ in shop.world.requests(NotifyCustomer) if request.template == "parcel_shipped"]


def quantities(items):
    return {item.name: item.quantity for item in items}


def kept_money(shop):
    return sum(shop.amounts("captures")) - sum(shop.amounts("refunds"))


# --- what customers and staff see ---


def test_each_email_lists_its_box_and_what_follows(shop, service):
    with mail_server_of(shop) as server:
        shop.order(CUPS, POT, email="customer@example.com")
        service.ship({"cup": 2})
        service.ship({"cup": 1, "pot": 1})
    first, last = map(text_of, server.messages)
    shipped, following = first.split("DHL T1")
    assert ("2 x Cup" in shipped, "Pot" in shipped) == (True, False)
    assert ("1 x Cup" in following, "1 x Pot" in following) == (True, True)
    shipped, following = last.split("DHL T2")
    assert ("1 x Cup" in shipped, "1 x Pot" in shipped, " x " in following) == (True, True, False)


def test_the_email_of_a_box_gets_a_new_key_if_its_number_is_corrected(shop, first_box):
    [sent] = shipping_emails(shop)
    job = JobKey("o1", Step.NOTIFY, 2, 1)
    assert _idempotency_key(shop.view("o1"), job, None) == sent.key
    shop.handler.execute(ShipParcel("o1", parcel=2, tracking="T-corrected", correct=True), actor="test")
    assert _idempotency_key(shop.view("o1"), job, None) != sent.key


@pytest.mark.parametrize("in_one_report", [True, False])
def test_the_customer_sees_the_boxes_and_their_prices_in_the_order_in_which_they_left(shop, service, in_one_report):
    shop.order(CUPS)
    for _ in range(3):
        (service.send if in_one_report else service.ship)(CUP)
    service.ship()
    expected = [("T1", 333), ("T2", 333), ("T3", 334)]
    assert [(parcel.tracking, parcel.items[0].price) for parcel in customer_page(shop).parcels] == expected
    emails = shipping_emails(shop)
    assert [(dict(email.facts)["tracking"], email.details.items[0].price) for email in emails] == expected
    assert shop.amounts("captures") == [333 + SHIPPING, 333, 334]


@pytest.mark.usefixtures("first_box")
def test_the_customer_page_shows_the_rest_as_unshipped(shop):
    page = customer_page(shop)
    assert (page.status, quantities(page.unshipped)) == ("partly_shipped", {"Cup": 2, "Pot": 1})


@pytest.mark.usefixtures("first_box")
def test_each_box_has_a_webhook_and_its_rows_in_the_reports(shop, service):
    service.ship({"pot": 1}, {"cup": 2})
    expected = [("T1", "cup", 1), ("T2", "pot", 1), ("T3", "cup", 2)]
    messages = [data for _, data in webhooks(shop, "parcel.shipped")]
    sent = [(data["tracking_number"], line["sku"], line["quantity"]) for data in messages for line in data["lines"]]
    assert sent == expected
    assert [(row.tracking_number, row.sku, row.quantity) for row in shipment_rows(shop.store, ALL_DAYS)] == expected
    assert sales(shop.store, "total") == [(333 + SHIPPING,), (3000,), (667,)]


@pytest.mark.usefixtures("first_box")
def test_the_story_says_that_the_warehouse_divided_the_parcel(shop):
    story = tell_story(shop.view("o1"), history(shop), UTC, timedelta(days=14))
    told = [(sentence.actor, re.findall(r"parcel (\d)", sentence.text)) for sentence in story]
    assert told[-3:] == [("The warehouse", ["1", "2"]), ("The warehouse", ["2"]), ("The payment provider", ["2"])]


def test_the_purchased_label_is_shown_only_on_the_box_that_has_it(shop):
    service = BoxService(shop, buys_label=False)
    shop.order(CUPS, POT)
    service.ship(CUP, tracking="", carrier="")
    summary = fold_order(history(shop))
    assert [parcel.get("tracking") for parcel in summary.parcel_details] == [None, service.requests[0].tracking]
    assert (summary.units_shipped, [parcel["units"] for parcel in summary.parcel_details]) == (1, [3, 1])


# --- changes to the rest ---


@pytest.mark.usefixtures("first_box")
@pytest.mark.parametrize(
    ("command", "rest", "price"),
    [
        (c.EditOrder("o1", remove={1: 1}), {"cup": 1, "pot": 1}, TOTAL - 334),
        (c.EditOrder("o1", swap=[c.Swap(line=2, sku="lid")]), {"cup": 2, "lid": 1}, TOTAL),
        (
            c.EditOrder("o1", add=[c.NewLine(sku="lid", quantity=1, amount=700)], payment="tok_second"),
            {"cup": 2, "pot": 1, "lid": 1},
            TOTAL + 700,
        ),
        (c.ChangeAddress("o1", address=c.Address(**BERLIN)), {"cup": 2, "pot": 1}, TOTAL),
        (c.CancelOrder("o1", lines={1: 2}), {"pot": 1}, TOTAL - 667),
    ],
    ids=["remove", "swap", "add", "address", "cancel"],
)
def test_a_change_requests_only_the_rest_again(shop, service, command, rest, price):
    shop.do(command)
    assert (len(service.requests), service.requested()) == (2, rest)
    service.ship(*({sku: quantity} for sku, quantity in rest.items()))
    assert (kept_money(shop), shop.view("o1").has_unshipped_goods(), shop.items()) == (price, False, [])


@pytest.mark.usefixtures("first_box")
@pytest.mark.parametrize("command", [c.CancelOrder("o1", lines={1: 3}), c.EditOrder("o1", remove={1: 3})])
def test_the_units_of_a_box_cannot_be_removed(shop, service, command):
    assert (shop.do(command).status, len(service.requests)) == ("too_late", 1)


@pytest.mark.usefixtures("first_box")
def test_an_edit_is_refused_if_its_units_left_before_the_pick_stopped(shop, service):
    service.send({"pot": 1})
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="lid")]))
    assert (shop.view("o1").order.edits[0].refusal.reason, service.requested()) == ("too_late", {"cup": 2})


@pytest.mark.usefixtures("first_box")
def test_the_email_about_a_cancellation_lists_only_the_rest(shop):
    shop.do(c.CancelOrder("o1"))
    email = shop.world.requests(NotifyCustomer)[-1][0]
    assert (email.template, quantities(email.details.items)) == ("lines_cancelled", {"Cup": 2, "Pot": 1})
    assert (kept_money(shop), customer_page(shop).status) == (333 + SHIPPING, "shipped")


# --- returns and claims ---


@pytest.mark.usefixtures("first_box")
def test_only_the_first_box_can_be_returned_while_the_rest_is_open(shop, service):
    with pytest.raises(CommandRefused) as refusal:
        shop.do(c.CreateReturn("o1", lines={1: 2}))
    assert refusal.value.code == "not_returnable"
    shop.take_back("o1", {1: 1})
    service.ship({"cup": 2, "pot": 1})
    assert (kept_money(shop), len(service.requests), shop.items()) == (TOTAL - 333, 1, [])


@pytest.mark.usefixtures("first_box")
@pytest.mark.parametrize(("resolution", "price"), [("refund", TOTAL - 333), ("replace", TOTAL)])
def test_a_claim_for_the_first_box_leaves_the_rest_with_the_warehouse(shop, service, resolution, price):
    shop.do(c.ResolveParcel("o1", resolution=resolution, problem="lost"))
    if resolution == "replace":
        assert service.requested() == CUP
        service.ship(CUP)
        service.requests.pop()
    service.ship({"cup": 2, "pot": 1})
    assert (kept_money(shop), len(service.requests), shop.items()) == (price, 1, [])


# --- bundles, each of a pot for 30.00 and two cups for 20.00 ---


def test_a_bundle_in_two_boxes_can_be_returned_as_a_whole(shop, service):
    shop.order()
    service.ship({"pot": 1})
    [email] = shipping_emails(shop)
    assert [[item.sku for item in part] for part in (email.details.items, email.details.to_follow)] == [
        ["pot"],
        ["cup"],
    ]
    service.ship({"cup": 2})
    assert sales(shop.store, "total") == [(3000 + SHIPPING,), (2000,)]
    shop.take_back("o1", {1: 1})
    assert (kept_money(shop), shop.items()) == (SHIPPING, [])


def test_half_a_bundle_is_cancelled_only_with_the_whole_order_and_a_confirmation(shop, service):
    shop.order()
    service.ship({"pot": 1})
    assert shop.do(c.CancelOrder("o1", lines={1: 1})).status == "too_late"
    with pytest.raises(CommandRefused) as refusal:
        shop.handler.execute(c.CancelOrder("o1"), actor="staff")
    assert refusal.value.field == "confirm"
    shop.do(c.CancelOrder("o1", confirm=True))
    assert (kept_money(shop), shop.view("o1").has_unshipped_goods()) == (3000 + SHIPPING, False)
    assert shop.items() == []


def test_half_a_bundle_that_leaves_during_a_cancellation_needs_attention(shop, service):
    shop.order()
    service.send({"pot": 1})
    shop.do(c.CancelOrder("o1"))
    assert (kept_money(shop), len(shop.items())) == (3000 + SHIPPING, 1)
    shop.do(c.DismissItem("o1", item="bundle-1", note="the customer keeps the pot"))
    assert shop.items() == []


def test_cancelling_one_of_two_bundles_keeps_the_rest_of_the_one_that_has_begun_to_leave(shop, service):
    shop.order(sets(2))
    service.ship({"pot": 1})
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    assert service.requested() == {"cup": 2}


def test_a_cancellation_of_lines_does_not_take_the_rest_of_a_bundle_that_left_meanwhile(shop, service):
    shop.order(sets(1), {"sku": "lid", "quantity": 1, "amount": 700})
    service.send({"pot": 1})
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    assert service.requested() == {"cup": 2, "lid": 1}


@pytest.mark.parametrize("stop", ["hold", "short"])
def test_the_rest_of_a_bundle_is_requested_again(shop, service, stop):
    shop.order()
    service.ship({"pot": 1})
    if stop == "hold":
        shop.do(c.HoldOrder("o1"))
    else:
        service.lack(cup=1)
    shop.release()
    assert (len(service.requests), service.requested()) == (2, {"cup": 2})
    service.ship({"cup": 2})
    assert (kept_money(shop), shop.view("o1").has_unshipped_goods()) == (5000 + SHIPPING, False)


def test_a_loss_of_stock_takes_only_the_rest_of_the_bundle_out_of_its_parcel(shop, service):
    shop.order()
    service.ship({"pot": 1})
    shop.do(c.HoldOrder("o1"))
    shop.do(c.CountStock("north", "cup", 1, packed_included=True, confirm=True))
    shop.fill(cup=1)
    shop.release()
    assert service.requested() == {"cup": 2}


def test_a_lost_half_of_a_bundle_is_reshipped_alone(shop, service):
    shop.order()
    service.ship({"pot": 1})
    shop.do(c.ResolveParcel("o1", resolution="replace", problem="lost"))
    assert service.requested() == {"pot": 1}


# --- store pickup and ways to pay ---


@pytest.mark.parametrize("repeats_reference", [True, False])
def test_a_store_pickup_can_be_collected_in_parts(repeats_reference):
    with closing(Shop()) as shop:  # without the checker, which does not know pickups that a service prepares
        shop.fill(cup=3, pot=1)
        service = BoxService(shop)
        shop.restart(sender="service", warehouse_setups={})  # only the default service prepares pickups
        shop.order(CUPS, POT, service="pick-up")
        tracking = service.requests[0].tracking if repeats_reference else ""
        service.ship({"cup": 3}, tracking=tracking, carrier="")
        service.ship({"pot": 1}, tracking=tracking, carrier="")
        assert (shop.view("o1").order.closed, shipping_emails(shop), kept_money(shop)) == ("delivered", [], TOTAL)


def test_a_gateway_with_one_capture_charges_every_box(shop):
    service = BoxService(shop, policy=Policy(one_capture=True))
    shop.order(CUPS, POT)
    service.ship(CUP, {"pot": 1})
    service.ship({"cup": 2})
    assert (kept_money(shop), len(service.requests), shop.items()) == (TOTAL, 1, [])


def test_an_invoice_is_open_only_for_the_box_after_the_rest_is_cancelled(shop, service):
    shop.order(CUPS, POT, payment=None, settled=[{"by": "Invoice", "amount": TOTAL, "paid_later": True}])
    service.ship(CUP)
    assert shipping_emails(shop)[0].details.still_to_pay.amount == TOTAL
    shop.do(c.CancelOrder("o1"))
    assert (customer_page(shop).still_to_pay, shop.amounts("captures")) == (333 + SHIPPING, [])


def order_with_cash(shop, gift_card=0):
    settled = [{"by": "Cash on delivery", "amount": TOTAL - gift_card}]
    settled += [{"by": "Gift card", "amount": gift_card}] if gift_card else []
    shop.order(CUPS, POT, payment=None, settled=settled, cash_on_delivery=TOTAL - gift_card)


@pytest.mark.parametrize("gift_card", [0, 900, 3500])
def test_the_cash_of_the_boxes_adds_up_and_does_not_change_with_later_boxes(shop, service, gift_card):
    order_with_cash(shop, gift_card)
    cash = {}
    for number, box in [(2, CUP), (3, {"pot": 1}), (4, CUP), (1, CUP)]:
        service.ship(box)
        cash[number] = shares(shop.view("o1"))[number]
        shop.do(c.RecordDelivery("o1", parcel=number, outcome="delivered"))
    assert (sum(cash.values()), shares(shop.view("o1"))) == (TOTAL - gift_card, cash | {0: 0})
    money = balance(shop.view("o1"))
    assert (money.paid, money.owed, shop.items()) == (TOTAL, 0, [])


def test_the_first_box_keeps_its_cash_if_the_rest_is_cancelled(shop, service):
    order_with_cash(shop)
    service.ship(CUP)
    cash = shares(shop.view("o1"))[2]
    shop.do(c.CancelOrder("o1"))
    assert cash == shares(shop.view("o1"))[2] == 333 + SHIPPING


def test_nobody_is_told_an_amount_of_cash_for_a_parcel_that_the_service_has_divided(shop, service):
    order_with_cash(shop)
    service.ship(CUP)
    assert payment_on_delivery(shop.view("o1"), 1).kind == "check"
    service.ship({"cup": 2, "pot": 1})
    assert [email.details.pay_on_delivery for email in shipping_emails(shop)] == [None, None]


def test_the_email_about_a_single_box_states_its_cash(shop, service):
    order_with_cash(shop)
    service.ship({"cup": 3, "pot": 1})
    assert shipping_emails(shop)[0].details.pay_on_delivery.amount == TOTAL


def test_a_refused_box_of_a_cash_order_is_not_repaid(shop, service):
    order_with_cash(shop)
    service.ship(CUP)
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="returned"))
    shop.do(c.ResolveParcel("o1", resolution="refund", restock=True))
    service.ship({"cup": 2, "pot": 1})
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    money = balance(shop.view("o1"))
    assert (money.paid, money.owed, shop.items()) == (3667, 0, [])
