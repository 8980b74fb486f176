"""Several holders can hold one order, and a named hold ends only with a release by its name."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import CommandRefused
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.commands import CancelOrder, ChangePaymentToken, HoldOrder, ReleaseOrder
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.manager import react
from tests.kit.shop.shop import Shop


@pytest.fixture
def do(shop):
    shop.place("o1")
    return lambda kind, actor="support", **fields: shop.handler.execute(kind("o1", **fields), actor=actor)


def names(shop):
    holds = shop.view("o1").order.holds
    assert sorted(fold_order(shop.store.read_orders(["o1"])).holds) == sorted(hold.reason for hold in holds.values())
    return list(holds)


def test_two_unnamed_holds_with_different_notes_are_separate(shop, do):
    do(HoldOrder, note="legal")
    assert do(HoldOrder, note="address").applied
    assert not do(HoldOrder, note="address").applied
    assert names(shop) == ["OTHER", "OTHER-2"]


def test_one_of_two_unnamed_holds_is_released_by_its_generated_name(shop, do):
    do(HoldOrder, "legal", note="legal")
    do(HoldOrder, "support", note="address")
    do(ReleaseOrder, "support", name="OTHER-2")
    assert names(shop) == ["OTHER"]


def test_a_release_without_a_name_ends_no_named_hold(shop, do):
    do(HoldOrder, name="legal")
    for fields in ({}, {"reason": "OTHER"}):
        with pytest.raises(CommandRefused, match="released only by its name; specify one of legal"):
            do(ReleaseOrder, **fields)
    do(HoldOrder, reason="INCORRECT_ADDRESS")
    assert do(ReleaseOrder, reason="INCORRECT_ADDRESS").events == ("HoldReleased",)
    repeated = do(ReleaseOrder)
    assert (repeated.status, repeated.notice, names(shop)) == (
        "no_change",
        "the order is still on hold: legal",
        ["legal"],
    )


def test_a_release_with_a_wrong_name_or_reason_is_refused_and_a_repeat_is_not(do):
    do(HoldOrder, name="legal")
    with pytest.raises(CommandRefused, match="no hold named legl; its holds are legal"):
        do(ReleaseOrder, name="legl")
    with pytest.raises(CommandRefused, match="has the reason OTHER"):
        do(ReleaseOrder, name="legal", reason="INCORRECT_ADDRESS")
    assert [do(ReleaseOrder, name="legal").status for _ in range(2)] == ["applied", "no_change"]


@pytest.mark.parametrize("kind", [HoldOrder, ReleaseOrder])
@pytest.mark.parametrize("name", ["", "two words", "1st", "a" * 41, "legal\n"])
def test_an_invalid_name_is_refused(kind, name):
    with pytest.raises(CommandRefused, match="name: must be"):
        kind("o1", name=name)


def test_a_new_payment_method_releases_every_unnamed_payment_hold_and_no_named_one(shop, do):
    do(HoldOrder, reason="AWAITING_PAYMENT", name="invoice")
    do(HoldOrder, reason="AWAITING_PAYMENT")
    do(HoldOrder, reason="AWAITING_PAYMENT", note="reminded")
    do(ChangePaymentToken, token="tok_new")
    assert names(shop) == ["invoice"]


def test_each_hold_has_its_own_deadline_which_a_repeat_cannot_change(shop, do):
    first, second = (shop.store.now() + timedelta(days=days) for days in (1, 2))
    do(HoldOrder, name="legal", until=first)
    do(HoldOrder, name="export", until=second)
    assert do(HoldOrder, name="legal", until=first).status == "no_change"
    for until in (second, None):
        with pytest.raises(CommandRefused, match="already has this hold, with the deadline"):
            do(HoldOrder, name="legal", until=until)
    do(ReleaseOrder, name="legal")
    assert [job.due for job in react(shop.view("o1"), Policy()) if job.key.step is Step.EXPIRE] == [second]


def test_the_deadline_of_a_named_hold_cancels_the_order():
    with closing(Shop()) as shop:
        shop.submit()
        shop.do(HoldOrder("o1"))
        shop.do(HoldOrder("o1", name="legal", until=shop.store.now() + timedelta(hours=1)))
        shop.store.clock.advance(timedelta(hours=1))
        shop.work()
        assert shop.view("o1").order.cancel_reason == "expired"


def test_a_cancellation_ends_every_hold(shop, do):
    do(HoldOrder, name="legal")
    do(CancelOrder)
    assert (names(shop), do(ReleaseOrder, name="legal").status) == ([], "no_change")
