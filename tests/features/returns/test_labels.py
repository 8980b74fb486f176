"""A return label is bought once, and refunded if the return is cancelled."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.command import Transition
from orderwright.domain.errors import CommandRefused, OutcomeUnknown, Poison
from orderwright.domain.order import Service
from orderwright.domain.outside import BuyLabel, Refused
from orderwright.domain.process import react, steps
from orderwright.domain.values import NO_ADDRESS


def return_labels(shop):
    return [row for row in shop.ledger("labels") if ":return:" in row["key"]]


def test_the_label_is_bought_only_after_the_approval(delivered):
    delivered.do(c.CreateReturn("o1", approve=False, label=True))
    assert not return_labels(delivered)
    delivered.do(c.ApproveReturn("o1", number=1))
    assert delivered.do(c.RequestReturnLabel("o1", number=1)).status == "no_change"
    [label] = return_labels(delivered)
    assert delivered.view("o1").returns.require(1).label.purchased.tracking == label["tracking"]


def test_a_label_whose_response_was_lost_during_a_cancellation_is_found_and_refunded(delivered):
    def cancel_and_time_out():
        delivered.handler.execute(c.CancelReturn("o1", number=1), actor="staff")
        raise OutcomeUnknown("timeout")

    delivered.world.after_call[BuyLabel] = cancel_and_time_out
    delivered.do(c.CreateReturn("o1", label=True))
    [label] = return_labels(delivered)
    assert label["refunded_at"]
    assert delivered.is_idle()


def test_a_rejected_label_is_listed_and_can_be_ordered_again(delivered, monkeypatch):
    delivered.do(c.CreateReturn("o1"))
    with monkeypatch.context() as patch:
        patch.setattr(delivered.world, "call", lambda *_, **__: Refused(code="no_rate"))
        delivered.do(c.RequestReturnLabel("o1", number=1))
    assert delivered.items() == ["return-1-label-1"]
    delivered.do(c.RequestReturnLabel("o1", number=1))
    assert (len(return_labels(delivered)), delivered.items()) == (1, [])


@pytest.mark.parametrize(("happened", "next_ordinals"), [(True, []), (False, [2])])
def test_an_operator_can_resolve_a_purchase_with_an_unknown_outcome(delivered, happened, next_ordinals):
    delivered.world.faults[BuyLabel].append(Poison("invalid response"))
    delivered.do(c.CreateReturn("o1", label=True))
    [dead], view = delivered.store.runs(), delivered.view("o1")
    result = steps.resolve_manually(view, dead.key, happened, "T1", steps.Context(now=delivered.store.now()))
    jobs = react(Transition.of(view, result.changes).after, delivered.policy)
    assert [job.key.ordinal for job in jobs if job.key.step == "return_label"] == next_ordinals


def test_a_pickup_order_without_an_address_gets_no_return_label(stocked):
    stocked.submit(service=Service.PICK_UP, country=NO_ADDRESS.country)
    stocked.do(c.MarkCollected("o1"))
    with pytest.raises(CommandRefused, match="has no address"):
        stocked.do(c.CreateReturn("o1", label=True))
