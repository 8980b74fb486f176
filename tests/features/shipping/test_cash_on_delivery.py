"""Test what each parcel of a cash on delivery order collects."""

import json
from contextlib import closing, suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.application.back_office.shipping.packer_question import question_for_packer
from orderwright.application.back_office.shipping.packing import ShipCheckedParcel
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.application.pipeline.queries.point_in_time import order_events
from orderwright.application.pipeline.submission import parse_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.process.returns.eligibility import claimable_units
from orderwright.domain.process.returns.found_parcels import is_refunded
from tests.kit.checker.payment_status import payment_columns
from tests.kit.checker.reference_model import fold
from tests.kit.orders import order_document
from tests.kit.parameters import slow_after
from tests.kit.reports import ALL_DAYS, movements
from tests.kit.shop.bundles import SHIPPING
from tests.kit.shop.shop import Shop

CUPS = {"sku": "cup", "quantity": 3, "amount": 1000}
POT = {"sku": "pot", "quantity": 1, "amount": 3000}
GUIDE = {"sku": "guide", "quantity": 1, "amount": 500, "digital": True}
TOTAL = 4000 + SHIPPING


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        yield shop


def order(shop, *lines, gift_card=0):
    """Submit cups and a pot, and return the amount that is due on delivery."""
    lines = (CUPS, POT, *lines)
    due = sum(line["amount"] for line in lines) + SHIPPING - gift_card
    settled = [{"by": "Gift card", "amount": gift_card}, {"by": "Cash on delivery", "amount": due}]
    shop.order(*lines, payment=None, settled=settled, cash_on_delivery=due)
    return due


def split_order(shop, **options):
    shop.fill("north", cup=3)
    shop.fill("south", pot=1)
    order(shop, **options)


def to_collect(shop, order_id="o1"):
    """Return the amount, or else the kind, for each parcel that waits in the warehouse."""
    view = shop.view(order_id)
    payments = {n: payment_on_delivery(view, n) for n, parcel in view.fulfillments.items() if parcel.picking}
    return {n: (p.amount.amount if p.amount else p.kind) if p else 0 for n, p in payments.items()}


def paid_and_owed(shop):
    """Return both amounts of the balance, once the order summary, the checker and the listed items agree with it."""
    view = shop.view("o1")
    money = balance(view)
    summary = fold_order(sorted(order_events(shop.store, "o1"), key=lambda recorded: recorded.position))
    assert (summary.paid, summary.returned) == (money.paid, money.returned)
    events = [event for event in shop.evidence().events if event.order_id == "o1" and event.category != "stock"]
    expected = payment_columns(fold("o1", events), events)
    assert expected == {"paid": summary.paid, "returned": summary.returned, "payment": summary.payment}
    assert sum(item.amount.amount for item in order_items(view) if item.kind == "money_owed") == money.owed
    return money.paid, money.owed


def test_the_amount_includes_shipping_and_downloads_but_no_gift_card(shop):
    shop.fill(cup=3, pot=1)
    order(shop, GUIDE, gift_card=700)
    assert list(to_collect(shop).values()) == [TOTAL + 500 - 700]


def test_a_paid_order_collects_nothing(shop):
    shop.fill(cup=3, pot=1)
    shop.order(CUPS, POT)
    assert to_collect(shop) == {1: 0}


def test_the_amount_must_be_among_the_settled_parts():
    with pytest.raises(CommandRefused, match="cash_on_delivery"):
        parse_order(json.dumps(order_document(cash_on_delivery=1)).encode())


@pytest.mark.parametrize(("first", "rest"), [(1, {2: 3000}), (2, {1: 1000 + SHIPPING})])
def test_a_parcel_keeps_its_amount_when_the_other_one_ships(shop, first, rest):
    split_order(shop)
    assert to_collect(shop) == {1: 1000 + SHIPPING, 2: 3000}
    shop.do(c.ShipParcel("o1", parcel=first))
    assert to_collect(shop) == rest


def test_the_shipping_fee_moves_to_the_parcel_that_replaces_the_first_one(shop):
    split_order(shop)
    shop.do(c.ShipParcel("o1", parcel=2))
    shop.do(c.ReportShortPick("o1", parcel=1, lines={1: 3}))
    shop.fill("south", cup=3)
    assert to_collect(shop) == {3: 1000 + SHIPPING}


def test_cancelled_units_are_not_collected_and_staff_are_not_told_to_repay_them(shop):
    split_order(shop)
    shop.do(c.CancelOrder("o1", lines={1: 3}))
    assert to_collect(shop) == {2: 3000 + SHIPPING}
    assert (awaited(shop), paid_and_owed(shop)) == (3000 + SHIPPING, (0, 0))


