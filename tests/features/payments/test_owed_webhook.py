"""What webhooks tell a storefront that takes its own payments: how much it owes, and who caused that."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.outgoing_webhooks import debt_changes
from orderwright.domain.outside import PaymentDeclined, RiskVerdict
from tests.kit.shop.shop import Shop
from tests.kit.shop.storefront import TOTAL, place_paid_order, webhooks


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.restart(storefront_repays=True)
        shop.fill(cup=9)
        yield shop


def act(shop, actor, command):
    shop.handler.execute(command, actor=actor)
    shop.work()


def owed(shop, *fields):
    return [tuple(data[field] for field in fields) for _, data in webhooks(shop, "payment.owed")]


def cancellations(shop):
    return [(data["reason"], data["actor"]) for _, data in webhooks(shop, "order.cancelled")]


def test_each_change_states_the_whole_open_amount_and_its_item(shop):
    place_paid_order(shop)
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.EditOrder("o1", remove={1: 1}))
    shop.do(c.SettleMoneyOwed("o1", item="outside-2222", amount=2000, note="paid"))
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=55))
    shop.do(c.WithdrawRefund("o1", number=1))
    shop.take_back("o1", {1: 1})
    shop.do(c.SettleMoneyOwed("o1", item="outside-3333-1", amount=0, keep_rest=True, note="a fee"))
    assert owed(shop, "amount", "item") == [
        (1111, "outside-1111"),
        (2222, "outside-2222"),
        (222, "outside-2222-1"),
        (277, "outside-2277-1"),
        (222, "outside-2222-1"),
        (1333, "outside-3333-1"),
        (0, None),
    ]
    assert set(owed(shop, "currency", "needs_review")) == {("EUR", False)}


def test_the_debt_follows_the_cancellation_that_causes_it(shop):
    place_paid_order(shop)
    shop.do(c.CancelOrder("o1"))
    types = [name for name, _ in webhooks(shop, "*")]
    assert types == ["order.accepted", "order.cancelled", "payment.owed", "order.closed"]


def test_a_refund_through_the_gateway_is_not_owed(shop):
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
    shop.ship()
    act(shop, "api:storefront", c.RefundOrder("o1", amount=500))
    actors = [(name, data["actor"]) for name, data in webhooks(shop, "payment.*")]
    assert actors == [("payment.captured", "orderwright"), ("payment.refunded", "api:storefront")]


def test_an_amount_that_staff_may_still_lower_needs_review_until_they_answer(shop):
    place_paid_order(shop)
    shop.do(c.RefundOrder("o1", amount=1111))
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    [question] = [key for key in shop.items() if key.startswith("cancelled-")]
    shop.do(c.DecideRefund("o1", item=question, earlier_refunds="ignore"))
    assert owed(shop, "amount", "needs_review") == [(1111, False), (2222, True), (2222, False)]


def test_a_refund_that_staff_chose_to_repay_themselves_needs_review(shop):
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=500, outside_gateway=True))
    assert owed(shop, "amount", "needs_review") == [(500, True)]


@pytest.mark.parametrize(
    ("stored", "sent"),
    [
        ("api:storefront", "api:storefront"),
        ("web:ada", "staff"),
        ("cli:ada", "staff"),
        ("customer", "customer"),
        ("shop:main", "shop"),
        ("ada@example.com", "program"),
    ],
)
def test_a_change_names_its_requester_but_no_person(shop, stored, sent):
    place_paid_order(shop)
    act(shop, stored, c.HoldOrder("o1"))
    act(shop, stored, c.EditOrder("o1", remove={1: 1}))
    act(shop, stored, c.CancelOrder("o1"))
    actors = {(name, data["actor"]) for name, data in webhooks(shop, "order.held", "order.edited", "order.cancelled")}
    assert actors == {("order.held", sent), ("order.edited", sent), ("order.cancelled", sent)}
    assert owed(shop, "amount", "actor") == [(1111, sent), (TOTAL, sent)]
    assert [data["actor"] for _, data in webhooks(shop, "order.closed")] == ["orderwright"]


@pytest.mark.parametrize(
    ("first", "last", "sent"), [("web:ada", "api:storefront", "api:storefront"), ("api:storefront", "web:ada", "staff")]
)
def test_merged_cancellations_name_the_last_requester(shop, first, last, sent):
    place_paid_order(shop)
    with shop.delaying("o1"):
        act(shop, first, c.CancelOrder("o1", lines={1: 1}))
        act(shop, last, c.CancelOrder("o1", lines={1: 1}, confirm=True))
    assert cancellations(shop) == [("customer", sent)]
    assert owed(shop, "amount", "actor") == [(2222, sent)]


def test_orderwright_is_the_actor_if_the_risk_service_rejects_the_order(shop):
    shop.world.services.risk.assess = lambda _request: RiskVerdict(decision="reject", score=99)
    place_paid_order(shop)
    assert cancellations(shop) == [("fraud", "orderwright")]
    assert owed(shop, "amount", "actor") == [(TOTAL, "orderwright")]


@pytest.mark.parametrize("hard", [True, False])
def test_orderwright_is_the_actor_if_a_declined_payment_cancels_the_order(shop, hard):
    shop.world.services.payments.authorize = lambda _request: PaymentDeclined(code="card_declined", hard=hard)
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
    shop.advance(days=4)
    assert cancellations(shop) == [("declined", "orderwright")]


def test_orderwright_is_the_actor_if_a_hold_expires_whoever_placed_it(shop):
    place_paid_order(shop)
    act(shop, "api:storefront", c.CancelOrder("o1", lines={1: 1}))
    act(shop, "api:storefront", c.HoldOrder("o1", until=shop.store.now() + timedelta(hours=1)))
    shop.advance(hours=1)
    assert cancellations(shop) == [("customer", "api:storefront"), ("expired", "orderwright")]
    assert owed(shop, "amount", "actor") == [(1111, "api:storefront"), (TOTAL, "orderwright")]


@pytest.mark.parametrize("shipping_policy", ["ship-partial", "cancel-remainder"])
def test_orderwright_is_the_actor_if_missing_stock_cancels_the_rest_of_an_order(shop, shipping_policy):
    with shop.delaying("o1"):
        shop.order({"sku": "pot", "quantity": 2, "amount": 2000}, shipping_policy=shipping_policy)
        act(shop, "api:storefront", c.CancelOrder("o1", lines={1: 1}))
    shop.advance(days=31)
    assert cancellations(shop) == [("customer", "api:storefront"), ("inventory", "orderwright")]


def test_an_order_whose_debt_cannot_be_calculated_stops_no_other_webhook(shop, monkeypatch):
    place_paid_order(shop)
    shop.do(c.CancelOrder("o1"))
    monkeypatch.setattr(debt_changes, "money_owed_payload", lambda _view: 1 / 0)
    assert [name for name, _ in webhooks(shop, "*")] == ["order.accepted", "order.cancelled", "order.closed"]
