"""Tests for order corrections: partial cancellations, lost stock, failed captures, lost parcels and address changes."""

import pytest
from msgspec.structs import replace

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import stock_stream
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.payments import unpaid_parcels
from orderwright.domain.values import Money, Units
from tests.kit.domain.example_order import (
    CUPS_NORTH,
    CUPS_SOUTH,
    captured,
    make_shop,
    place,
    receive_stock,
    restock,
    types,
    work_until,
)
from tests.kit.domain.simulation import START, Pipeline
from tests.kit.orders import CUPS, POT, an_order, example_personal_data

# --- single lines ---


def test_partial_cancellation_ships_and_charges_only_the_remaining_units() -> None:
    shop = make_shop()
    place(shop)
    work_until(shop, lambda: shop.views["o1"].fulfillments)
    shop.cancel_line("o1", 1, 1)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert view.order.closed == "partially_delivered"
    assert view.fulfillments[1].units == (Units(line=1, sku="cup", quantity=2), Units(line=2, sku="pot", quantity=1))
    assert captured(shop) == 1000 * 2 // 3 + 3000 + 499
    assert view.payment.remainder() == 0, "the uncaptured remainder must be voided"
    assert shop.stock(CUPS_NORTH).available() == 1
    [email] = [
        item
        for item in shop.services.requests
        if isinstance(item, outside.NotifyCustomer) and "cancelled" in item.template
    ]
    assert (email.template, dict(email.facts)["lines"]) == ("lines_cancelled", "1 x cup")


def test_cancellation_email_is_unchanged_on_retry() -> None:
    shop = make_shop(cups=0, pots=0)
    place(shop)
    shop.run_until_idle()
    shop.cancel_line("o1", 1, 1)
    work_until(shop, lambda: any(isinstance(call.request, outside.NotifyCustomer) for call in shop.calls.values()))
    [key] = shop.calls
    first = shop.calls[key].request
    shop.kill()
    shop.change_address("o1", "IT")
    request = orders.RequestCancellation(reason=orders.CancelReason.STAFF, note="", by="ann", at=shop.now)
    shop.command("o1", request)
    shop.begin(JobKey("o1", Step.CANCEL, 0, 3))
    shop.begin(key)
    retry = shop.calls[key].request
    # Only the SMTP adapter reads these details. They must use the latest address, and promise no cancelled goods.
    assert first.details.to_follow
    details = replace(first.details, to_follow=(), latest_person=retry.details.latest_person)
    assert retry == replace(first, details=details)


def test_backordered_units_are_cancelled_first() -> None:
    shop = make_shop(cups=1)
    place(shop)
    shop.run_until_idle()
    shop.cancel_line("o1", 1, 1)
    shop.run_until_idle()
    assert shop.stock(CUPS_NORTH).backorders == {"o1": 1}
    restock(shop, CUPS_NORTH, 5)
    assert shop.views["o1"].order.closed == "partially_delivered"
    assert captured(shop) == 1000 * 2 // 3 + 3000 + 499
    assert shop.stock(CUPS_NORTH).on_hand == 4


def test_a_hold_outlasts_the_cancellation_of_a_line() -> None:
    shop = make_shop()
    place(shop)
    shop.hold("o1", orders.HoldReason.OTHER, None)
    shop.cancel_line("o1", 2, 1)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert (list(view.order.holds), view.order.cancelled) == (
        [orders.HoldReason.OTHER],
        (Units(line=2, sku="pot", quantity=1),),
    )


@pytest.mark.parametrize(
    ("line", "quantity", "message"),
    [
        (3, 1, "there is no line 3; the order has lines 1 to 2"),
        (2, 2, "line 2 has 1 cancellable"),
        (1, 4, "line 1 has 3 cancellable"),
    ],
)
def test_cancelling_more_than_ordered_is_rejected(line: int, quantity: int, message: str) -> None:
    request = orders.RequestCancellation(
        reason=orders.CancelReason.CUSTOMER,
        note="",
        by="bob",
        at=START,
        units=(Units(line=line, sku="", quantity=quantity),),
    )
    with pytest.raises(CommandRefused, match=message):
        orders.decide(request, orders.DECIDER.fold([an_order()]))