@pytest.mark.parametrize("gift_card", [0, 700, TOTAL // 2, 3700])
def test_a_cancelled_order_owes_only_its_gift_card(shop, gift_card):
    split_order(shop, gift_card=gift_card)
    owed = shop.do(c.CancelOrder("o1")).effect.owed
    assert (owed.amount if owed else 0) == gift_card
    assert paid_and_owed(shop) == (gift_card, gift_card)
    for item in money_owed(shop.view("o1")):
        assert "(paid by Gift card)" in item.problem
        shop.do(c.SettleMoneyOwed("o1", item=item.key, note="credited"))
    assert paid_and_owed(shop) == (gift_card, 0)
    assert sum(row.total for row in sales_rows(shop.store, ALL_DAYS)) == 0


@pytest.mark.parametrize("reduce", [c.CancelOrder("o1", lines={2: 1}), c.EditOrder("o1", remove={2: 1})])
def test_a_reduced_order_has_paid_what_its_parcel_collected(shop, reduce):
    split_order(shop, gift_card=700)
    assert shop.do(reduce).effect.owed is None
    shop.ship()
    assert paid_and_owed(shop) == (1000 + SHIPPING, 0)
    assert sum(row.paid_elsewhere for row in sales_rows(shop.store, ALL_DAYS)) * 100 == 1000 + SHIPPING


@pytest.mark.parametrize("is_flagged_first", [True, False])
@pytest.mark.parametrize(("change", "owed"), [("cancelled", 0), ("edited", TOTAL), ("refunded", TOTAL)])
def test_a_cancelled_order_is_owed_if_the_customer_may_have_paid_in_the_shop(shop, change, owed, is_flagged_first):
    split_order(shop)
    commands = [FlagShopChange("o1", change=change), c.CancelOrder("o1")]
    for command in commands if is_flagged_first else reversed(commands):
        shop.do(command)
    assert paid_and_owed(shop) == (owed, owed)


def cash_questions(shop):
    return [item.amount.amount for item in order_items(shop.view("o1")) if item.key.startswith("cash-")]


@pytest.mark.parametrize(("outcome", "cash"), [("delivered", TOTAL), ("returned", 0), ("lost", 0)])
def test_a_cancelled_parcel_that_shipped_anyway_collects_its_cash_only_on_delivery(shop, outcome, cash):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert (paid_and_owed(shop), cash_questions(shop), movements(shop.store, "net")) == ((0, 0), [TOTAL], [])
    shop.do(c.RecordDelivery("o1", parcel=1, outcome=outcome))
    assert (paid_and_owed(shop), cash_questions(shop)) == ((cash, cash), [])
    assert movements(shop.store, "payment_method net") == ([("Cash on delivery", cash)] if cash else [])
    assert sum(row.total for row in sales_rows(shop.store, ALL_DAYS)) == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "afterward", "is_discarded", "surplus"),
    [
        ([], [], False, 3000),
        (["address"], [], False, 3000),
        (["address"], ["slip"], False, 3000),
        (["address"], ["address"], False, 3000),
        (["address"], ["address"], True, 0),
        (["slip"], ["slip"], True, 0),
        (["slip"], ["address"], False, 0),
        ([], ["address"], False, 0),
    ],
)
def test_a_corrected_label_collects_nothing_for_cancelled_goods(shop, before, afterward, is_discarded, surplus):
    def download(documents):
        for document in documents:
            record_printed(shop.store, document, [(shop.view("o1"), 1)], actor="packer")

    shop.fill(cup=3, pot=1)
    order(shop)
    download(before)
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    download(afterward)
    if is_discarded:
        shop.do(ShipCheckedParcel("o1", parcel=1, answered=question_for_packer(shop.view("o1"), 1).revision))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    assert cash_questions(shop) == ([surplus] if surplus else [])
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert paid_and_owed(shop) == (1000 + SHIPPING + surplus, surplus)
    assert movements(shop.store, "net") == [(1000 + SHIPPING + surplus,)]
    shop.do(c.CollectPayment("o1", how="elsewhere"))
    assert paid_and_owed(shop) == (TOTAL, 0)


def test_a_parcel_that_shipped_anyway_collects_nothing_for_another_cancelled_parcel(shop):
    split_order(shop, gift_card=300)
    cash = to_collect(shop)[1]
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert (paid_and_owed(shop), cash_questions(shop)) == ((300, 300), [cash])
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert paid_and_owed(shop) == (300 + cash, 300 + cash)


@pytest.mark.parametrize("step", [1, -1])
def test_nothing_is_owed_if_the_customer_pays_and_keeps_a_parcel_that_shipped_anyway(shop, step):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    for command in [c.RecordDelivery("o1", parcel=1, outcome="delivered"), c.CollectPayment("o1", how="elsewhere")][
        ::step
    ]:
        shop.do(command)
    assert (paid_and_owed(shop), cash_questions(shop), movements(shop.store, "net")) == ((TOTAL, 0), [], [(TOTAL,)])


def test_a_transfer_after_the_first_parcel_is_owed_if_the_rest_is_cancelled(shop):
    split_order(shop)
    shop.fill("south", cup=1)
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)], paid_by="Bank transfer"))
    shop.do(c.CancelOrder("o1"))
    assert (awaited(shop), paid_and_owed(shop)) == (1000 + SHIPPING, (400, 400))


