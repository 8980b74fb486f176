"""With a single-use payment token and a single-capture gateway, one capture must cover all parcels."""

import pytest
from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.order import HoldReason
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.core.context import Context
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.payments.steps import begin_capture, defer_until_payable
from tests.kit.domain.example_order import CUPS_NORTH, captured, make_shop, place, receive_stock, restock, types
from tests.kit.domain.simulation import Pipeline
from tests.kit.orders import CUPS, NOON, POT, an_order, assigned, eur, units
from tests.kit.views import authorized, handed_over, planned


def single_use_shop(*, cancel_unpaid: bool = False, cups: int = 0) -> Pipeline:
    shop = make_shop(cups=cups, one_capture=True)
    shop.policy = Policy(one_capture=True, cancel_unpaid=cancel_unpaid)
    shop.services.one_use = True
    return shop


def captures(shop: Pipeline) -> list[tuple[int, bool]]:
    return [
        (item.amount.amount, item.last) for item in shop.services.requests if isinstance(item, outside.CapturePayment)
    ]


def test_one_capture_pays_for_both_parcels_once_the_last_has_left() -> None:
    shop = single_use_shop()
    place(shop)
    shop.run_until_idle()
    assert (types(shop, "fulfillment-o1+1").count("HandedOver"), captures(shop)) == (1, [])
    restock(shop, CUPS_NORTH, 3)
    view = shop.views["o1"]
    assert (view.order.closed, captured(shop), captures(shop)) == ("delivered", 4499, [(4499, True)])
    assert {parcel: money.amount for parcel, money in view.payment.captured.items()} == {"o1+1": 3499, "o1+2": 1000}
    assert len({receipt.capture for receipt in view.payment.receipts.values()}) == 1
    assert types(shop, "payment-o1").count("AuthorizationStarted") == 1


@pytest.mark.parametrize("cancel_unpaid", [False, True])
def test_shipped_parcel_is_captured_before_expiry_and_the_rest_follows_cancel_unpaid(
    cancel_unpaid: bool,
) -> None:
    shop = single_use_shop(cancel_unpaid=cancel_unpaid)
    place(shop)
    shop.run_until_idle()
    shop.wait(6 * 24 - 1)
    shop.run_until_idle()
    assert captures(shop) == [], "the authorization is still valid"
    shop.wait(1)
    shop.run_until_idle()
    assert captures(shop) == [(3499, False)]
    receive_stock(shop, CUPS_NORTH, 3)
    shop.wait(1)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert [parcel.handed_over for parcel in view.fulfillments.values()] == [True, False]
    if cancel_unpaid:
        assert view.order.closed == "partially_delivered"
        return
    assert list(view.order.holds) == [HoldReason.AWAITING_PAYMENT]
    shop.change_payment_token("o1")
    shop.run_until_idle()
    assert (shop.views["o1"].order.closed, captured(shop)) == ("delivered", 4499)


def test_cancelling_the_remainder_triggers_the_capture() -> None:
    shop = single_use_shop()
    place(shop)
    shop.run_until_idle()
    shop.cancel("o1")
    shop.run_until_idle()
    assert (shop.views["o1"].order.closed, captures(shop)) == ("partially_delivered", [(3499, True)])


def test_rejected_combined_capture_holds_the_order() -> None:
    shop = single_use_shop()
    place(shop)
    shop.run_until_idle()
    shop.services.sql("UPDATE authorizations SET voided_at = at")  # as if voided in the gateway's dashboard
    restock(shop, CUPS_NORTH, 3)
    view = shop.views["o1"]
    assert list(view.order.holds) == [HoldReason.AWAITING_PAYMENT]
    shop.change_payment_token("o1")
    shop.collect("o1", None)
    shop.run_until_idle()
    assert (shop.views["o1"].order.closed, captured(shop)) == ("delivered", 4499)


def free_cups_and_a_pot(price: int) -> OrderView:
    """Return an order with two parcels. The first has the free cups and has shipped."""
    placed = an_order(replace(CUPS, amount=0), replace(POT, amount=price), shipping=0)
    return handed_over(planned(authorized(placed=placed), assigned(1, units(CUPS)), assigned(2, units(POT))))


def test_a_free_parcel_does_not_use_the_only_capture() -> None:
    view = handed_over(free_cups_and_a_pot(3000), 2)
    view = replace(view, payment=replace(view.payment, one_capture=True))
    free = begin_capture(view, JobKey("o1", Step.CAPTURE, 1), Context(now=NOON))
    paid = begin_capture(view, JobKey("o1", Step.CAPTURE, 2), Context(now=NOON))
    assert (free.request, paid.request.amount) == (None, eur(3000))


@pytest.mark.parametrize(("price", "must_wait"), [(0, False), (1, True)])
def test_a_parcel_waits_for_the_capture_of_an_earlier_one_if_any_amount_is_authorized(
    price: int, must_wait: bool
) -> None:
    deferral = defer_until_payable(free_cups_and_a_pot(price), Context(now=NOON, policy=Policy(one_capture=True)))
    assert (deferral is not None) == must_wait
