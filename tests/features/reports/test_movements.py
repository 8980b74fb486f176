"""Test which means of payment the movements report names. The account model checks its amounts."""

from contextlib import closing
from datetime import date

import pytest

from orderwright import commands as c
from orderwright.domain.process import Policy
from tests.kit.payments.accounts import run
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