@pytest.mark.parametrize("payment", [{"paid_by": "Bank transfer"}, {"payment": "tok_ok"}])
def test_goods_that_an_edit_added_and_paid_for_are_not_collected(shop, payment):
    shop.fill(cup=9, pot=1)
    order(shop)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)], **payment))
    assert shop.view("o1").placed.total.amount == TOTAL + 400
    assert sum(to_collect(shop).values()) == TOTAL
    shop.do(c.EditOrder("o1", remove={2: 1}))
    assert sum(to_collect(shop).values()) == TOTAL - 3000 + (400 if "payment" in payment else 0)  # which is refunded


def test_a_paid_edit_after_the_first_shipment_leaves_the_amount_to_a_person(shop):
    split_order(shop)
    shop.fill("north", cup=1)
    shop.do(c.ShipParcel("o1", parcel=2))
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)], paid_by="Bank transfer"))
    assert set(to_collect(shop).values()) == {"check"}


def test_a_change_in_the_shop_leaves_the_amount_to_a_person(shop):
    split_order(shop)
    shop.do(FlagShopChange("o1", change="edited", revision="paid"))
    shop.release()
    assert to_collect(shop) == {1: "check", 2: "check"}


@pytest.mark.parametrize(("problem", "expected"), [("damaged", 0), ("lost", TOTAL), ("returned", TOTAL)])
def test_a_replacement_is_free_only_if_the_first_parcel_was_delivered(shop, problem, expected):
    shop.fill(cup=6, pot=2)
    order(shop)
    shop.ship(outcome="delivered" if problem == "damaged" else problem)
    shop.do(c.ResolveParcel("o1", problem=problem, resolution="replace", replacement_id="again"))
    assert to_collect(shop, "again") == {1: expected}


def sales(shop):
    """Return the sums of the sales report in cents: the total, the goods, the shipping and the payment elsewhere."""
    rows = list(sales_rows(shop.store, ALL_DAYS))
    return [sum(getattr(row, name) for row in rows) * 100 for name in ("total", "goods", "shipping", "paid_elsewhere")]


@pytest.mark.parametrize("outcome", ["lost", "returned"])
@pytest.mark.parametrize("gift_card", [0, 700])
def test_the_refund_of_an_undelivered_parcel_owes_only_the_gift_card(shop, outcome, gift_card):
    shop.fill(cup=3, pot=1)
    order(shop, gift_card=gift_card)
    shop.ship(outcome=outcome)
    assert sales(shop)[0] == gift_card
    assert paid_and_owed(shop) == (gift_card, 0)
    assert fold_order(order_events(shop.store, "o1")).payment == ("partially_paid" if gift_card else "voided")
    [item] = order_items(shop.view("o1"))
    assert "a refund returns only what was paid in advance" in item.action
    shop.do(c.ResolveParcel("o1", resolution="refund", lines={2: 1}))
    shop.do(c.ResolveParcel("o1", resolution="refund", shipping=True))
    assert paid_and_owed(shop)[1] == gift_card
    repay(shop)
    assert (sales(shop), order_items(shop.view("o1"))) == ([0, 0, 0, gift_card], [])


def test_a_refused_parcel_leaves_the_sale_and_the_refunds_of_a_delivered_one(shop):
    split_order(shop)
    for number, outcome in ((1, "delivered"), (2, "returned")):
        shop.do(c.ShipParcel("o1", parcel=number))
        shop.do(c.RecordDelivery("o1", parcel=number, outcome=outcome))
    shop.do(c.ResolveParcel("o1", parcel=2, resolution="refund"))
    assert sales(shop) == [1000 + SHIPPING, 1000, SHIPPING, 1000 + SHIPPING]
    shop.do(c.ResolveParcel("o1", parcel=1, problem="damaged", resolution="refund"))
    assert paid_and_owed(shop)[1] == 1000


@pytest.mark.parametrize("scope", slow_after(1, [{}, {"lines": {1: 1}}, {"shipping": True}, {"lines": {1: 1, 2: 1}}]))
@pytest.mark.parametrize("outcome", ["lost", "returned"])
def test_a_refund_without_a_claim_cannot_include_uncollected_cash(shop, outcome, scope):
    split_order(shop)
    for number, status in ((1, outcome), (2, "delivered")):
        shop.do(c.ShipParcel("o1", parcel=number))
        shop.do(c.RecordDelivery("o1", parcel=number, outcome=status))
    with pytest.raises(CommandRefused, match="parcel 1 collected no cash on delivery"):
        shop.do(c.RefundOrder("o1", **scope))
    shop.do(c.RefundOrder("o1", lines={2: 1}))
    shop.do(c.ResolveParcel("o1", parcel=1, resolution="refund", shipping=True))
    assert paid_and_owed(shop)[1] == 3000


def take_back(shop, lines, **terms):
    shop.do(c.CreateReturn("o1", lines=lines))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund", **terms))


EARLY_REFUNDS = {
    "everything": lambda shop: shop.do(c.RefundOrder("o1")),
    "lines": lambda shop: shop.do(c.RefundOrder("o1", lines={1: 3}, shipping=True)),
    "one unit": lambda shop: shop.do(c.RefundOrder("o1", lines={1: 1})),
    "return": lambda shop: take_back(shop, {1: 3}, shipping=True),
    "damaged": lambda shop: shop.do(
        c.ResolveParcel("o1", parcel=1, problem="damaged", resolution="refund", shipping=True)
    ),
}


