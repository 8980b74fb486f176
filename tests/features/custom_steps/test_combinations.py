"""Custom steps together with checkout payments, expiring authorizations, pickups, digital goods and replacements."""

from contextlib import ExitStack, closing
from datetime import timedelta

import pytest
from msgspec import structs

from orderwright import CommandRefused, StepResult
from orderwright import commands as c
from orderwright.domain.order import Service
from orderwright.domain.process import Policy
from tests.features.custom_steps.addresses import BERGEN, VIENNA
from tests.kit.orders import CUPS, POT
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop

DIGITAL = tuple(structs.replace(line, digital=True) for line in (CUPS, POT))
WEEK_S = 7 * 86_400


@pytest.fixture
def open_shop():
    def open_shop(policy=None, **behavior):
        shops.append(stack.enter_context(closing(Shop.with_backups_and_custom_steps(policy or Policy(), **behavior))))
        return shops[-1]

    shops = []
    with ExitStack() as stack:
        yield open_shop
        assert [finding for shop in shops if not shop.policy.paid_before for finding in shop.violations()] == []


def stripe_statuses(shop):
    return [intent["status"] for intent in shop.stripe.all("payment_intent")]


@pytest.mark.parametrize("replies", [[], [KeyError()] * 3], ids=["waiting", "failed"])
@pytest.mark.parametrize(
    ("kind", "status", "money"), [("checkout", "canceled", ([0], [])), ("prepaid", "succeeded", ([4499], [4499]))]
)
def test_a_checkout_payment_is_returned_after_a_cancellation_before_authorize(open_shop, replies, kind, status, money):
    shop = open_shop(STRIPE)
    shop.add_step(before="authorize")
    shop.replies["run"] = list(replies)
    shop.submit(payment_token=shop.token(kind))
    assert (shop.view("o1").payment.authorizations, "PaymentSynced" in shop.event_types("o1")) == (0, not replies)
    shop.do(c.CancelOrder("o1"))
    assert (shop.closed("o1"), stripe_statuses(shop), shop.at_stripe()) == (True, [status], money)
    assert (shop.calls[-1], shop.is_idle()) == ("undo o1:step:erp:1", True)


@pytest.mark.parametrize("kind", ["checkout", "prepaid"])
def test_a_checkout_payment_is_used_after_a_step_before_authorize(open_shop, kind):
    shop = open_shop(STRIPE)
    shop.add_step(before="authorize")
    shop.submit(payment_token=shop.token(kind))
    shop.complete()
    assert (shop.view("o1").order.closed, shop.at_stripe()) == ("delivered", ([4499], []))


@pytest.mark.parametrize("lines", [(CUPS, POT), DIGITAL], ids=["physical", "digital"])
@pytest.mark.parametrize("point", ["authorize", "allocate"])
def test_no_goods_leave_on_a_checkout_payment_that_expired_during_a_wait(open_shop, point, lines):
    shop = open_shop(STRIPE)
    shop.add_step(before=point)
    shop.submit(lines=lines, payment_token=shop.token("checkout"))
    shop.advance(days=10)
    shop.complete()
    assert ("HandedOver" in shop.event_types("o1"), len(shop.holds())) == (False, 1)
    shop.do(c.ChangePaymentToken("o1", token=shop.token("saved card")))
    assert (shop.view("o1").order.closed, shop.at_stripe()) == ("delivered", ([0, 4499], []))


@pytest.mark.parametrize(
    ("point", "lines"), [("allocate", (CUPS, POT)), ("dispatch", (CUPS, POT)), ("allocate", DIGITAL)]
)
@pytest.mark.parametrize("one_use", [False, True])
def test_a_wait_that_outlasts_the_authorization_needs_a_new_one(open_shop, point, lines, one_use):
    shop = open_shop(authorization_ttl_s=WEEK_S, one_capture=one_use, one_use=one_use)
    shop.add_step(before=point)
    shop.submit(lines=lines)
    shop.advance(days=10)
    shop.complete()
    if one_use:
        assert ("HandedOver" in shop.event_types("o1"), shop.holds()) == (False, ["AWAITING_PAYMENT"])
        shop.do(c.ChangePaymentToken("o1", token="tok_new"))
    assert (shop.view("o1").order.closed, shop.amounts("captures"), len(shop.calls)) == ("delivered", [4499], 1)