def test_cancelling_every_line_cancels_the_whole_order() -> None:
    everything = tuple(Units(line=line.number, sku="", quantity=line.quantity) for line in (CUPS, POT))
    request = orders.RequestCancellation(
        reason=orders.CancelReason.CUSTOMER, note="", by="bob", at=START, units=everything
    )
    [event] = orders.decide(request, orders.DECIDER.fold([an_order()]))
    assert isinstance(event, orders.CancellationRequested)
    assert event.units == ()


# --- goods ---


def test_lost_stock_is_reallocated_from_another_warehouse() -> None:
    shop = make_shop()
    receive_stock(shop, CUPS_SOUTH, 3)
    place(shop)
    work_until(shop, lambda: shop.views["o1"].fulfillments)
    shop.lose(CUPS_NORTH, 2)
    assert (shop.stock(CUPS_NORTH).on_hand, shop.stock(CUPS_NORTH).allocated) == (1, 1)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert view.order.closed == "delivered"
    assert shop.stock(CUPS_SOUTH).on_hand == 1
    assert captured(shop) == 4499


def test_lost_stock_is_cancelled_under_the_cancel_remainder_policy() -> None:
    shop = make_shop()
    shop.place(replace(an_order(policy=orders.ShippingPolicy.CANCEL_REMAINDER), placed_at=shop.now))
    work_until(shop, lambda: shop.views["o1"].fulfillments)
    shop.lose(CUPS_NORTH, 3)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert (view.order.closed, view.order.cancelled) == ("partially_delivered", (Units(line=1, sku="cup", quantity=3),))


def test_parcel_is_cancelled_when_all_its_stock_is_lost() -> None:
    shop = make_shop(pots=0)
    receive_stock(shop, stock_stream("south", "pot"), 1)
    place(shop)
    work_until(shop, lambda: len(shop.views["o1"].fulfillments) == 2)
    shop.lose(CUPS_NORTH, 3)
    parcel = next(
        item for item in shop.views["o1"].fulfillments.values() if item.created and item.created.warehouse == "north"
    )
    assert parcel.stood_down
    assert shop.views["o1"].order.to_plan() == (Units(line=1, sku="cup", quantity=3),)


# --- money ---


def test_single_capture_gateway_reauthorizes_before_the_next_parcel() -> None:
    shop = make_shop(cups=0, one_capture=True)
    place(shop)
    shop.run_until_idle()
    assert captured(shop) == 3499
    restock(shop, CUPS_NORTH, 3)
    view = shop.views["o1"]
    assert (view.order.closed, captured(shop)) == ("delivered", 4499)
    assert not view.payment.capture_failed
    money = types(shop, "payment-o1")
    assert money.count("AuthorizationStarted") == 2
    assert money.count("CaptureFailed") == 0


def shipped_but_unpaid() -> Pipeline:
    """Return a pipeline whose second capture failed because `one_capture` was not configured."""
    shop = make_shop(cups=0, one_capture=True, configured=False)
    place(shop)
    shop.run_until_idle()
    restock(shop, CUPS_NORTH, 3)
    assert unpaid_parcels.unpaid_parcel_numbers(shop.views["o1"]) == [2]
    assert shop.views["o1"].order.holds
    assert not shop.views["o1"].order.closed
    return shop


@pytest.mark.parametrize(("how", "by_gateway"), [(None, 4499), ("elsewhere", 3499), ("written_off", 3499)])
def test_operator_can_recollect_settle_or_write_off_an_unpaid_parcel(
    how: payments.Settlement | None, by_gateway: int
) -> None:
    shop = shipped_but_unpaid()
    shop.collect("o1", how)
    shop.run_until_idle()
    view = shop.views["o1"]
    assert (view.order.closed, captured(shop)) == ("delivered", by_gateway)
    assert sum(money.amount for money in view.payment.settled.values()) == 4499 - by_gateway


