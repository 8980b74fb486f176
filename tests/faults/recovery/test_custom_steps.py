"""Restores that lose the plan, the start or the result of custom steps."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import StepResult
from orderwright import commands as c
from orderwright.domain.process import Policy
from tests.kit.shop.shop import Shop

POINTS = ("authorize", "allocate", "dispatch", "close")
STAGES = {"authorized": 1, "labelled": 3, "shipped": 3}
"""The number of steps that are completed before the restore."""
ONE_ORDER = {"authorizations": 1, "captures": 1, "labels": 1}


@pytest.fixture
def shop():
    with closing(Shop.with_backups_and_custom_steps(Policy(sender="person"))) as shop:
        yield shop


def position_before(shop, event_type):
    """Return the end of the last append before the order's first event of this type."""
    first = next(r.position for r in shop.store.read_orders(["o1"]) if type(r.event).__name__ == event_type)
    return max(position for position in shop.commit_positions() if position < first)


def finish(shop):
    """Complete each step that waits, and check that the order has made no new call past it."""
    for _ in range(len(POINTS) + 1):
        waiting = shop.waiting()
        if {*waiting} - {"close"}:
            assert not any(parcel.picking for parcel in shop.view("o1").fulfillments.values())
        for name in waiting:
            shop.complete(name)
        shop.ship()
        for number, parcel in shop.view("o1").fulfillments.items():
            if parcel.under_way():
                shop.do(c.RecordDelivery("o1", parcel=number, outcome="delivered"))


@pytest.mark.parametrize("lost", ["RiskAssessed", "CustomStepSignaled"])
@pytest.mark.parametrize("stage", STAGES)
def test_a_restored_order_repeats_its_steps_and_no_other_call(shop, restore, stage, lost):
    for point in POINTS:
        shop.add_step(point, before=point)
    shop.submit()
    for point in POINTS[: STAGES[stage]]:
        shop.complete(point)
    if stage == "shipped":
        shop.do(c.ShipParcel("o1", parcel=1))
    effects, calls = shop.effects(), set(shop.calls)

    restore(shop, (position_before(shop, lost), shop.clock.now))
    assert shop.waiting() == ["authorize"]
    shop.complete("authorize")  # without `recover`, an order is checked only before its next job
    view = shop.view("o1")
    assert (shop.effects(), shop.differences(), shop.holds(), shop.waiting()) == (effects, [], [], ["allocate"])
    assert [bool(parcel.tracking) for parcel in view.fulfillments.values()] == [True] * (stage != "authorized")
    assert (view.payment.authorizations, view.payment.captured_total()) == (1, 4499 * (stage == "shipped"))

    finish(shop)
    assert (shop.view("o1").order.closed, shop.is_idle(), shop.violations()) == ("delivered", True, [])
    assert (ONE_ORDER.items() <= shop.effects().items(), shop.differences()) == (True, [])
    assert set(shop.calls) == calls | {f"run {'o1+1' if p == 'dispatch' else 'o1'}:step:{p}:1" for p in POINTS}


@pytest.mark.parametrize("sender", ["carrier", "service"])
@pytest.mark.parametrize("result", [StepResult.done({"number": 7}), StepResult.pending()], ids=["call", "wait"])
def test_a_backup_from_any_moment_leads_to_the_same_result(restore, sender, result):
    with closing(Shop.with_backups_and_custom_steps(Policy(sender=sender))) as shop:
        for point in POINTS:
            shop.add_step(point, before=point, result=result)
        start = shop.store.head()
        shop.submit()
        finish(shop)
        original, expected = shop.store, ("delivered", shop.effects(), set(shop.calls), [], [])
        for head in [position for position in shop.commit_positions() if position > start]:
            shop.store = original
            restore(shop, (head, shop.clock.now))
            finish(shop)
            actual = (
                shop.view("o1").order.closed,
                shop.effects(),
                set(shop.calls),
                shop.differences(),
                shop.violations(),
            )
            assert actual == expected, head


def test_a_lost_start_is_repeated_with_its_key_and_undone_on_cancellation(shop, restore):
    shop.add_step()
    shop.submit()
    restore(shop, (position_before(shop, "CustomStepStarted"), shop.clock.now))
    shop.do(c.CancelOrder("o1"))
    assert shop.calls == ["run o1:step:erp:1", "run o1:step:erp:1", "undo o1:step:erp:1"]
    assert (shop.closed("o1"), shop.effects(), shop.violations()) == (True, {"authorizations": 1, "voids": 1}, [])


@pytest.mark.parametrize(("action", "report"), [("cancel", {}), ("continue", {"refused": "no license"})])
def test_a_timeout_does_not_overrule_a_report_that_may_be_lost(shop, action, report):
    shop.add_step(timeout=timedelta(days=1), on_timeout=action)
    shop.submit()
    backup = shop.back_up()
    shop.complete(**report)
    shop.restore(backup)
    shop.recover()
    shop.work()
    assert (shop.statuses(), shop.items(), shop.violations()) == (["timed_out"], ["step-erp-0-1-timed_out"], [])


def test_a_failover_that_lost_nothing_keeps_the_timeout_action(shop):
    shop.add_step(timeout=timedelta(days=1), on_timeout="cancel")
    shop.submit()
    shop.restore(shop.back_up(), after=timedelta(minutes=1))
    shop.advance(days=1)
    assert shop.view("o1").order.closed == "cancelled"