def repay(shop):
    for item in money_owed(shop.view("o1")):
        shop.do(c.SettleMoneyOwed("o1", item=item.key, note="credited"))


@pytest.mark.slow
@pytest.mark.parametrize("gift_card", [0, 700])
@pytest.mark.parametrize("refund", EARLY_REFUNDS)
@pytest.mark.parametrize("is_split", [False, True])
def test_a_refund_before_staff_record_the_refusal_ends_up_owing_only_what_was_paid(shop, is_split, refund, gift_card):
    if is_split:
        split_order(shop, gift_card=gift_card)
        shop.do(c.ShipParcel("o1", parcel=2))
    else:
        shop.fill(cup=3, pot=1)
        order(shop, gift_card=gift_card)
    shop.do(c.ShipParcel("o1", parcel=1))
    EARLY_REFUNDS[refund](shop)
    if refund not in {"return", "damaged"}:  # these show that the parcel has arrived
        assert paid_and_owed(shop)[1] <= gift_card
        assert all("delivery status" in item.action for item in order_items(shop.view("o1")))

    shop.do(c.RecordDelivery("o1", parcel=1, outcome="returned"))
    if is_split:
        shop.do(c.RecordDelivery("o1", parcel=2, outcome="delivered"))
    other_parcel = 3000 if is_split else 0
    due = gift_card + (other_parcel if refund == "everything" else 0)
    paid, owed = paid_and_owed(shop)
    assert paid == gift_card + other_parcel
    assert owed <= due
    if claimable_units(shop.view("o1"), 1):
        shipping = refund == "one unit"
        shop.do(c.ResolveParcel("o1", parcel=1, resolution="refund", shipping=shipping, earlier_refunds="deduct"))
    assert paid_and_owed(shop)[1] == due
    repay(shop)
    rows = list(sales_rows(shop.store, ALL_DAYS))
    assert (sales(shop)[0], sum(row.repaid for row in rows) * 100) == (paid - due, due)


@pytest.mark.parametrize("scope", [{}, {"lines": {1: 3, 2: 1}, "shipping": True}])
def test_closing_a_refused_parcel_that_was_already_refunded_restocks_it_and_owes_nothing(shop, scope):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.do(c.ShipParcel("o1"))
    shop.do(c.RefundOrder("o1", **scope))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="returned"))
    assert [shop.stock(sku).available() for sku in ("cup", "pot")] == [0, 0]
    shop.do(c.ResolveParcel("o1", resolution="none", restock=True))
    assert [shop.stock(sku).available() for sku in ("cup", "pot")] == [3, 1]
    assert (paid_and_owed(shop), sales(shop), order_items(shop.view("o1"))) == ((0, 0), [0, 0, 0, 0], [])


def test_the_refund_of_a_delivered_parcel_stays_owed_when_another_one_is_refused(shop):
    split_order(shop)
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.ShipParcel("o1", parcel=2))
    shop.do(c.RefundOrder("o1", lines={2: 1}))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="returned"))
    assert (awaited(shop), paid_and_owed(shop)) == (3000, (0, 0))
    assert "cash-2" in [item.key for item in order_items(shop.view("o1"))]
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="delivered"))
    assert paid_and_owed(shop) == (3000, 3000)


def test_a_refund_is_owed_again_if_the_parcel_was_delivered_after_all(shop):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.do(c.ShipParcel("o1"))
    shop.do(c.RefundOrder("o1", lines={2: 1}))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    assert paid_and_owed(shop) == (0, 0)
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True))
    assert paid_and_owed(shop) == (TOTAL, 3000)


@pytest.mark.slow
@pytest.mark.parametrize("gift_card", [0, 700])
@pytest.mark.parametrize("fate", ["returned", "cancelled", "damaged"])
def test_the_refund_of_a_replacement_owes_its_cash_only_if_it_was_delivered(shop, fate, gift_card):
    shop.fill(cup=6, pot=2)
    order(shop, gift_card=gift_card)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", resolution="replace", replacement_id="again"))
    if fate == "cancelled":
        shop.do(c.CancelOrder("again"))
        shop.do(c.ResolveCancelledReplacement("again", resolution="refund", shipping=True))
    else:
        shop.do(c.ShipParcel("again"))
        shop.do(c.ResolveParcel("again", problem=fate, resolution="refund", lines={2: 1}))
        shop.do(c.ResolveParcel("again", problem=fate, resolution="refund", shipping=True))
    paid = TOTAL if fate == "damaged" else gift_card
    assert paid_and_owed(shop) == (paid, paid)
    repay(shop)
    assert sales(shop) == [0, 0, 0, paid]


def test_a_download_is_no_sale_if_the_parcel_that_was_to_collect_its_price_is_refused(shop):
    shop.fill(cup=3, pot=1)
    order(shop, GUIDE)
    shop.ship(outcome="returned")
    assert (paid_and_owed(shop), sales(shop)) == ((0, 0), [0, 0, 0, 0])


