"""An operator adds a step to an open order, or repeats a finished one. `o1` has 3 cups and a pot."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import CommandRefused, StepResult
from orderwright import commands as c
from orderwright.application.back_office.custom_steps.commands import AddStep, RepeatStep
from orderwright.application.back_office.custom_steps.queries import lacks_step
from orderwright.domain.custom_steps.events import POINTS
from orderwright.domain.order import Service
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from tests.kit.shop.shop import Shop

DONE = StepResult.done()
REPEAT = RepeatStep("o1", name="erp", note="a bug")


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        yield shop
        assert shop.violations() == []


def add(shop):
    return shop.do(AddStep("o1", step=shop.steps["erp"], note="a new ERP")).status


def picking(shop):
    return [number for number, parcel in shop.view("o1").fulfillments.items() if parcel.picking]


@pytest.mark.parametrize("point", POINTS)
@pytest.mark.parametrize(
    ("stage", "passed"), [("unauthorized", 0), ("backordered", 1), ("picking", 2), ("shipped", 3), ("cancelled", 4)]
)
def test_a_step_is_added_until_the_order_has_passed_its_point(shop, stage, passed, point):
    shop.add_step("approval", before="authorize")
    shop.submit()
    if passed > 0:
        shop.complete("approval")
    if passed > 1:
        shop.fill(cup=3, pot=1)
    if stage == "shipped":
        shop.ship(outcome=None)
    if stage == "cancelled":
        shop.do(c.CancelOrder("o1"))
    shop.add_step(before=point)
    is_in_time = point in POINTS[passed:]
    assert lacks_step(shop.view("o1"), shop.steps["erp"], lambda: None) == is_in_time
    assert [add(shop), add(shop)] == (["applied", "no_change"] if is_in_time else ["too_late"] * 2)


def test_an_added_step_stops_a_parcel_that_is_being_picked_but_does_not_run_for_one_that_has_shipped(shop):
    shop.fill(cup=3, pot=1)
    shop.submit()
    shop.ship(lines={1: 3})
    shop.add_step(before="dispatch")
    shop.work()
    assert (shop.calls, picking(shop)) == ([], [2])
    add(shop)
    assert (shop.calls, picking(shop)) == (["run o1+2:step:erp:1"], [])
    shop.complete(parcel=2)
    shop.ship()
    assert shop.view("o1").order.closed


def test_an_order_before_its_risk_check_does_not_lack_a_step(shop):
    shop.add_step()
    with shop.delaying("o1"):
        shop.submit()
        assert not lacks_step(shop.view("o1"), shop.steps["erp"], lambda: None)
    assert shop.waiting() == ["erp"]


@pytest.mark.parametrize(("point", "subject"), [("authorize", "o1"), ("allocate", "o1"), ("dispatch", "o1+1")])
def test_a_repeated_step_is_undone_and_the_parcel_waits_for_its_new_run(shop, point, subject):
    shop.add_step(before=point)
    shop.fill(cup=3, pot=1)
    shop.submit()
    with pytest.raises(CommandRefused):
        shop.do(REPEAT)
    shop.complete()
    shop.do(REPEAT)
    key = f"{subject}:step:erp"
    assert (shop.calls, picking(shop)) == ([f"run {key}:1", f"undo {key}:1", f"run {key}:2"], [])
    assert shop.do(c.CompleteStep("o1", name="erp", step_key=f"{key}:1")).status == "too_late"
    shop.complete()
    shop.ship()
    assert (shop.amounts("authorizations"), shop.amounts("captures")) == ([4499], [4499])
    assert shop.do(REPEAT).status == "too_late"


@pytest.mark.parametrize(
    ("options", "status"),
    [({}, "too_late"), ({"before": "dispatch", "undo": None}, "too_late"), ({"undo": None}, "applied")],
)
def test_after_shipping_only_a_step_of_the_order_without_an_undo_is_repeated(shop, options, status):
    shop.add_step(result=DONE, **options)
    shop.fill(cup=3, pot=1)
    shop.submit()
    shop.ship(outcome=None)
    assert shop.do(REPEAT).status == status
    assert shop.calls[1:] == (["run o1:step:erp:2"] if status == "applied" else [])


def test_a_step_that_was_undone_runs_again_even_if_its_parcel_has_left_meanwhile(shop):
    shop.add_step(before="dispatch", result=DONE)
    shop.fill(cup=3, pot=1)
    shop.submit()
    with shop.delaying("o1"):
        shop.do(REPEAT)
        shop.ship()
    assert shop.calls[1:] == ["undo o1+1:step:erp:1", "run o1+1:step:erp:2"]
    assert shop.view("o1").order.closed


def test_staff_are_told_if_a_parcel_leaves_before_an_added_step_has_started(shop):
    shop.fill(cup=3, pot=1)
    shop.submit()
    shop.add_step(before="dispatch")
    with shop.delaying("o1"):
        add(shop)
        assert "erp" in shop.do(c.ShipParcel("o1", parcel=1, tracking="T1")).notice


def test_a_cancellation_ends_a_repeat(shop):
    shop.add_step(result=DONE)
    shop.submit()
    with shop.delaying("o1"):
        shop.do(REPEAT)
        shop.do(c.CancelOrder("o1"))
    assert shop.calls[1:] == ["undo o1:step:erp:1"]
    assert shop.view("o1").order.closed


def test_a_step_is_replaced_by_the_time_of_the_order_as_the_manual_advises(shop):
    shop.add_step(before="dispatch", result=DONE)
    shop.submit()
    change = shop.view("o1").placed.placed_at + timedelta(seconds=1)
    shop.add_step(before="dispatch", result=DONE, when=lambda order: order.placed_at < change)
    shop.add_step("new-erp", before="dispatch", result=DONE, when=lambda order: order.placed_at >= change)
    assert not lacks_step(shop.view("o1"), shop.steps["new-erp"], lambda: None)
    shop.submit("o2", placed_at=change)
    shop.fill(cup=6, pot=2)
    assert sorted(shop.calls) == ["run o1+1:step:erp:1", "run o2+1:step:new-erp:1"]


def test_staff_must_keep_the_parcel_even_before_a_worker_has_cancelled_its_pick(shop):
    shop.fill(cup=3, pot=1)
    shop.submit(service=Service("pick-up"))
    shop.add_step(before="dispatch")
    with shop.delaying("o1"):
        add(shop)
        assert reason_not_to_ship(shop.view("o1"), 1)
        with pytest.raises(CommandRefused):
            shop.do(c.MarkCollected("o1"))
    shop.complete()
    assert not reason_not_to_ship(shop.view("o1"), 1)
    assert shop.do(c.MarkCollected("o1")).applied