def test_paid_order_cannot_be_collected_again() -> None:
    shop = make_shop()
    place(shop)
    shop.run_until_idle()
    for collect in (
        lambda: unpaid_parcels.reauthorize(shop.views["o1"], by="ann", note="", now=shop.now),
        lambda: unpaid_parcels.settle(shop.views["o1"], "elsewhere", by="ann", note="", now=shop.now),
    ):
        with pytest.raises(CommandRefused, match="no shipped parcel with a failed payment"):
            collect()


def test_a_card_that_is_declined_after_a_long_wait_may_be_replaced_by_another() -> None:
    shop = make_shop(cups=0, one_capture=True)
    place(shop)
    shop.run_until_idle()
    shop.services.refuses_cards = True
    restock(shop, CUPS_NORTH, 3)
    view = shop.views["o1"]
    assert list(view.order.holds) == [orders.HoldReason.AWAITING_PAYMENT]
    assert not view.order.cancelling
    with pytest.raises(CommandRefused, match="no shipped parcel with a failed payment"):
        unpaid_parcels.reauthorize(view, by="ann", note="", now=shop.now)
    shop.services.refuses_cards = False
    shop.change_payment_token("o1")
    shop.run_until_idle()
    assert (shop.views["o1"].order.closed, captured(shop)) == ("delivered", 4499)
    tokens = [item.token for item in shop.services.requests if isinstance(item, outside.AuthorizePayment)]
    assert tokens[:2] == ["tok", "tok"]
    assert tokens[2] != "tok"


# --- parcels and addresses ---


@pytest.mark.parametrize("fate", ["lost", "returned"])
def test_lost_or_returned_order_closes_as_undelivered(fate: str) -> None:
    shop = make_shop()
    shop.services.fate = fate
    place(shop)
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "undelivered"
    assert captured(shop) == 4499, "an undelivered parcel is not refunded automatically"


def test_order_resumes_after_a_rejected_address_is_corrected() -> None:
    shop = make_shop()
    shop.services.refuses_labels = True
    place(shop)
    shop.run_until_idle()
    assert list(shop.views["o1"].order.holds) == [orders.HoldReason.INCORRECT_ADDRESS]
    shop.services.refuses_labels = False
    shop.change_address("o1", "NO")
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "delivered"
    assert types(shop, "order-o1").count("RiskAssessed") == 2
    assert [item.person for item in shop.services.requests if isinstance(item, outside.BuyLabel)] == [
        example_personal_data(),
        example_personal_data("NO"),
    ]


def test_address_change_replaces_the_label() -> None:
    shop = make_shop()
    place(shop)
    work_until(shop, lambda: shop.views["o1"].fulfillments.get(1) and shop.views["o1"].fulfillments[1].tracking)
    shop.change_address("o1", "IT")
    shop.run_until_idle()
    labels = [
        type(item).__name__
        for item in shop.services.requests
        if isinstance(item, outside.BuyLabel | outside.RefundLabel)
    ]
    assert labels == ["BuyLabel", "RefundLabel", "BuyLabel"]
    assert shop.views["o1"].order.closed == "delivered"


def test_label_retry_uses_the_original_address() -> None:
    shop = make_shop()
    place(shop)
    work_until(shop, lambda: any(isinstance(call.request, outside.BuyLabel) for call in shop.calls.values()))
    [key] = [key for key, call in shop.calls.items() if isinstance(call.request, outside.BuyLabel)]
    first = shop.calls[key].request
    shop.kill()
    shop.change_address("o1", "IT")
    shop.begin(key)
    assert shop.calls[key].request == first
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "delivered"


def test_address_cannot_change_after_handover() -> None:
    shop = make_shop()
    place(shop)
    shop.run_until_idle()
    change = orders.ChangeShippingAddress(
        person=example_personal_data(), country="IT", by="ann", at=shop.now, handed_over=shop.views["o1"].handed_over()
    )
    with pytest.raises(CommandRefused, match="everything was handed over"):
        orders.decide(change, shop.views["o1"].order)
    assert Money(amount=4499, currency="EUR") == shop.views["o1"].payment.authorized