def test_shipping_that_a_gift_card_paid_is_refundable_after_the_claim(shop):
    shop.fill(cup=3, pot=1)
    order(shop, gift_card=700)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", resolution="refund"))
    with pytest.raises(CommandRefused, match="never paid"):
        shop.do(c.RefundOrder("o1"))
    shop.do(c.RefundOrder("o1", shipping=True))
    assert paid_and_owed(shop)[1] == 700


@pytest.mark.parametrize(
    "remedy",
    [
        c.ResolveParcel("o1", resolution="replace"),
        c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True),
    ],
)
def test_a_lost_parcel_is_a_sale_again_once_it_is_reshipped_or_found(shop, remedy):
    shop.fill(cup=6, pot=2)
    order(shop)
    shop.ship(outcome="lost")
    assert sales(shop) == [0, 0, 0, 0]
    shop.do(remedy)
    paid = TOTAL if isinstance(remedy, c.RecordDelivery) else 0
    assert (awaited(shop), paid_and_owed(shop)) == (TOTAL - paid, (paid, 0))
    assert sales(shop) == [TOTAL, 4000, SHIPPING, TOTAL]


def test_an_undelivered_parcel_is_refunded_if_the_customer_may_have_paid_in_the_shop(shop):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.ship(outcome="lost")
    shop.do(FlagShopChange("o1", change="edited"))
    shop.do(c.ResolveParcel("o1", resolution="refund", shipping=True))
    assert paid_and_owed(shop) == (TOTAL, TOTAL)


def awaited(shop, order_id="o1"):
    return balance(shop.view(order_id)).awaited


def test_cash_is_awaited_until_its_parcel_arrives(shop):
    split_order(shop, gift_card=700)
    shop.do(c.ShipParcel("o1", parcel=1))
    assert awaited(shop) == TOTAL - 700
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert (awaited(shop), paid_and_owed(shop)) == (3000, (TOTAL - 3000, 0))


def test_a_recorded_payment_lowers_only_the_parcels_that_have_not_arrived(shop):
    split_order(shop)
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=2000))
    assert (to_collect(shop), awaited(shop), paid_and_owed(shop)) == ({2: 1000}, 1000, (TOTAL - 1000, 0))


@pytest.mark.parametrize("paid_by", [None, "Cash on delivery"])
def test_added_goods_are_collected_with_the_rest(shop, paid_by):
    shop.fill(cup=9, pot=1)
    order(shop)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)], paid_by=paid_by))
    assert sum(to_collect(shop).values()) == awaited(shop) == TOTAL + 400
    shop.do(c.CancelOrder("o1"))
    assert (balance(shop.view("o1")).paid, money_owed(shop.view("o1"))) == (0, [])


def test_goods_that_are_added_after_the_first_shipment_are_collected_by_a_later_parcel(shop):
    split_order(shop, gift_card=700)
    shop.fill("south", cup=1)
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)]))
    assert sum(to_collect(shop).values()) == 3400


def test_an_item_that_a_delivered_parcel_lacked_is_reshipped_for_free(shop):
    shop.fill(cup=6, pot=2)
    order(shop)
    shop.ship(outcome="delivered")
    shop.do(c.ResolveParcel("o1", problem="lost", lines={2: 1}, resolution="replace", replacement_id="again"))
    assert to_collect(shop, "again") == {1: 0}


@pytest.mark.parametrize("step", [1, -1])
def test_a_partial_reshipment_collects_only_its_own_goods_and_the_shipping(shop, step):
    shop.fill(cup=6, pot=2)
    order(shop, gift_card=700)
    shop.ship(outcome="returned")
    reship = c.ResolveParcel("o1", lines={1: 3}, resolution="replace", replacement_id="again")
    for command in [reship, c.ResolveParcel("o1", lines={2: 1}, resolution="refund")][::step]:
        shop.do(command)
    assert to_collect(shop, "again") == {1: awaited(shop)} == {1: 300 + SHIPPING}
    assert (sales(shop)[:3], money_owed(shop.view("o1"))) == ([1000 + SHIPPING, 1000, SHIPPING], [])


def test_a_refunded_parcel_that_arrives_and_collects_its_cash_is_an_ordinary_sale(shop):
    shop.fill(cup=3, pot=1)
    order(shop)
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", resolution="refund", shipping=True))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True))
    assert (order_items(shop.view("o1")), awaited(shop), sales(shop)) == ([], 0, [TOTAL, 4000, SHIPPING, TOTAL])


@pytest.mark.parametrize("resolution", ["none", "refund"])
def test_a_refused_replacement_leaves_no_sale(shop, resolution):
    shop.fill(cup=9, pot=3)
    order(shop)
    shop.ship(outcome="returned")
    for refused, new in (("o1", "second"), ("second", "third")):
        shop.do(c.ResolveParcel(refused, problem="returned", resolution="replace", replacement_id=new))
        assert to_collect(shop, new) == {1: TOTAL}
        shop.do(c.ShipParcel(new))
    shop.do(c.ResolveParcel("third", problem="returned", resolution=resolution, restock=True))
    assert (sales(shop), balance(shop.view("o1")).paid, awaited(shop, "third")) == ([0, 0, 0, 0], 0, 0)


