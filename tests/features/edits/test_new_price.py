"""A new price keeps a parcel's custom steps and a prepared pickup. `o1` has 3 cups (EUR 10) and a pot (EUR 30)."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import CommandRefused, StepResult
from orderwright import commands as c
from orderwright.domain.order import Service
from orderwright.domain.process.custom_steps import progress
from tests.kit.example_edits import BIG_POT, TOTAL, edit, finish, pick_list
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        for sku, quantity in {"cup": 3, "pot": 1, "big-pot": 1}.items():
            shop.receive(sku, quantity)
        yield shop
        assert (shop.violations(), shop.dead_letters()) == ([], {})


def new_price(amount, line=2):
    return {"swap": [c.Swap(line=line, sku="pot", amount=amount)], "paid_by": "Cash" if amount > 3000 else None}


@pytest.mark.parametrize("before", ["authorize", "allocate", "dispatch"])
@pytest.mark.parametrize("amount", [2500, 3500])
@pytest.mark.parametrize("is_done", [True, False])
def test_a_new_price_repeats_the_steps_of_the_order_but_not_those_of_its_parcel(shop, before, amount, is_done):
    shop.add_step("erp", before, result=StepResult.done() if is_done else StepResult.pending())
    shop.submit()
    edit(shop, **new_price(amount))
    is_repeated = before != "dispatch"
    assert [call.split()[0] for call in shop.calls] == (["run", "undo", "run"] if is_repeated else ["run"])
    shop.do(c.CompleteStep("o1", name="erp", step_key=shop.calls[-1].split()[1]))
    assert (pick_list(shop), finish(shop)[0]) == ({1: {"cup": 3, "pot": 1}}, "delivered")


def test_an_export_receives_the_new_total(shop):
    shop.add_step("erp", "allocate", result=StepResult.done())
    shop.submit()
    edit(shop, **new_price(2500))
    assert shop.orders["run"].total == TOTAL - 500


def test_a_step_is_repeated_for_the_same_sku_on_a_line_without_the_personalization(shop):
    shop.add_step("engraving", "dispatch", result=StepResult.done())
    shop.submit()
    edit(shop, remove={2: 1}, add=[c.NewLine(sku="pot", quantity=1, amount=3000)])
    assert [call.split()[0] for call in shop.calls] == ["run", "undo", "run"]


def test_a_shipment_rules_out_a_new_price_that_would_repeat_a_step(shop):
    shop.add_step("erp", "allocate", result=StepResult.done())
    shop.submit()
    shop.ship(lines={1: 3})
    with pytest.raises(CommandRefused, match="the step erp would have to be undone"):
        edit(shop, **new_price(2500))


@pytest.mark.parametrize("last_call", ["undo", "run"])
def test_an_order_finishes_after_an_earlier_release_withdrew_a_step_for_a_new_price(shop, monkeypatch, last_call):
    """Version 0.3.0 compared line numbers. The upgrade interrupts the undo or the second run."""
    shop.add_step("erp", "dispatch", result=StepResult.done())
    shop.submit()
    with monkeypatch.context() as earlier:
        earlier.setattr(progress, "origins", lambda placed: {line.number: line.number for line in placed.lines})

        def upgrade():
            earlier.undo()
            raise ConnectionError

        shop.replies[last_call] = [upgrade]
        edit(shop, **new_price(2500))
    assert (shop.statuses(), shop.calls[-1]) == (["done"], "run o1+1:step:erp:2")
    assert finish(shop) == ("delivered", TOTAL - 500)


def ready_emails(shop):
    return [mail["template"] for mail in shop.ledger("mails")].count("ready_for_pickup")


@pytest.mark.parametrize("was_swapped", [False, True])
def test_a_pickup_stays_ready_with_its_deadline_and_without_another_email(shop, was_swapped):
    shop.submit(service=Service.PICK_UP, pickup_at="north")
    shop.ship(outcome=None)
    if was_swapped:
        edit(shop, swap=BIG_POT)
        shop.ship(outcome=None)
    due = shop.view("o1").fulfillments[1].due
    shop.advance(days=1)
    edit(shop, swap=[c.Swap(line=1, sku="cup", amount=700)])
    parcel = shop.view("o1").fulfillments[1]
    assert (parcel.ready_for_pickup, parcel.due, ready_emails(shop)) == (True, due, 1 + was_swapped)
    shop.do(c.MarkCollected("o1"))
    assert shop.amounts("captures") == [TOTAL - 300]


@pytest.mark.parametrize("change", ["hold", "fewer units", "another line"])
def test_a_pickup_is_prepared_again_after_more_than_a_new_price(shop, change):
    shop.submit(service=Service.PICK_UP, pickup_at="north")
    shop.ship(outcome=None)
    shop.store.clock.advance(timedelta(hours=1))
    edit(shop, **new_price(2500))
    if change == "hold":
        shop.do(c.HoldOrder("o1"))
        shop.do(c.ReleaseOrder("o1"))
    elif change == "fewer units":
        edit(shop, remove={1: 1})
    else:
        edit(shop, remove={3: 1}, add=[c.NewLine(sku="pot", quantity=1, amount=2500)])
    parcel = shop.view("o1").fulfillments[1]
    assert (parcel.picking, parcel.ready_for_pickup) == (True, False)
