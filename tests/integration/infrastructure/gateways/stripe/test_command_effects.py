"""Test that the effects described to operators for commands and holds match what the worker then does in Stripe."""

from contextlib import closing

import pytest

from orderwright.application.back_office.orders.commands import CancelOrder, ReleaseOrder
from orderwright.application.back_office.orders.order_status import describe_holds
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.infrastructure.gateways.stripe.metadata import Installation
from tests.kit.shop.stripe_order import AUTOMATIC, TOTAL, OneOrder, capture, refund


@pytest.fixture
def shop(stripe_account):
    with closing(OneOrder(stripe_account)) as shop:
        yield shop


def effect(shop, command, **fields):
    """Run the command and the worker. Return the effect's text without the units."""
    if command is ShipParcel:
        [fields["parcel"]] = shop.picking()
    result = shop.handler.execute(command("o1", **fields), actor="ada")
    shop.run()
    return ", ".join(str(result.effect).split(", ")[len(result.effect.units) :])


@pytest.mark.parametrize(
    ("refunded", "paid", "unpaid"), [(TOTAL, "", "EUR 44.99"), (1000, "use EUR 34.99 already paid, ", "EUR 10.00")]
)
def test_refunded_goods_ship_unpaid(shop, refunded, paid, unpaid):
    refund(shop.account, shop.submit(shop.paid(**AUTOMATIC)), refunded)
    shop.notify()
    [item] = order_items(shop.view("o1"))
    assert f"EUR 44.99 paid, {unpaid} refunded at the provider" in item.problem
    assert f"{unpaid} unpaid" in item.action
    assert "orders cancel" in item.command
    expected = f"{paid}ship goods worth {unpaid} unpaid (refunded or charged back)"
    assert effect(shop, ReleaseOrder, confirm=True) == effect(shop, ShipParcel) == expected
    assert shop.kept() == TOTAL - refunded


@pytest.mark.parametrize(
    ("command", "expected", "kept"),
    [(ShipParcel, "capture EUR 44.99", TOTAL), (CancelOrder, "release EUR 10.00, capture EUR 34.99", 3499)],
)
def test_a_single_capture_waits_for_the_rest(shop, command, expected, kept):
    shop.submit(shop.account.paid(TOTAL))
    assert effect(shop, ShipParcel, lines={2: 1}).startswith("capture EUR 34.99 later")
    assert shop.view("o1").payment.captured_total() == 0
    assert effect(shop, command) == expected
    assert shop.kept() == kept


@pytest.mark.parametrize(
    ("checkout", "action", "amount", "expected"),
    [
        (AUTOMATIC, refund, 1000, "refund EUR 34.99"),
        (AUTOMATIC, refund, TOTAL, ""),
        ({}, capture, TOTAL, "refund EUR 44.99"),
        ({}, capture, 1000, "refund EUR 10.00, reduce the total by EUR 34.99"),
    ],
)
def test_cancelling_refunds_what_is_still_kept(shop, checkout, action, amount, expected):
    action(shop.account, shop.submit(shop.paid(**checkout)), amount)
    shop.notify()
    assert effect(shop, CancelOrder) == expected
    assert shop.kept() == 0


def test_a_partial_cancellation_is_refunded_at_once(shop):
    shop.submit(shop.paid(**AUTOMATIC))
    assert effect(shop, CancelOrder, lines={2: 1}) == "refund EUR 30.00"
    assert shop.kept() == 1499
    assert effect(shop, ShipParcel) == "use EUR 14.99 already paid"
    assert shop.kept() == 1499


def test_an_external_capture_lowers_the_charge(shop):
    capture(shop.account, shop.submit(shop.paid()), 1000)
    shop.notify()
    assert effect(shop, ReleaseOrder) == "try to charge EUR 34.99, use EUR 10.00 already paid"
    assert effect(shop, ShipParcel) == "capture EUR 34.99, use EUR 10.00 already paid"
    assert shop.kept() == TOTAL


def test_the_payment_of_another_order_is_explained_and_not_released(shop, monkeypatch):
    monkeypatch.setattr(Installation, "claim", lambda *_: False)
    shop.submit(shop.paid())
    [item], status = order_items(shop.view("o1")), describe_holds(shop.view("o1"))
    assert status
    assert status.at == shop.store.now() + shop.policy.payment_answer
    assert "belongs to another order" in status.message
    assert (
        f"another order, and EUR 44.99 is due; unshipped units will be cancelled at {format_time(status.at)}"
        in item.problem
    )
    assert item.command == "orderwright orders change o1 --payment-token-file FILE"
    assert effect(shop, CancelOrder) == "reduce the total by EUR 44.99"