def reship_refused_parcel(shop):
    shop.fill(cup=6, pot=2)
    order(shop)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", resolution="replace", replacement_id="again"))
    shop.do(c.ShipParcel("again"))


@pytest.mark.parametrize("outcome", ["delivered", "returned"])
def test_a_refund_is_owed_only_once_the_replacement_has_collected_its_cash(shop, outcome):
    reship_refused_parcel(shop)
    shop.do(c.RefundOrder("o1", amount=130))
    assert (shop.items(), paid_and_owed(shop)) == (["reshipped-1-1"], (0, 0))
    shop.do(c.RecordDelivery("again", parcel=1, outcome=outcome))
    if outcome == "delivered":
        assert (shop.items(), paid_and_owed(shop)) == (["outside-130"], (TOTAL, 130))
    else:
        shop.do(c.ResolveParcel("again", resolution="none", restock=True))
        assert (shop.items(), paid_and_owed(shop)) == ([], (0, 0))


def paid_and_due(shop, *replacements):
    """Return both amounts of the original order, after checking that its replacements add nothing to them."""
    assert not any(money.paid or money.due for money in map(balance, map(shop.view, replacements)))
    return paid_and_owed(shop)[0], balance(shop.view("o1")).due


@pytest.mark.parametrize(
    "proof",
    [
        c.RecordDelivery("again", parcel=1, outcome="delivered"),
        c.CollectPayment("again", how="elsewhere", amount=TOTAL),
        c.ResolveParcel("again", problem="damaged", lines={2: 1}, resolution="none"),
    ],
)
def test_reshipped_cash_is_due_on_the_original_order_until_it_is_collected(shop, proof):
    reship_refused_parcel(shop)
    assert paid_and_due(shop, "again") == (0, TOTAL)
    shop.do(proof)
    assert paid_and_due(shop, "again") == (TOTAL, 0)


def test_reshipped_cash_follows_a_correction_and_a_second_reshipment(shop):
    reship_refused_parcel(shop)
    shop.do(c.RecordDelivery("again", parcel=1, outcome="delivered"))
    shop.do(c.RecordDelivery("again", parcel=1, outcome="lost", correct=True))
    assert paid_and_due(shop, "again") == (0, TOTAL)
    shop.fill(cup=3, pot=1)
    shop.do(c.ResolveParcel("again", resolution="replace", replacement_id="third"))
    assert paid_and_due(shop, "again", "third") == (0, TOTAL)
    shop.ship("third")
    assert paid_and_due(shop, "again", "third") == (TOTAL, 0)


def payment_status(shop):
    return fold_order(sorted(order_events(shop.store, "o1"), key=lambda recorded: recorded.position)).payment


@pytest.mark.parametrize("is_shipped", [False, True])
def test_a_replacement_that_is_found_has_collected_the_cash_of_its_own_replacement(shop, is_shipped):
    reship_refused_parcel(shop)
    shop.do(c.RecordDelivery("again", parcel=1, outcome="lost"))
    shop.fill(cup=3, pot=1)
    shop.do(c.ResolveParcel("again", resolution="replace", replacement_id="third"))
    if is_shipped:
        shop.do(c.ShipParcel("third"))
    shop.do(c.RecordDelivery("again", parcel=1, outcome="delivered", correct=True))
    assert paid_and_due(shop, "again", "third") == (TOTAL, 0)
    shop.do(c.RecordDelivery("third", parcel=1, outcome="returned") if is_shipped else c.CancelOrder("third"))
    shop.do(c.RefundOrder("o1", amount=130))
    assert paid_and_owed(shop) == (TOTAL, 130)


def test_staff_cannot_dismiss_a_refund_that_waits_for_the_report_of_a_replacement(shop):
    reship_refused_parcel(shop)
    shop.do(c.RefundOrder("o1", amount=130))
    with pytest.raises(CommandRefused):
        shop.do(c.DismissItem("o1", item="reshipped-1-1", note="delivered"))
    assert shop.items() == ["reshipped-1-1"]


def test_an_order_is_paid_once_its_partial_reshipment_has_collected_the_cash(shop):
    shop.fill(cup=6, pot=1)
    order(shop)
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", lines={1: 3}, resolution="replace", replacement_id="again"))
    shop.do(c.ResolveParcel("o1", lines={2: 1}, resolution="refund"))
    assert payment_status(shop) == "awaiting_payment"
    shop.ship("again")
    assert (payment_status(shop), balance(shop.view("o1")).paid) == ("paid", 1000 + SHIPPING)


@pytest.mark.parametrize("is_refused", [False, True])
def test_an_order_is_paid_if_one_parcel_is_delivered_and_the_other_is_refused_or_cancelled(shop, is_refused):
    split_order(shop)
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    if is_refused:
        shop.do(c.ShipParcel("o1", parcel=2))
        shop.do(c.RecordDelivery("o1", parcel=2, outcome="returned"))
    else:
        shop.do(c.CancelOrder("o1", lines={2: 1}))
    assert (payment_status(shop), paid_and_owed(shop)) == ("paid", (1000 + SHIPPING, 0))


