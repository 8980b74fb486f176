"""A payment made at checkout is voided or refunded even if the order is cancelled before processing starts."""

import pytest

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain.process import Policy
from tests.kit.domain.example_order import make_shop, place, types
from tests.kit.domain.fake_services import FakeServices
from tests.kit.domain.simulation import Pipeline


def cancelled_immediately(*paid_before: str, taken: bool = False) -> Pipeline:
    """Place an order, cancel it before any step runs, and run the pipeline until idle."""
    shop = make_shop()
    shop.policy, shop.services.captures_at_checkout = Policy(paid_before=paid_before), taken
    place(shop)
    shop.command("o1", orders.RequestCancellation(reason=orders.CancelReason.CUSTOMER, note="", by="ann", at=shop.now))
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "cancelled"
    return shop


def test_checkout_authorization_is_voided() -> None:
    shop = cancelled_immediately("tok")
    view = shop.views["o1"]
    assert (view.payment.authorized, view.payment.remainder()) == (view.order.placed.total, 0)
    assert [type(request) for request in shop.services.requests if isinstance(request, outside.PaymentRequest)] == [
        outside.AuthorizePayment,
        outside.VoidPayment,
    ]


def test_checkout_capture_is_refunded() -> None:
    shop = cancelled_immediately("tok", taken=True)
    [refund] = shop.views["o1"].payment.refunds.values()
    assert (refund.is_done(), refund.amount()) == (True, shop.views["o1"].order.placed.total.amount)


def test_token_that_is_not_prepaid_causes_no_gateway_call() -> None:
    assert "payment-o1" not in cancelled_immediately("pi_").log
    assert "payment-o1" not in cancelled_immediately().log


@pytest.mark.parametrize("code", ["customer_must_act", "authorization_voided"])
def test_declined_checkout_payment_places_no_hold(code: str, monkeypatch: pytest.MonkeyPatch) -> None:
    declined = outside.PaymentDeclined(code=code, hard=False)
    monkeypatch.setattr(FakeServices, "_declined", lambda *_: declined)
    shop = cancelled_immediately("tok")
    assert types(shop, "payment-o1") == ["AuthorizationStarted", "AuthorizationDeclined"]
    assert "HoldPlaced" not in types(shop, "order-o1")
