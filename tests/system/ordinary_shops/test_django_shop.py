"""A week in a Django shop with five orders a day.

Stripe charges at the checkout, EasyPost has several carriers, and the warehouse has no scanner. Each provider is down
once for an hour. An order's ID names its day, so `TUE-2` is Tuesday's second order.
"""

from collections import Counter
from contextlib import ExitStack
from datetime import timedelta

import pytest

from tests.system.ordinary_shops.final_checks import Money, check_attention, check_money, check_stock
from tests.system.ordinary_shops.tea_shop import TeaShop

BASKETS = ({"MUG": 1}, {"TEA": 2}, {"SHIRT_M": 1}, {"MUG": 2, "TEA": 1}, {"TEA": 1})
OFTEN = timedelta(minutes=5)


@pytest.fixture
def tea_shop(shop):
    with ExitStack() as stack:
        yield TeaShop(shop, stack)


def test_a_week_in_a_django_shop_ends_with_the_right_money_stock_and_decisions(shop, tea_shop):
    checkout, packer, providers = tea_shop.checkout, tea_shop.packer, tea_shop.providers
    refunds = {}

    def sell(day, baskets=BASKETS):
        for number, basket in enumerate(baskets, start=1):
            checkout.sell(f"{day}-{number}", **basket)
        shop.work()

    def pack_and_ship():
        packer.print_and_pack()
        shop.wait_until(16)
        packer.ship()

    def wait_for_recovery():
        shop.wait(minutes=15, every=OFTEN)
        assert shop.open_items() == []

    # Monday. A customer orders two teapots, and the shop has only one.
    shop.wait_until(8)
    packer.receive("opening", MUG=30, TEA=40, POT=1, SHIRT_M=10, SHIRT_L=10)
    sell("MON", [*BASKETS[:4], {"POT": 2, "TEA": 1}])
    pack_and_ship()
    assert packer.shipped[-1].units == {"POT": 1, "TEA": 1}

    # Tuesday. The boxes are packed when three customers call: one has moved, one cancels, and one needs another size.
    shop.wait_until(9)
    sell("TUE")
    packer.print_and_pack()
    shop.wait_until(11)
    tea_shop.support("TUE-1", "address", street="5 Ocean Ave")
    tea_shop.support("TUE-2", "cancel", reason="customer")
    refunds["TUE-2"] = 2 * 1320 + 695
    tea_shop.support("TUE-3", "edit", line_1_sku="SHIRT_L")
    packer.pull()
    pack_and_ship()
    assert "Redondo Beach CA 90277" in tea_shop.order_page("TUE-1")
    [moved] = [box for box in packer.shipped if box.order_id == "TUE-1"]
    assert providers.label(moved.tracking)["to_address"]["street1"] == "5 Ocean Ave"

    # Wednesday. Stripe fails just after the day's last customer has paid. Staff ship and promise a refund meanwhile.
    shop.wait_until(9)
    tea_shop.deliver(lost="MON-2")
    packer.receive("PO-2", POT=6)
    sell("WED", BASKETS[:4])
    checkout.charge("WED-5", TEA=1)
    with providers.stripe_outage():
        checkout.submit("WED-5")
        packer.print_and_pack()
        packer.ship()
        tea_shop.support("MON-5", "refund", scope="amount", amount_major="5", reason="goodwill")
        refunds["MON-5"] = 500
        shop.wait(hours=1, every=OFTEN)
        assert "the customer may already have paid" in tea_shop.order_page("WED-5")
    wait_for_recovery()
    pack_and_ship()

    # Thursday. EasyPost is down when the orders arrive. The owner refunds a chipped mug in Stripe's own dashboard.
    shop.wait_until(9)
    tea_shop.deliver()
    with providers.easypost_outage():
        sell("THU")
        shop.wait(hours=1, every=OFTEN)
    wait_for_recovery()
    providers.stripe.post("refunds", {"payment_intent": checkout.orders["MON-4"]["payment"]["token"], "amount": 1980})
    refunds["MON-4"] = 1980
    pack_and_ship()
    [question] = shop.open_items()
    assert question.action.startswith("If your staff meant to make this refund, dismiss this item.")
    tea_shop.support("MON-4", "dismiss", note="The owner refunded a chipped mug.")
    assert providers.emails("MON-4") == ["Your parcel is on its way: order MON-4"]

    # Friday. A customer asks to return a shirt. The mail server is down when the parcels leave.
    shop.wait_until(9)
    tea_shop.deliver()
    assert "Redondo Beach CA 90277" in tea_shop.customer_page("MON-3").post("return", line_1="1", reason="unwanted")
    sell("FRI")
    with providers.mail_outage():
        packer.print_and_pack()
        packer.ship()
        shop.wait(hours=1, every=OFTEN)
        assert providers.emails("FRI-1") == []
    wait_for_recovery()

    # Saturday. One of Monday's parcels has not arrived, so support sends the goods again.
    shop.wait_until(9)
    tea_shop.deliver()
    tea_shop.support("MON-2", "resolve-parcel/1", problem="lost", resolution="replace")
    sell("SAT")
    pack_and_ship()

    # Sunday. The shirt comes back. The packer restocks it, and support decides on the refund.
    shop.wait_until(9)
    tea_shop.deliver()
    packer.submit("/returns", "/receive-return/1/MON-3")
    packer.shelf["SHIRT_M"] += 1
    tea_shop.support("MON-3", "settle-return/1", resolution="refund")
    refunds["MON-3"] = 2750
    sell("SUN")
    pack_and_ship()

    # The next morning, the last parcels arrive. Each customer has the right goods and one email for each parcel.
    shop.wait_until(9)
    tea_shop.deliver()
    shop.wait(hours=2)
    wanted = {
        order_id: {line["sku"]: line["quantity"] for line in order["lines"]}
        for order_id, order in checkout.orders.items()
        if order_id != "TUE-2"
    }
    assert tea_shop.delivered == wanted | {"TUE-3": {"SHIRT_L": 1}}
    shipping_emails = [email["Subject"] for email in providers.mail.messages if "on its way" in email["Subject"]]
    assert Counter(subject.split()[-1] for subject in shipping_emails) == Counter(b.order_id for b in packer.shipped)
    paid_labels = [label for label in providers.easypost.bought() if not label["refund_status"]]
    assert (len(checkout.orders), len(packer.shipped), len(paid_labels)) == (35, 36, 37)  # with one return label
    shop.run("reconcile")

    check_money(shop, Money(checkout.revenue(), sum(refunds.values())), ledger=providers.ledger())
    check_stock(shop, packer.shelf)
    check_attention(
        shop,
        [
            ("TUE-2", "parcel_check"),  # take the cancelled box out of the outgoing parcels
            ("TUE-3", "parcel_check"),  # and the one with the wrong size
            ("payment", "breaker"),  # each outage is shown while it lasts, and ends by itself
            ("carrier", "breaker"),
            ("MON-4", "shortfall"),  # confirm that the refund in Stripe's dashboard was intended
            ("mail", "breaker"),
            ("MON-3", "return"),  # refund, exchange or refuse the returned shirt
        ],
    )