@pytest.mark.parametrize("lines", [{2: 1}, {1: 1}])
@pytest.mark.parametrize("resolution", ["replace", "refund"])
def test_the_rounding_remainder_of_a_partly_cancelled_replacement_is_not_received(shop, lines, resolution):
    shop.fill(cup=9, pot=3)
    order(shop)
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", resolution="replace", replacement_id="again"))
    shop.do(c.CancelOrder("again", lines=lines))
    assert paid_and_due(shop, "again") == (0, TOTAL)
    replacement = {"replacement_id": "third"} if resolution == "replace" else {}
    shop.do(c.ResolveCancelledReplacement("again", resolution=resolution, **replacement))
    order_ids = ["again", *replacement.values()]
    cash = sum(sum(to_collect(shop, order_id).values()) for order_id in order_ids)
    assert paid_and_due(shop, *order_ids) == (0, cash)
    for order_id in order_ids:
        shop.ship(order_id)
    assert (payment_status(shop), paid_and_due(shop, *order_ids)) == ("paid", (cash, 0))


def test_the_cash_of_a_replacement_from_an_older_release_reads_as_paid_and_staff_confirm_it(shop, monkeypatch):
    monkeypatch.setattr(OrderView, "reports_cash", lambda _: False)
    reship_refused_parcel(shop)
    assert (paid_and_owed(shop), awaited(shop), awaited(shop, "again")) == ((TOTAL, 0), 0, TOTAL)
    shop.do(c.RefundOrder("o1", amount=130))
    shop.do(c.DismissItem("o1", item="reshipped-1-1", note="delivered"))
    shop.do(c.SettleMoneyOwed("o1", item="outside-130", note="bank transfer"))
    shop.do(c.RefundOrder("o1", amount=70))
    assert shop.items() == ["outside-200"]


def test_a_refunded_replacement_that_arrives_and_collects_its_cash_is_an_ordinary_sale(shop):
    reship_refused_parcel(shop)
    shop.do(c.ResolveParcel("again", problem="lost", resolution="refund", shipping=True))
    shop.do(c.RecordDelivery("again", parcel=1, outcome="delivered", correct=True))
    assert (shop.items("again"), paid_and_owed(shop)) == ([], (TOTAL, 0))
    assert sales(shop) == [TOTAL, 4000, SHIPPING, TOTAL]


@pytest.mark.parametrize("step", [1, -1])
def test_an_item_that_a_replacement_lacked_is_owed_whenever_the_delivery_is_recorded(shop, step):
    reship_refused_parcel(shop)
    claim = c.ResolveParcel("again", problem="lost", lines={2: 1}, resolution="refund")
    for command in [claim, c.RecordDelivery("again", parcel=1, outcome="delivered")][::step]:
        shop.do(command)
    assert paid_and_owed(shop) == (TOTAL, 3000)


def test_the_remittance_for_the_second_parcel_does_not_lower_the_first(shop):
    split_order(shop)
    shop.do(c.ShipParcel("o1", parcel=2))
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=3000))
    assert to_collect(shop)[1] == TOTAL - 3000


def test_an_edit_is_refused_if_no_parcel_would_collect_its_cash(shop):
    split_order(shop)
    cup = [c.NewLine(sku="cup", quantity=1, amount=400)]
    shop.do(c.EditOrder("o1", add=cup, payment="tok_visa"))
    with pytest.raises(CommandRefused, match="no parcel can collect"):
        shop.do(c.EditOrder("o1", add=cup, paid_by="Cash on delivery"))


def test_the_refund_of_a_replacement_from_an_earlier_release_has_the_same_balance(shop):
    shop.fill(cup=6, pot=2)
    order(shop, gift_card=700)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", resolution="replace", replacement_id="again"))
    shop.do(c.ShipParcel("again"))
    shop.do(c.ResolveParcel("again", problem="returned", resolution="refund", shipping=True))
    view = shop.view("o1")
    money = balance(replace(view, process=replace(view.process, unpaid_replacements={})))
    assert (money.paid, money.owed, money.awaited) == (700, 700, 0)


@pytest.mark.slow
@given(gift_card=st.integers(0, TOTAL - 1), deliveries=st.permutations(["cup", "cup", "cup", "pot"]), data=st.data())
def test_the_parcels_collect_the_amount_once_in_any_sequence(gift_card, deliveries, data):
    with closing(Shop()) as shop:
        due = order(shop, gift_card=gift_card)
        collected = []

        def ship(number):
            collected.append(to_collect(shop)[number])
            shop.do(c.ShipParcel("o1", parcel=number))

        for sku in deliveries:
            shop.fill(data.draw(st.sampled_from(["north", "south"])), **{sku: 1})
            if number := data.draw(st.sampled_from([0, *to_collect(shop)])):
                ship(number)
        for number in reversed(to_collect(shop)):
            ship(number)
        assert not shop.view("o1").has_unshipped_goods()
        assert sum(collected) == due


