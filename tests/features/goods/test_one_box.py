"""Units that are charged after the rest of their box get another parcel number, but share the box's outcome."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.goods.shop import POLL_INTERVAL, Carrier
from tests.kit.shop.shop import Shop

BOX = (1, 3)


@pytest.fixture
def shop():
    """Parcels 1 (a cup) and 3 (another cup) left in one box. Parcel 2 is still on the pick list."""
    with closing(Shop()) as shop:
        shop.carrier = Carrier(shop, seed=0)
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        shop.submit()
        shop.do(c.ShipParcel("o1", lines={1: 1}))
        shop.do(c.ShipParcel("o1", parcel=1, lines={1: 2}))
        yield shop
        assert shop.view("o1").fulfillments[2].picking
        assert shop.violations() == []


def outcomes(shop):
    parcels = [shop.view("o1").fulfillments[number] for number in BOX]
    return {"delivered" if parcel.delivered else parcel.undelivered for parcel in parcels}


@pytest.mark.parametrize("number", BOX)
def test_an_outcome_and_its_correction_apply_to_the_box(shop, number):
    shop.do(c.RecordDelivery("o1", parcel=number, outcome="delivered"))
    assert outcomes(shop) == {"delivered"}
    effect = shop.do(c.RecordDelivery("o1", parcel=number, outcome="lost", correct=True)).effect
    assert (outcomes(shop), str(effect), shop.items()[-2:]) == ({"lost"}, "2 x cup", ["parcel-1", "parcel-3"])


@pytest.mark.parametrize("number", BOX)
def test_a_tracking_correction_applies_to_the_box(shop, number):
    shop.do(c.ShipParcel("o1", parcel=number, tracking="RIGHT", correct=True))
    assert {shop.view("o1").fulfillments[part].tracking for part in BOX} == {"RIGHT"}


@pytest.mark.parametrize(("status", "outcome"), [("delivered", "delivered"), ("return_to_sender", "returned")])
def test_the_box_waits_for_the_carrier(shop, status, outcome):
    tracking = shop.view("o1").fulfillments[1].tracking
    shop.store.clock.advance(shop.policy.unheard_of)
    shop.carrier.scan(tracking, "in_transit")
    shop.work()
    assert outcomes(shop) == {None}
    shop.carrier.scan(tracking, status)
    shop.store.clock.advance(POLL_INTERVAL * 12)
    shop.work()
    assert outcomes(shop) == {outcome}


@pytest.mark.parametrize(("lines", "outcome"), [(None, "lost"), ({1: 1}, None)])
def test_a_claim_ends_the_tracking_unless_it_names_a_part_of_the_box(shop, lines, outcome):
    shop.do(c.ResolveParcel("o1", parcel=3, problem="lost", lines=lines, resolution="refund"))
    assert outcomes(shop) == {outcome}


def test_the_advice_to_reship_names_the_parcel(shop):
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    for number, item in zip(BOX, order_items(shop.view("o1"))[-2:], strict=True):
        assert ("reship_parcel", number) in [(action.name, action.parcel) for action in item.actions]
