"""The payment status and the public balance of orders that are prepaid, paid elsewhere or charged per parcel."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.order_response import build_order
from orderwright.application.pipeline.projections.envelope import from_recorded
from orderwright.application.pipeline.projections.order_summary import fold_order, project
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.outside import NotifyCustomer
from orderwright.domain.payment import RefundedExternally
from orderwright.domain.process import Policy
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.core.order_view import OrderView, extend
from orderwright.models import OrderBalance
from tests.kit.payments.histories import generate
from tests.kit.payments.scenario import run
from tests.kit.plugins.seeds import run_seed
from tests.kit.shop.shop import Shop

PAYPAL = (SettledElsewhere(by="PayPal", amount=4499),)


@pytest.fixture
def shop():
    with closing(Shop(Policy(sender="person", sync_payments=True, paid_before=("pi_",)))) as shop:
        shop.fill(cup=3)  # the pot, for EUR 30 of EUR 44.99, is backordered
        yield shop


def events_of(store):
    return sorted(store.read_orders(["o1"]), key=lambda recorded: recorded.position)


def order(shop):
    return build_order(events_of(shop.store), lambda *_: "")


def test_a_prepaid_order_is_paid_before_and_after_its_first_parcel(shop):
    shop.submit(payment_token=shop.token("prepaid"))
    assert order(shop).payment_status == "paid"
    shop.ship()
    assert order(shop).payment_status == "paid"
    assert order(shop).balance == OrderBalance(paid=4499, paid_elsewhere=0, returned=0, owed=0, due=0)


def test_a_prepaid_order_whose_only_shipped_parcel_is_refunded_is_partially_refunded(shop):
    shop.submit(payment_token=shop.token("prepaid"))
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1499))
    assert order(shop).payment_status == "partially_refunded"


def test_a_refund_before_shipping_leaves_a_prepaid_order_in_its_stage(shop):
    shop.submit(payment_token=shop.token("prepaid"))
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    assert order(shop).payment_status == "partially_refunded"
    assert order(shop).status == "labelled"
    requests = {request.template: request for request, _ in shop.world.requests(NotifyCustomer)}
    assert requests["lines_cancelled"].details.refunds_difference
    shop.ship()
    assert order(shop).payment_status == "partially_refunded"
    assert order(shop).balance == OrderBalance(paid=4499, paid_elsewhere=0, returned=3000, owed=0, due=0)


def test_an_order_is_partially_paid_while_its_backorder_is_still_to_be_charged(shop):
    shop.submit(payment_token=shop.token("saved card"))
    assert order(shop).payment_status == "authorized"
    shop.ship()
    assert order(shop).payment_status == "partially_paid"
    assert order(shop).balance.due == 3000


def test_a_repayment_changes_the_status_and_the_balance_but_not_the_amounts_of_the_gateway(shop):
    shop.submit(settled=PAYPAL)
    shop.do(c.CancelOrder("o1"))
    assert order(shop).payment_status == "paid"
    assert order(shop).balance.owed == 4499
    shop.do(c.SettleMoneyOwed("o1", item="outside-4499", note="refunded in PayPal"))
    repaid = order(shop)
    assert repaid.payment_status == "refunded"
    assert repaid.balance == OrderBalance(paid=4499, paid_elsewhere=4499, returned=4499, owed=0, due=0)
    assert repaid.captured == repaid.refunded == 0


def test_a_repayment_does_not_advance_the_stage_of_a_preorder(shop):
    shop.submit(settled=PAYPAL, not_before=shop.store.now().replace(year=2100, day=1))
    assert order(shop).status == "authorized"
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    shop.do(c.SettleMoneyOwed("o1", item="outside-3000", note="refunded in PayPal"))
    assert order(shop).payment_status == "partially_refunded"
    assert order(shop).status == "authorized"


def test_an_open_order_is_not_voided_by_a_refund_that_the_provider_reports_before_its_capture():
    history = (
        "manual multicapture saved unpaid too_little oldest clerk: submit; decide lost; new_payment manual; "
        "new_payment stored; webhook; capture 2500 false; stripe_refund; decide lost; appeal; clerk 0; webhook; webhook"
    )
    events = events_of(run(history).store)
    refund = next(index for index, recorded in enumerate(events) if isinstance(recorded.event, RefundedExternally))
    row = fold_order(events[: refund + 1])
    assert (row.paid, row.returned, row.payment) == (0, 2500, "none")


def is_consistent(status, money):
    """Return whether a balance allows the status. Before its first capture, an order may have had an edit refunded."""
    return {
        "paid": not money.awaited and (money.net_paid >= money.goods or not (money.due or money.returned)),
        "awaiting_payment": money.due > 0 and money.net_paid <= 0,
        "partially_paid": money.awaited or not money.returned,
        "partially_refunded": 0 < money.returned < money.paid,
        "refunded": 0 < money.paid <= money.returned,
        "overcharged": money.net_paid > money.goods,
        "voided": not money.returned,
        "written_off": money.written_off > 0,
    }.get(status, True)


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in range(1, 24))])
def test_the_summary_agrees_with_the_balance_in_random_histories(batch):
    first = run_seed() * 1000 + batch * 15
    for seed in range(first, first + 15):
        history = generate(seed, edits=seed % 3 == 0, clerk=seed % 2 == 0)
        events = events_of(run(history).store)
        rows, views = {}, {"o1": OrderView(order_id="o1")}
        for event in events:
            views["o1"] = extend(views["o1"], event.stream, [event.event])
            row = project(rows, [from_recorded(event)], lambda _, views=views: views.values())["o1"]
            money = balance(views["o1"])
            assert (row.paid, row.returned) == (money.paid, money.returned), (history, event)
            assert is_consistent(row.payment, money), (history, event, row.payment, money)
        assert row == fold_order(events), history
        if row.outcome and not (row.outcome == "cancelled" and money.owed):  # such as a gift card's part
            assert row.payment not in {"authorized", "partially_paid"}, history
