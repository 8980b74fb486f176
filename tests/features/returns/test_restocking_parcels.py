"""A parcel that comes back after the customer was compensated stays listed until staff decide about its goods."""

import pytest

from orderwright import commands as c
from orderwright.domain.process.core.attention_item import Condition
from tests.kit.clerk import Clerk, Facts

CAME_BACK = c.RecordDelivery("o1", parcel=1, outcome="returned", correct=True)
COMPENSATIONS = {
    "claim": [c.ResolveParcel("o1", resolution="refund")],
    "replacement": [c.ResolveParcel("o1", resolution="replace")],
    "lines": [c.RefundOrder("o1", lines={1: 3, 2: 1})],
    "amount": [c.RefundOrder("o1", amount=4000)],
    "both": [c.ResolveParcel("o1", resolution="refund", lines={1: 3}), c.RefundOrder("o1", lines={2: 1})],
}


class GoodsAreBack(Facts):
    def is_true(self, action):
        return action.when is Condition.GOODS_ARE_BACK


@pytest.mark.parametrize("name", COMPENSATIONS)
def test_the_advice_restocks_a_compensated_parcel_without_another_refund_or_email(lost, name):
    for command in COMPENSATIONS[name]:
        lost.do(command)
    assert lost.items() == []
    before = (lost.amounts("refunds"), lost.emails())

    lost.do(CAME_BACK)

    assert Clerk(lost, GoodsAreBack()).work_through("o1") == []
    assert (lost.stock("cup").on_hand, lost.stock("pot").on_hand) == (6, 2)
    assert (lost.amounts("refunds"), lost.emails()) == before


@pytest.mark.parametrize("name", ["claim", "lines"])
def test_a_dismissal_leaves_the_goods_out_of_stock(lost, name):
    lost.do(*COMPENSATIONS[name])
    lost.do(CAME_BACK)
    [key] = lost.items()
    lost.do(c.DismissItem("o1", item=key, note="broken"))
    assert (lost.items(), lost.stock("cup").on_hand) == ([], 3)


def test_staff_who_resolve_a_returned_parcel_without_restocking_are_not_asked_again(lost):
    lost.do(CAME_BACK)
    lost.do(c.ResolveParcel("o1", resolution="refund"))
    assert lost.items() == []


def test_restocking_waits_so_that_its_refund_cannot_hide_the_loss_of_another_parcel(stocked):
    stocked.submit()
    stocked.ship(outcome="returned", lines={1: 1})
    stocked.fill(cup=3, pot=1)
    stocked.ship(outcome=None, lines={1: 1})
    stocked.do(c.RefundOrder("o1", lines={1: 1}))
    assert stocked.items() == []
    stocked.do(c.RecordDelivery("o1", parcel=2, outcome="lost"))
    assert stocked.items() == ["parcel-2"]
    stocked.do(c.ResolveParcel("o1", parcel=2, resolution="refund", earlier_refunds="ignore"))
    assert stocked.items() == ["restock-parcel-1"]