LINES = st.sampled_from([{1: 1}, {1: 3}, {2: 1}, {1: 2, 2: 1}])
PARCEL = st.sampled_from([1, 2])
SETTLEMENT = {"shipping": st.booleans(), "earlier_refunds": st.just("deduct")}
AFTER_SHIPPING = st.one_of(
    st.builds(c.RefundOrder, st.just("o1"), lines=st.none() | LINES, shipping=st.booleans()),
    st.builds(c.CreateReturn, st.just("o1"), lines=LINES),
    st.builds(
        c.ReceiveReturn, st.just("o1"), number=PARCEL, restock=st.just(True), resolution=st.just("refund"), **SETTLEMENT
    ),
    st.builds(
        c.ResolveParcel,
        st.just("o1"),
        parcel=PARCEL,
        problem=st.sampled_from(["damaged", "lost", "returned"]),
        resolution=st.just("refund"),
        **SETTLEMENT,
    ),
    st.builds(
        c.RecordDelivery,
        st.just("o1"),
        parcel=PARCEL,
        outcome=st.sampled_from(["delivered", "returned"]),
        correct=st.booleans(),
    ),
)


@pytest.mark.slow
@given(gift_card=st.sampled_from([0, 200, 700, 2000]), commands=st.lists(AFTER_SHIPPING, min_size=2, max_size=8))
def test_in_any_sequence_staff_repay_no_more_than_was_paid_and_the_sales_are_the_rest(gift_card, commands):
    with closing(Shop()) as shop:
        split_order(shop, gift_card=gift_card)
        due = to_collect(shop)
        for number in due:
            shop.do(c.ShipParcel("o1", parcel=number))
        for command in commands:
            with suppress(CommandRefused):
                shop.do(command)
        parcels = shop.view("o1").fulfillments
        collectable = sum(amount for number, amount in due.items() if not parcels[number].undelivered)
        paid, owed = paid_and_owed(shop)
        assert owed <= paid == gift_card + collectable - awaited(shop)
        repay(shop)
        assert sales(shop)[0] == gift_card + collectable - owed


def test_a_gift_card_is_repaid_if_the_parcel_whose_cash_a_claim_withheld_arrives(shop):
    split_order(shop, gift_card=600)
    for number in (1, 2):
        shop.do(c.ShipParcel("o1", parcel=number))
        shop.do(c.RecordDelivery("o1", parcel=number, outcome="lost"))
    shop.do(c.ResolveParcel("o1", parcel=1, resolution="refund", shipping=True))
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="delivered", correct=True))
    paid, owed = paid_and_owed(shop)
    assert (paid - owed, owed) == (POT["amount"], 600)


@pytest.mark.parametrize("step", [1, -1])
def test_the_claim_for_a_found_parcel_does_not_change_the_claim_for_another_one(shop, step):
    split_order(shop)
    for number in (1, 2):
        shop.do(c.ShipParcel("o1", parcel=number))
    shop.do(c.ResolveParcel("o1", parcel=1, problem="lost", resolution="refund", shipping=True))
    found = c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True)
    for command in [found, c.ResolveParcel("o1", parcel=2, problem="lost", resolution="refund")][::step]:
        shop.do(command)
    assert paid_and_owed(shop) == (1000 + SHIPPING, 0)


def refund_two_lost_parcels(shop, sequence):
    split_order(shop, gift_card=600)
    for number in sequence:
        shop.do(c.ShipParcel("o1", parcel=number))
        shop.do(c.RecordDelivery("o1", parcel=number, outcome="lost"))
    for number in sequence:
        shop.do(c.ResolveParcel("o1", parcel=number, resolution="refund", shipping=number == 1))


@pytest.mark.parametrize("sequence", [(1, 2), (2, 1)])
def test_two_claims_repay_a_gift_card_once(shop, sequence):
    refund_two_lost_parcels(shop, sequence)
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="delivered", correct=True))
    assert paid_and_owed(shop) == (3600, 600)


@pytest.mark.parametrize("sequence", [(1, 2), (2, 1)])
def test_a_found_parcel_counts_as_refunded_if_any_claim_repaid_its_gift_card(shop, sequence):
    refund_two_lost_parcels(shop, sequence)
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True))
    assert is_refunded(shop.view("o1"), 1)


def test_a_card_does_not_repay_the_cash_of_a_parcel_that_is_lost_after_another_was_found(shop):
    shop.fill("north", cup=3)
    shop.fill("south", pot=1)
    shop.order(CUPS, POT, settled=[{"by": "Cash on delivery", "amount": TOTAL - 700}], cash_on_delivery=TOTAL - 700)
    for number in (1, 2):
        shop.do(c.ShipParcel("o1", parcel=number))
    shop.do(c.ResolveParcel("o1", parcel=2, problem="lost", resolution="refund", fee=700))
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="delivered", correct=True))
    shop.do(c.ResolveParcel("o1", parcel=1, problem="lost", resolution="refund", shipping=True))
    money = balance(shop.view("o1"))
    assert (money.received, money.refunded, money.owed) == (700, 0, 0)
