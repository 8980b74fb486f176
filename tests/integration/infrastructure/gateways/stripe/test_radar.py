"""Test that Radar reviews and early fraud warnings stop an order's goods and captures."""

from contextlib import closing

import pytest

from orderwright.application.back_office.doctor.installation import services
from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order import HoldReason
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.infrastructure.gateways import health
from tests.kit.shop.stripe_order import AUTOMATIC, TOTAL, OneOrder, cancel, refund

REVIEWED = "pm_card_riskLevelElevated"
RESTRICTED_KEY = "rk_test_restricted"


@pytest.fixture(params=[False, True], ids=["closed reviews stay linked", "closed reviews are unlinked"])
def shop(stripe_account, request):
    stripe_account.behave(unlink_reviews=request.param, multicapture=True)
    with closing(OneOrder(stripe_account, RESTRICTED_KEY)) as shop:
        yield shop


def holds(shop):
    return list(shop.view("o1").order.holds)


def problems(shop):
    return {item.tag: item.problem for item in order_items(shop.view("o1"))}


def captured(shop):
    return sum(intent["amount_received"] for intent in shop.account.all("payment_intent"))


def approve(shop):
    shop.account.approve(shop.account.all("review")[-1]["id"])
    shop.notify()


@pytest.mark.parametrize("checkout", ["manual", "automatic", "saved card"])
def test_a_payment_in_review_ships_only_after_its_approval(shop, checkout):
    if checkout == "saved card":
        customer = shop.account.customer()
        card = shop.account.post(f"payment_methods/{REVIEWED}/attach", {"customer": customer})["id"]
        shop.submit(f"{customer}/{card}")
    else:
        shop.submit(shop.paid(card=REVIEWED, capture_method=checkout))
    assert holds(shop) == ["fraud-review"]
    assert "FulfillmentPlanned" not in shop.event_types("o1")
    assert "is open" in problems(shop).popitem()[1]
    approve(shop)
    shop.ship()
    assert (shop.kept(), problems(shop)) == (TOTAL, {})


def test_a_review_that_was_approved_before_the_order_arrived_holds_nothing(shop):
    payment = shop.paid(card=REVIEWED)
    shop.account.approve(shop.account.all("review")[0]["id"])
    shop.submit(payment)
    assert shop.picking()
    assert "HoldPlaced" not in shop.event_types("o1")


def test_a_late_review_takes_the_parcel_off_the_pick_list_even_without_an_event(shop):
    shop.account.flag(shop.submit(shop.paid()))
    shop.wait(minutes=61)
    shop.wait(seconds=2)
    assert (holds(shop), shop.picking()) == (["fraud-review"], [])


def test_the_hourly_check_of_a_parcel_on_the_pick_list_stores_only_changes(shop):
    payment = shop.submit(shop.paid())
    events = shop.event_types("o1")
    for _ in range(24):
        shop.wait(minutes=61)
    assert shop.event_types("o1") == events
    shop.account.flag(payment)
    shop.wait(minutes=61)
    assert holds(shop) == ["fraud-review"]


def test_an_approval_leaves_other_holds_in_place(shop):
    shop.submit(shop.paid(card=REVIEWED))
    shop.do(HoldOrder, reason=HoldReason.PAYMENT_REVIEW)
    approve(shop)
    assert (holds(shop), shop.picking()) == (["PAYMENT_REVIEW"], [])


@pytest.mark.parametrize(("checkout", "refuse"), [({}, cancel), (AUTOMATIC, refund)])
def test_a_payment_refused_at_stripe_stays_held_and_is_not_charged_or_refunded_again(shop, checkout, refuse):
    refuse(shop.account, shop.submit(shop.paid(card=REVIEWED, **checkout)))
    shop.notify()
    assert "fraud-review" in holds(shop)
    assert any("was closed" in item.problem for item in order_items(shop.view("o1")))
    shop.do(CancelOrder)
    assert (shop.kept(), len(shop.account.all("payment_intent")), problems(shop)) == (0, 1, {})


