"""A release ends one hold, so that it never ends the wait for a payment by accident."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import KeyConflict
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason
from tests.kit.shop.bundles import CUP, SHIPPING
from tests.kit.shop.shop import Shop

TRANSFER = [{"by": "Transfer", "amount": CUP["amount"] + SHIPPING, "paid_later": True}]


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=3)
        shop.order(CUP, payment=None, settled=TRANSFER, wait_for_payment=True)
        yield shop


def holds(shop):
    return list(shop.view("o1").order.holds)


def refusal(shop, command):
    with pytest.raises(CommandRefused) as raised:
        shop.handler.execute(command, actor="staff")
    return raised.value


@pytest.mark.parametrize("name", [None, "legal"])
def test_a_release_that_matches_several_holds_is_refused_and_names_them(shop, name):
    shop.do(c.HoldOrder("o1", note="customer called", name=name))
    error = refusal(shop, c.ReleaseOrder("o1", confirm=True))
    assert error.code == "hold_required"
    assert error.reason.endswith(f"AWAITING_PAYMENT, {name or 'OTHER'}")
    shop.do(c.ReleaseOrder("o1", name=name or "OTHER"))
    assert holds(shop) == ["AWAITING_PAYMENT"]


def test_a_reason_must_also_select_one_hold(shop):
    for note in ("customer called", "address unclear"):
        shop.do(c.HoldOrder("o1", note=note))
    assert refusal(shop, c.ReleaseOrder("o1", reason=HoldReason.OTHER)).code == "hold_required"


@pytest.mark.parametrize("command", [c.ReleaseOrder("o1", name="OTHER"), c.ReleaseOrder("o1", reason=HoldReason.OTHER)])
def test_repeating_the_release_of_a_chosen_hold_changes_nothing(shop, command):
    shop.do(c.HoldOrder("o1"))
    assert [shop.do(command).applied for _ in range(2)] == [True, False]
    assert holds(shop) == ["AWAITING_PAYMENT"]


@pytest.mark.parametrize("fields", [{}, {"reason": HoldReason.AWAITING_PAYMENT}, {"name": "AWAITING_PAYMENT"}])
def test_a_release_without_the_transfer_needs_confirmation_and_names_the_open_amount(shop, fields):
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=500))
    error = refusal(shop, c.ReleaseOrder("o1", **fields))
    assert (error.code, [value.amount for value in error.values]) == ("confirmation_required", [1090])


def test_a_repeated_release_needs_confirmation_to_end_a_later_hold(shop):
    shop.do(c.ReleaseOrder("o1", confirm=True))
    shop.handler.execute(c.HoldOrder("o1", note="check the address"), actor="colleague")
    assert refusal(shop, c.ReleaseOrder("o1")).code == "confirmation_required"
    assert shop.do(c.ReleaseOrder("o1", confirm=True)).applied


def test_a_release_that_names_no_hold_needs_confirmation_only_for_a_day_after_another(shop):
    shop.do(c.ReleaseOrder("o1", confirm=True))
    shop.handler.execute(c.HoldOrder("o1"), actor="colleague")
    assert refusal(shop, c.ReleaseOrder("o1")).code == "confirmation_required"
    assert shop.do(c.ReleaseOrder("o1"), key="new", dry_run=True).applied
    shop.advance(hours=25)
    assert shop.do(c.ReleaseOrder("o1")).applied


def test_a_key_does_not_release_another_hold(shop):
    shop.do(c.HoldOrder("o1"))
    shop.do(c.ReleaseOrder("o1", name="OTHER"), key="k")
    with pytest.raises(KeyConflict):
        shop.do(c.ReleaseOrder("o1", name="AWAITING_PAYMENT"), key="k")
    assert holds(shop) == ["AWAITING_PAYMENT"]
