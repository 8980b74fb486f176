"""Money that the checkout has reserved or taken goes back, however soon the order ends."""

import pytest

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain.process import Policy
from tests.domain.outside_world import OutsideWorld
from tests.domain.process.test_corrections import a_shop, place, types
from tests.domain.simulation import Pipeline


def ended_at_once(*paid_before: str, taken: bool = False) -> Pipeline:
    """The customer thinks better of it before anybody has looked at the order."""
    shop = a_shop()
    shop.policy, shop.world.takes_at_once = Policy(paid_before=paid_before), taken
    place(shop)
    shop.command("o1", orders.RequestCancellation(reason=orders.CancelReason.CUSTOMER, note="", by="ann", at=shop.now))
    shop.settle()
    assert shop.views["o1"].order.closed == "cancelled"
    return shop


def test_what_the_checkout_has_reserved_is_freed() -> None:
    shop = ended_at_once("tok")
    view = shop.views["o1"]
    assert (view.payment.authorized, view.payment.remainder()) == (view.order.placed.total, 0)
    assert [type(one) for one in shop.world.acted if isinstance(one, outside.PaymentRequest)] == [
        outside.AuthorizePayment,
        outside.VoidPayment,
    ]


def test_what_it_has_taken_is_refunded() -> None:
    shop = ended_at_once("tok", taken=True)
    [refund] = shop.views["o1"].payment.refunds.values()
    assert (refund.is_done(), refund.amount()) == (True, shop.views["o1"].order.placed.total.amount)


def test_a_card_that_is_only_named_is_left_alone() -> None:
    assert "payment-o1" not in ended_at_once("pi_").log
    assert "payment-o1" not in ended_at_once().log


@pytest.mark.parametrize("code", ["customer_must_act", "authorization_voided"])
def test_where_nothing_was_paid_nobody_is_asked_to(code: str, monkeypatch: pytest.MonkeyPatch) -> None:
    declined = outside.PaymentDeclined(code=code, hard=False)
    monkeypatch.setattr(OutsideWorld, "_declined", lambda *_: declined)
    shop = ended_at_once("tok")
    assert types(shop, "payment-o1") == ["AuthorizationStarted", "AuthorizationDeclined"]
    assert "HoldPlaced" not in types(shop, "order-o1")