def test_a_review_that_ends_with_the_authorization_does_not_charge_the_saved_card(shop):
    shop.submit(shop.paid(card=REVIEWED))
    shop.wait(days=8)
    shop.notify()
    assert (holds(shop), len(shop.account.all("payment_intent"))) == (["fraud-review"], 1)


def test_a_review_after_a_partial_shipment_stops_the_rest(shop):
    shop.account.flag(shop.submit(shop.paid(), stock=["cup"]))
    shop.ship()
    shop.notify()
    shop.receive("pot")
    shop.wait(hours=2)
    assert (holds(shop), shop.picking()) == (["fraud-review"], [])
    assert "fraud review" in problems(shop)
    approve(shop)
    shop.ship()
    assert (shop.kept(), problems(shop)) == (TOTAL, {})


@pytest.mark.parametrize("ending", ["approval", "expiry"])
def test_the_capture_for_a_shipped_parcel_waits_for_the_review_but_not_until_the_authorization_expires(shop, ending):
    shop.account.behave(multicapture=False)  # without a saved card, the only capture waits for the second parcel
    payment = shop.submit(shop.account.paid(TOTAL), stock=["cup"])
    shop.ship()
    shop.account.flag(payment)
    shop.notify()
    shop.do(CancelOrder)
    assert (captured(shop), "the capture waits" in problems(shop)["fraud review"]) == (0, True)
    if ending == "approval":
        approve(shop)
    else:
        shop.wait(days=6, hours=23)
    assert captured(shop) == 1499


def test_releasing_the_hold_ships_and_captures_without_an_approval(shop):
    shop.submit(shop.paid(card=REVIEWED))
    shop.do(ReleaseOrder, name="fraud-review")
    shop.do(SyncPayment)
    shop.ship()
    assert (shop.kept(), holds(shop), list(problems(shop))) == (TOTAL, [], ["fraud review"])


@pytest.mark.parametrize("before_the_order", [False, True])
def test_an_early_fraud_warning_holds_the_goods_until_an_operator_releases_them(shop, before_the_order):
    payment = shop.submit(shop.paid(card="pm_card_createIssuerFraudRecord" if before_the_order else "pm_card_visa"))
    if not before_the_order:
        shop.account.flag(payment, "fraud_warning")
        shop.notify()
    assert (holds(shop), shop.picking()) == (["fraud-warning"], [])
    shop.do(ReleaseOrder, name="fraud-warning")
    shop.do(SyncPayment)
    assert shop.picking()


def test_a_warning_for_shipped_goods_is_listed_until_the_payment_is_refunded(shop):
    payment = shop.submit(shop.paid())
    shop.ship()
    shop.account.flag(payment, "fraud_warning")
    shop.notify()
    assert (holds(shop), list(problems(shop))) == ([], ["fraud warning"])
    refund(shop.account, payment)
    shop.notify()
    assert "fraud warning" not in problems(shop)


def test_a_key_without_the_radar_permissions_still_ships_and_still_stops_a_review(shop):
    shop.account.behave(denied=["review_read", "early_fraud_warning_read"])
    shop.submit(shop.paid(card=REVIEWED))
    assert holds(shop) == ["fraud-review"]
    approve(shop)
    if holds(shop):  # the payment still names the review, which the key cannot read
        shop.do(ReleaseOrder, name="fraud-review")
    shop.ship()
    assert shop.kept() == TOTAL


@pytest.mark.parametrize("resource", ["review", "early_fraud_warning", "invoice"])
def test_doctor_only_warns_about_a_missing_optional_permission(stripe_account, resource):
    values = {"payment_service": "stripe", "stripe_secret_key": RESTRICTED_KEY, "stripe_url": stripe_account.url}
    check = health.service_checks(load(values, environment={})[0])["payment"]
    assert [finding.state for finding in services([check()])] == ["ok"]
    stripe_account.behave(denied=[f"{resource}_read"])
    usable, warning = services([check()])
    assert (usable.state, warning.state) == ("ok", "warn")
    assert f"cannot read {resource.replace('_', ' ')}s" in warning.why
