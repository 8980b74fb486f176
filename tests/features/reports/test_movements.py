"""Test which means of payment the movements report names. The account model checks its amounts."""

from contextlib import closing
from datetime import date

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.order_views import view_of
from orderwright.domain.process import Policy
from orderwright.domain.process.accounts.balance import balance
from tests.kit.payments import scenario
from tests.kit.payments.accounts import run
from tests.kit.payments.histories import generate
from tests.kit.plugins.seeds import run_seed
from tests.kit.reports import movements
from tests.kit.shop.shop import Shop


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ("paypal: ship; goodwill", [("PayPal", 130)]),
        ("paypal: ship; goodwill store_credit", [("unspecified", 130)]),
        ("prepaid: ship; goodwill store_credit", [("unspecified", 130)]),
        ("paypal gift_card: ship; goodwill", [("unspecified", 130)]),
        ("paypal gift_card: cancel", [("Gift card", 1200), ("PayPal", 3799)]),
        ("invoice gift_card: cancel", [("Gift card", 1200)]),
        ("cash: ship; refuse; reship; ship; deliver; take_back ignore", [("Cash on delivery", 3000)]),
    ],
)
def test_a_repayment_names_its_means_unless_that_is_in_doubt(history, expected):
    rows = movements(run(history).shop.store, "type payment_method returned")
    assert [(means, amount) for kind, means, amount in rows if kind == "repayment"] == expected


def test_the_payment_for_goods_that_shipped_unpaid_has_its_bank_date():
    with closing(Shop(Policy(sender="person"))) as shop:
        shop.fill(cup=1)
        shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
        shop.do(c.CancelOrder("o1"))
        shop.do(c.ShipParcel("o1", parcel=1, tracking="1Z999"))
        shop.do(c.CollectPayment("o1", how="elsewhere", bank_date=date(2021, 1, 29), confirm=True))
        assert movements(shop.store, "type payment_method bank_date") == [("receipt", "unspecified", "2021-01-29")]


def assert_total_is_balance(store, view):
    """The balance of an order includes the cash of its replacements."""
    money = balance(view)
    rows = [row for row in movements(store, "currency received returned") if row[0] == view.placed.total.currency]
    assert sum(received - returned for _, received, returned in rows) == money.net_paid


@pytest.mark.parametrize("edit", [{"swap": [c.Swap(line=2, sku="lid")]}, {"remove": {2: 1}}], ids=["swap", "remove"])
@pytest.mark.parametrize("outcomes", ["delivered", "lost delivered", "returned"])
def test_reshipped_cash_whose_amount_was_in_doubt_is_booked_when_the_balance_counts_it(edit, outcomes):
    lines = [{"sku": "cup", "quantity": 3, "amount": 3000}, {"sku": "pot", "quantity": 2, "amount": 5000}]
    settled = [{"by": "Gift card", "amount": 3000}, {"by": "Cash on delivery", "amount": 5000}]
    terms = {"shipping": 0, "total": 8000, "payment": None, "settled": settled, "cash_on_delivery": 5000}
    with closing(Shop()) as shop:
        shop.fill(cup=3)
        shop.order(*lines, shipping_policy="ship-partial", **terms)
        shop.ship()
        shop.fill(pot=9, lid=9)
        shop.do(c.EditOrder("o1", **edit))
        shop.ship(outcome="lost")
        order_id = "o1"
        for outcome in outcomes.split():
            [number] = [n for n, parcel in shop.view(order_id).fulfillments.items() if parcel.undelivered]
            order_id = shop.do(c.ResolveParcel(order_id, parcel=number, resolution="replace")).effect.replacement_id
            assert movements(shop.store, "payment_method net") == [("Gift card", 3000)]
            shop.ship(order_id, outcome)
            assert_total_is_balance(shop.store, shop.view("o1"))
        cash = [("Cash on delivery", 5000 if "swap" in edit else 2500)] if outcome == "delivered" else []
        assert movements(shop.store, "payment_method net")[1:] == cash


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in range(1, 10))])
def test_the_total_of_an_order_is_its_balance_in_random_histories(batch):
    first = run_seed() * 1000 + batch * 15
    for seed in range(first, first + 15):
        shop = scenario.run(generate(seed, edits=seed % 3 == 0, clerk=seed % 2 == 0))
        assert_total_is_balance(shop.store, view_of("o1", shop.store.read_orders(["o1"])))
