"""Edits that a restore has lost. `o1` has 3 cups and a pot, and costs EUR 44.99."""

from datetime import timedelta

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.hold_descriptions import hold_advice
from orderwright.domain.process.core.attention_item import ActionName, Condition
from tests.kit.clerk import Clerk, Facts
from tests.kit.shop.restorable import STRIPE

UPGRADE = {"swap": [c.Swap(line=2, sku="vase", amount=4000)]}
FREE_SWAP = {"swap": [c.Swap(line=2, sku="vase", amount=3000)]}
PAID_IN_CASH = {"add": [c.NewLine(sku="vase", quantity=1, amount=1000)], "paid_by": "Cash"}


@pytest.fixture(params=["person", "service"])
def shop(open_shop, request):
    shop = open_shop(Policy(sender=request.param), pick_ms=3_600_000)
    shop.receive("vase", 5)
    shop.submit()
    return shop


def ship(shop):
    if shop.policy.sender == "person":
        shop.do(c.ShipParcel("o1", parcel=1))
    wait(shop)


def wait(shop):
    shop.clock.advance(timedelta(hours=2))
    shop.work()


def goods_and_calls(shop):
    shipped = [
        units.sku for parcel in shop.view("o1").fulfillments.values() if parcel.handed_over for units in parcel.units
    ]
    return sorted(shipped), [shop.stock(sku).on_hand for sku in ("cup", "pot", "vase")], shop.effects()


def advice(shop):
    return hold_advice(shop.view("o1"), "RECOVERY")


def test_the_advice_names_a_lost_paid_edit_and_following_it_restores_the_order(shop):
    backup = shop.back_up()
    shop.do(c.EditOrder("o1", **UPGRADE, payment="tok_second"))
    ship(shop)
    before = goods_and_calls(shop)
    shop.restore(backup)
    shop.recover()
    sentence, actions = advice(shop)
    assert sentence.startswith("Edit 1 was lost, and the customer has paid EUR 10.00 for it.")
    assert (actions[0].name, actions[0].when) == (ActionName.REPEAT_EDIT, None)

    shop.do(c.EditOrder("o1", **UPGRADE))
    assert advice(shop)[1][0].name == ActionName.RELEASE_HOLD
    shop.release()
    wait(shop)
    assert (goods_and_calls(shop), shop.dead_letters(), shop.differences()) == (before, {}, [])


@pytest.mark.parametrize(
    ("payment", "has_shipped", "effect", "refunds"),
    [
        ("checkout", True, "records the old goods as shipped and refunds EUR 10.00.", [1000]),
        ("checkout", False, "ships the old goods and charges EUR 34.99.", []),
        ("prepaid", False, "ships the old goods and refunds EUR 10.00.", [1000]),
    ],
)
def test_the_advice_says_what_a_release_without_the_lost_edit_does(open_shop, payment, has_shipped, effect, refunds):
    shop = open_shop(structs.replace(STRIPE, sender="person"))
    shop.receive("vase", 5)
    shop.submit(payment_token=shop.token(payment))
    backup = shop.back_up()
    shop.do(c.EditOrder("o1", **UPGRADE, payment=shop.token("saved card")))
    if has_shipped:
        ship(shop)
    shop.restore(backup)
    shop.recover()
    assert advice(shop)[0].endswith(effect)

    shop.release()
    shop.ship()
    captured, refunded = shop.at_stripe()
    assert (sum(captured) - sum(refunded), refunded) == (4499, refunds)


@pytest.mark.parametrize("edit", [PAID_IN_CASH, FREE_SWAP], ids=["paid in cash", "same price"])
def test_a_parcel_that_shipped_with_a_replaced_label_is_reviewed_so_that_its_edit_can_be_repeated(shop, edit):
    backup = shop.back_up()
    shop.do(c.EditOrder("o1", **edit))
    ship(shop)
    before = goods_and_calls(shop)
    shop.restore(backup)
    result, detail = shop.recover()["o1"]
    assert (result, "may have been edited" in detail) == ("review", True)
    assert (ActionName.REPEAT_EDIT, Condition.EDITED_AFTER_BACKUP) in [(a.name, a.when) for a in advice(shop)[1]]

    facts = Facts()
    facts.is_true = lambda action: action.when is Condition.EDITED_AFTER_BACKUP and not shop.view("o1").order.edits
    facts.lost_edit = lambda _action: c.EditOrder("o1", **edit)
    assert Clerk(shop, facts).work_through("o1", kinds={"hold"}) == []
    wait(shop)
    assert (goods_and_calls(shop), shop.dead_letters(), shop.differences()) == (before, {}, [])
