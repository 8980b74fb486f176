"""What `orderwright recover` and the hold after a restore tell staff, in a shop with Stripe and a manual warehouse."""

from datetime import timedelta

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.domain.process.attention.hold_descriptions import hold_advice, hold_cause
from tests.kit.orders import POT
from tests.kit.shop.restorable import STRIPE

MANUAL = structs.replace(STRIPE, sender="person")


def advice(shop):
    return hold_advice(shop.view("o1"), "RECOVERY")[0]


def has_in_order(text, *phrases):
    assert all(phrase in text for phrase in phrases), text
    positions = [text.index(phrase) for phrase in phrases]
    return positions == sorted(positions)


def test_an_order_without_a_parcel_asks_for_the_release_before_the_report(open_shop):
    shop = open_shop(MANUAL, pots=0, drop_offs=True)
    backup, token = shop.back_up(), shop.token("prepaid", 3499)
    shop.receive("pot", 1)
    shop.place_lines("o1", POT, payment_token=token)
    shop.work()
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.clock.advance(timedelta(days=1))
    shop.work()  # the carrier scans the parcel
    shop.restore(backup)
    shop.recover()
    shop.place_lines("o1", POT, payment_token=token)
    shop.work()
    assert shop.view("o1").fulfillments == {}
    assert has_in_order(advice(shop), "stock delivery", "release the order", "held again", "report")

    shop.receive("pot", 1)
    shop.release()
    assert shop.holds() == ["RECOVERY"]
    assert has_in_order(advice(shop), "report each shipment", "release the order")

    shop.do(c.ShipParcel("o1", parcel=1, tracking=shop.ledger("labels")[0]["tracking"]))
    shop.release()
    assert (shop.holds(), shop.view("o1").has_unshipped_goods(), shop.stock("pot").on_hand) == ([], False, 0)
    assert (shop.at_stripe(), len(shop.ledger("labels"))) == (([3499], []), 1)


@pytest.fixture
def lose_cancellation(open_shop):
    def lose_cancellation(kind):
        shop = open_shop(MANUAL)
        shop.submit(payment_token=shop.token(kind))
        backup = shop.back_up()
        shop.do(c.CancelOrder("o1"))
        shop.restore(backup)
        return shop

    return lose_cancellation


def test_a_lost_cancellation_shows_the_released_authorization(lose_cancellation):
    shop = lose_cancellation("checkout")
    released = "authorization of EUR 44.99 released at the provider"
    result, detail = shop.recover()["o1"]
    assert (result, detail.count(released)) == ("review", 1)
    assert released in hold_cause(shop.view("o1"), "RECOVERY")

    shop.do(c.CancelOrder("o1"))
    assert (shop.view("o1").order.closed, shop.at_stripe()) == ("cancelled", ([0], []))


@pytest.mark.parametrize(("kind", "is_authorized_again"), [("checkout", False), ("saved card", True)])
def test_the_advice_after_a_lost_cancellation_promises_no_shipment(lose_cancellation, kind, is_authorized_again):
    shop = lose_cancellation(kind)
    shop.recover()
    assert "the goods ship only if you release all holds and a new authorization of EUR 44.99 succeeds" in advice(shop)

    shop.do(c.ReleaseOrder("o1", reason="RECOVERY"))
    assert shop.holds() == ["AWAITING_PAYMENT"]

    shop.release()
    if is_authorized_again:
        shop.do(c.ShipParcel("o1", parcel=1))
        assert shop.at_stripe() == ([0, 4499], [])
    else:
        assert (shop.holds(), shop.at_stripe()) == (["AWAITING_PAYMENT"], ([0], []))


def test_the_advice_says_that_another_hold_also_stops_the_shipment(open_shop):
    shop = open_shop(MANUAL)
    shop.submit(payment_token=shop.token("prepaid"))
    shop.do(c.HoldOrder("o1"))
    shop.restore(shop.back_up())
    shop.recover()
    assert "Releasing all its holds ships" in advice(shop)


@pytest.mark.parametrize("kind", ["checkout", "saved card", "prepaid"])
def test_a_lost_order_shows_the_money_that_stripe_has_moved(open_shop, kind):
    shop = open_shop(STRIPE)
    backup = shop.back_up()
    shop.submit(payment_token=shop.token(kind))
    shop.do(c.RefundOrder("o1", amount=500))
    shop.restore(backup)
    [charge], [refund] = shop.stripe.all("charge"), shop.stripe.all("refund")
    payment = charge["payment_intent"]
    detail = f"authorize EUR 44.99 ({payment}), capture EUR 44.99 ({payment}), refund EUR 5.00 ({refund['id']})"
    assert shop.recover() == {"o1": ("lost", detail)}

    shop.stripe.set_status(refund["id"], "failed")
    assert shop.recover() == {"o1": ("lost", detail.replace("refund EUR 5.00", "refund"))}


def test_a_lost_order_shows_no_money_that_stripe_has_not_moved(open_shop):
    shop = open_shop(MANUAL)
    backup = shop.back_up()
    shop.submit(payment_token=shop.token("checkout"))
    customer = shop.stripe.customer()
    card = shop.stripe.post("payment_methods/pm_card_chargeCustomerFail/attach", {"customer": customer})["id"]
    shop.submit("declined", payment_token=f"{customer}/{card}")
    shop.restore(backup)
    authorized, declined = (charge["payment_intent"] for charge in shop.stripe.all("charge"))
    outcomes = shop.recover()
    assert outcomes["o1"] == ("lost", f"authorize EUR 44.99 ({authorized})")
    assert outcomes["declined"] == ("lost", f"authorize ({declined})")