def test_digital_goods_are_not_delivered_on_an_authorization_that_expired_during_a_hold(open_shop):
    shop = open_shop(authorization_ttl_s=WEEK_S)
    shop.add_step()
    shop.submit(lines=DIGITAL)
    shop.do(c.HoldOrder("o1"))
    shop.complete()
    shop.advance(days=10)
    shop.release()
    assert (shop.view("o1").order.closed, shop.amounts("captures")) == ("delivered", [4499])


def test_a_new_authorization_waits_for_a_repeated_step_before_authorize(open_shop):
    shop = open_shop(authorization_ttl_s=WEEK_S, one_capture=True, one_use=True)
    shop.add_step("export", before="authorize", when=lambda order: order.country == "AT")
    shop.add_step(before="dispatch", undo=None)
    shop.submit()
    shop.advance(days=10)
    shop.complete()
    shop.do(c.ChangeAddress("o1", address=VIENNA))
    shop.do(c.ChangePaymentToken("o1", token="tok_new"))
    assert (shop.waiting(), len(shop.ledger("authorizations"))) == (["export"], 1)
    shop.complete("export")
    shop.complete()
    assert shop.view("o1").order.closed == "delivered"


def test_a_pickup_is_not_prepared_before_its_step(open_shop):
    shop = open_shop()
    shop.add_step(before="dispatch")
    shop.submit(service=Service.PICK_UP)
    with pytest.raises(CommandRefused):
        shop.do(c.MarkReadyForPickup("o1", parcel=1))
    assert "PickStarted" not in shop.event_types("o1")
    shop.complete()
    shop.ship()
    assert (shop.view("o1").order.closed, shop.calls) == ("delivered", ["run o1+1:step:erp:1"])


def test_a_digital_order_has_every_step_except_those_before_dispatch(open_shop):
    shop = open_shop()
    for point in ("allocate", "dispatch", "close"):
        shop.add_step(point, before=point)
    shop.submit(lines=DIGITAL)
    assert "HandedOver" not in shop.event_types("o1")
    shop.complete("allocate")
    assert (shop.waiting(), shop.amounts("captures")) == (["close"], [4499])
    shop.complete("close")
    assert (shop.view("o1").order.closed, len(shop.calls)) == ("delivered", 2)


def test_a_replacement_order_gets_its_own_steps(open_shop):
    shop = open_shop()
    shop.add_step("credit", before="authorize", result=StepResult.done())
    shop.add_step(before="dispatch")
    shop.submit()
    shop.complete()
    replacement = shop.take_back("o1", {2: 1}, resolution="replace").replacement_id
    assert shop.calls[2:] == [f"run {replacement}:step:credit:1", f"run {replacement}+1:step:erp:1"]
    assert ([line.sku for line in shop.orders["run"].lines], shop.closed(replacement)) == (["pot"], False)
    shop.complete(order_id=replacement)
    assert (shop.view(replacement).order.closed, shop.amounts("captures")) == ("delivered", [4499])


def test_an_undo_gets_the_earlier_results_that_its_run_received(open_shop):
    shop = open_shop()
    shop.add_step("quote", before="authorize", personal_data=True, undo=None)
    shop.add_step(timeout=timedelta(days=9))
    shop.submit()
    shop.complete("quote", data={"number": 1})
    shop.do(c.ChangeAddress("o1", address=BERGEN))
    shop.complete("quote", data={"number": 2})
    shop.do(c.CancelOrder("o1"))
    assert (shop.calls[-1], shop.orders["undo"].results) == ("undo o1:step:erp:1", {"quote": {"number": 1}})
