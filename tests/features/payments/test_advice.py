"""The advice on a failed refund or another debt never pays a customer who gets the money from a dispute."""

from contextlib import closing

import pytest

from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Condition
from tests.kit.parameters import slow_after
from tests.kit.payments.scenario import Scenario, run
from tests.kit.payments.storage import ORDER

OVERTAKEN = "manual: submit; ship; refund {refund}; dispute {dispute}; settle_refund failed; poll"


def advice(history):
    """Return the amount and the names of the actions of each item, by key."""
    return advice_of(run(history, finish=False))


def advice_of(scenario):
    items = order_items(scenario.view)
    return {item.key: (item.amount.amount, [action.name for action in item.actions]) for item in items}


def test_a_failed_refund_waits_for_an_open_dispute():
    assert advice(OVERTAKEN.format(refund=4499, dispute=4499))["refund-1"] == (4499, ["show_order"])


def test_a_failed_refund_is_owed_after_a_won_dispute():
    items = advice(OVERTAKEN.format(refund=4499, dispute=4499) + "; decide won; poll")
    assert items == {"refund-1": (4499, ["settle", "review_failed_refunds"])}


@pytest.mark.parametrize(
    "steps",
    slow_after(
        1,
        [
            "settle_refund failed; poll; decide lost; poll",
            "settle_refund failed; decide lost; poll",
            "decide lost; poll; settle_refund failed; poll",
            "settle_refund failed; decide won; poll; appeal; poll; decide lost; poll",
        ],
    ),
)
@pytest.mark.parametrize(
    ("refund", "dispute", "expected"),
    [
        (4499, 4499, {"refund-1": 0}),
        (500, 4499, {"refund-1": 0, "shortfall-3999": 3999}),
        (2000, 500, {"refund-1": 1500}),
    ],
)
def test_a_lost_dispute_counts_toward_a_failed_refund(steps, refund, dispute, expected):
    items = order_items(run(f"manual: submit; ship; refund {refund}; dispute {dispute}; {steps}").view)
    assert {item.key: item.amount.amount for item in items} == expected
    assert items[0].actions[0].amount == items[0].amount
    assert items[0].problem.startswith("Nothing is owed") == (expected["refund-1"] == 0)


def test_a_dispute_that_was_lost_before_the_refund_does_not_count_toward_it():
    history = "manual: submit; ship; dispute 500; decide lost; poll; refund 700"
    assert advice(history)["refund-1"][0] == 700


def test_a_failed_refund_at_stripe_waits_for_an_open_dispute():
    history = "manual: submit; ship; stripe_refund 500; poll; settle_refund failed; dispute; poll"
    owed = [actions for key, (_, actions) in advice(history).items() if not key.startswith("dispute")]
    assert owed
    assert all(actions == ["show_order"] for actions in owed)


@pytest.mark.parametrize(
    "history",
    [
        "automatic too_much: submit; dispute; clerk 0",
        ": race 4 capture; submit; stripe_refund 500; dispute; clerk 1",
        "manual: submit; ship; refund 4499; dispute; settle_refund failed; clerk 0; decide lost; clerk 0",
    ],
)
def test_a_clerk_pays_nothing_that_a_dispute_returns(history):
    assert run(history).oracle.repaid.total() == 0


def test_nothing_is_owed_if_a_lost_dispute_has_overtaken_the_refund():
    [item] = order_items(run(OVERTAKEN.format(refund=4499, dispute=4499) + "; decide lost; poll").view)
    assert item.problem.startswith(
        "Nothing is owed to the customer: refund 1 failed (charge for pending refund disputed)"
    )


def test_a_failed_refund_waits_for_a_pending_sync():
    scenario = Scenario({"manual"}, lambda _line: None)
    with closing(scenario.shop):
        for action in ("submit", "ship", "refund 500", "settle_refund failed", "poll"):
            scenario.step(action)
        scenario.shop.handler.execute(SyncPayment(ORDER), actor="ada")
        assert advice_of(scenario) == {"refund-1": (500, ["show_order"])}
        scenario.step("wait 2")
        assert advice_of(scenario) == {"refund-1": (500, ["settle", "review_failed_refunds"])}


@pytest.mark.slow
@pytest.mark.parametrize(("dispute", "owed"), [(4499, 2000), (500, 500)])
def test_a_settled_refund_is_listed_again_if_the_dispute_that_paid_it_is_won_on_appeal(dispute, owed):
    appealed = OVERTAKEN.format(refund=2000, dispute=dispute) + "; decide lost; clerk 0; appeal; poll"
    key = f"settled-refund-1-{owed}"
    assert advice(appealed)[key] == (owed, ["show_order"])
    assert advice_of(run(appealed + "; decide won; poll")) == {key: (owed, ["dismiss"])}
    assert advice(appealed + "; decide won; clerk 0") == {}
    assert advice(appealed + "; decide lost; poll") == {}


def test_a_refund_that_staff_paid_after_a_won_appeal_is_not_listed_again():
    steps = "; decide lost; poll; appeal; poll; decide won; clerk 0"
    scenario = run(OVERTAKEN.format(refund=2000, dispute=4499) + steps, finish=False)
    assert (advice_of(scenario), scenario.oracle.repaid.total()) == ({}, 2000)
    assert not scenario.view.process.dismissed


def test_units_that_a_parcel_lacked_are_not_offered_during_a_dispute():
    history = "manual: submit; edit add paid_by; ship; dispute; poll"
    [check] = [item for item in order_items(run(history, finish=False).view) if item.kind == "parcel_check"]
    assert [action.name for action in check.actions if action.when is Condition.PARCEL_LACKED_UNITS] == ["show_order"]


def test_a_refund_that_staff_paid_after_a_won_appeal_is_listed_if_a_second_appeal_is_lost():
    steps = "; decide lost; clerk 0; appeal; poll; decide won; clerk 0; appeal; poll; decide lost; poll"
    items = advice(OVERTAKEN.format(refund=2000, dispute=4499) + steps)
    assert items["refunded-twice-1-2000"] == (2000, ["dismiss"])
    assert "refunded-twice-1-2000" not in advice(
        OVERTAKEN.format(refund=2000, dispute=4499) + steps.replace("won; clerk 0", "won; poll")
    )
