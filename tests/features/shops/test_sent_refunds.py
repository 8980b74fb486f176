"""Test that a refund which staff approve here is paid through WooCommerce once, or else left to a person."""

import pytest

from orderwright import commands as c
from orderwright.application.connectors.shops import refund_requests
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.process.accounts import balance
from tests.kit.servers.woocommerce import GATEWAY_OUTCOMES
from tests.kit.shop.connected import STAFF

UNCONFIRMED = "The shop did not confirm a refund that Orderwright requested"


@pytest.fixture
def platform():
    return "woocommerce"


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF, send_refunds=True, publish_stock=True, include_unpaid=True)


def returned(shop, units=None, *, method="", **terms):
    """Ship an order, and approve the refund of one unit that has come back."""
    order = shop.order(units or {"CUP": 2}, method=method)
    shop.ship(order)
    shop.settle()
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund", **terms)
    return order


def paid(shop, order):
    return shop.fake.ledger[int(order)]


def test_a_settled_return_is_refunded_with_exact_amounts_and_without_a_restock(shop):
    order = returned(shop)
    assert [tuple(entry) for entry in shop.preview() if entry.action == "refund"] == [(order, "refund", "EUR 9.95")]
    assert not shop.fake.refund_requests
    assert (order, "refund", "EUR 9.95") in shop.sync()
    line = shop.fake.orders[int(order)]["line_items"][0]["id"]
    item = {"id": line, "quantity": 1, "refund_total": 8.36, "refund_tax": [{"id": 1, "refund_total": 1.59}]}
    flags = {"api_refund": True, "api_restock": False}
    assert shop.fake.refund_requests == [
        {"amount": "9.95", "reason": f"Orderwright {order}-1", "line_items": [item], **flags}
    ]
    shop.advance(600)
    shop.sync(since=shop.start)
    assert (paid(shop, order), shop.problems(), shop.fake.available("CUP")) == ([995], [], 19)


@pytest.mark.parametrize(("terms", "amount"), [({"fee": 200}, 795), ({"shipping": True}, 1485)])
def test_the_lines_of_a_refund_add_up_to_its_amount(shop, terms, amount):
    order = returned(shop, **terms)
    shop.settle()
    [request] = shop.fake.refund_requests
    parts = [part["refund_total"] for item in request["line_items"] for part in (item, *item["refund_tax"])]
    assert (paid(shop, order), round(sum(parts) * 100), shop.problems()) == ([amount], amount, [])


def test_each_cancellation_is_refunded_and_ends_the_order_in_the_shop(shop):
    order = shop.order({"CUP": 2, "TEA": 1})
    effect = shop.execute(c.CancelOrder, order, lines={1: 1}).effect
    assert (effect.owed, effect.refunded.amount, effect.refund_condition) == (None, 995, "through the shop")
    shop.settle()
    assert (shop.fake.wanted(order), shop.unshipped(order)) == ({"CUP": 1, "TEA": 1},) * 2
    shop.execute(c.CancelOrder, order)
    shop.settle()
    assert (paid(shop, order), shop.fake.state(order), shop.problems()) == ([995, 1984], "ended", [])
    assert shop.fake.available("CUP") == 20


def test_the_refund_of_a_shipped_unit_does_not_stop_the_rest_of_its_line(shop):
    order = shop.order({"CUP": 2})
    shop.ship(order, lines={1: 1})
    shop.settle()
    shop.execute(c.CreateReturn, order)
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund")
    shop.settle()
    assert (paid(shop, order), shop.unshipped(order), shop.problems()) == ([995], {"CUP": 1}, [])


def with_goodwill_from_a_card(shop, *amounts):
    """Add a line of EUR 20.00 that a card pays, ship the cups, and refund the amounts to that card."""
    order = shop.order({"CUP": 2})
    shop.execute(c.EditOrder, order, add=[c.NewLine(sku="TEA", quantity=1, amount=2000)], payment="tok_second")
    shop.settle()
    shop.ship(order, lines={1: 2})
    shop.settle()
    for amount in amounts:
        shop.execute(c.RefundOrder, order, amount=amount)
        shop.settle()
    return order


def test_goodwill_that_lapsed_in_an_earlier_release_is_listed_and_not_sent(shop, monkeypatch):
    order = with_goodwill_from_a_card(shop, 300, 400)
    with monkeypatch.context() as release_0_5_0:
        release_0_5_0.setattr(balance, "beyond_gateway", lambda *_: 0)
        release_0_5_0.setattr(refund_requests, "beyond_gateway", lambda *_: 0)
        shop.execute(c.CancelOrder, order)
        shop.settle()
        assert shop.problems() == []
    before_sync = shop.problems()
    shop.sync(since=shop.start)
    assert shop.fake.refund_requests == []
    assert before_sync == shop.problems() == ["EUR 7.00 is owed to the customer after a cancellation or refund"]


def test_a_cancellation_that_leaves_goodwill_to_staff_announces_no_refund_through_the_shop(shop):
    order = with_goodwill_from_a_card(shop, 900, 1100)
    effect = shop.execute(c.CancelOrder, order).effect
    shop.settle()
    assert (effect.refunded, shop.fake.refund_requests) == (None, [])
    assert shop.problems() == ["EUR 20.00 is owed to the customer after a cancellation or refund"]


def test_a_cancellation_that_also_refunds_a_card_asks_for_no_manual_refund(shop):
    order = shop.order({"CUP": 2})
    shop.execute(c.EditOrder, order, add=[c.NewLine(sku="TEA", quantity=1, amount=2000)], payment="tok_second")
    shop.settle()
    effect = shop.execute(c.CancelOrder, order).effect
    shop.settle()
    assert (effect.owed, effect.refunded.amount) == (None, 2000 + sum(paid(shop, order)))
    assert "in two parts: through the shop, and through the gateway" in str(effect)
    assert shop.problems() == []


def test_a_second_debt_waits_for_the_outcome_of_the_first_refund(shop):
    shop.fake.gateway = iter(["pays_late", "pays"]).__next__
    order = returned(shop)
    shop.settle()
    shop.execute(c.RefundOrder, order, lines={1: 1})
    shop.settle()
    assert len(shop.fake.refund_requests) == 1
    shop.fake.finish_delayed()
    shop.advance(30)
    shop.settle()
    assert (paid(shop, order), shop.problems()) == ([995, 995], [])


@pytest.mark.parametrize("outcome", GATEWAY_OUTCOMES)
def test_only_a_confirmed_refund_counts_and_none_is_sent_again(shop, outcome):
    shop.fake.gateway = lambda: outcome
    order = returned(shop)
    shop.settle()
    assert shop.problems() == ([] if outcome == "pays" else ["EUR 9.95 is being refunded through the shop"])
    shop.fake.finish_delayed()
    shop.advance(400)
    shop.settle()
    if outcome not in {"pays", "pays_late"}:
        [item] = shop.items()
        assert (item.action.startswith(UNCONFIRMED), item.actions[0].amount) == (True, None)
        shop.fake.delete_unpaid_refunds(order)
        shop.fake.refund(order, {"CUP": 1}, restock=False, manually=bool(paid(shop, order)))
        shop.settle()
    assert (paid(shop, order), len(shop.fake.refund_requests), shop.problems()) == ([995], 1, [])


def test_a_request_that_the_shop_rejects_is_listed_at_once(shop):
    order = returned(shop)
    shop.fake.can_write = False
    for _ in range(2):
        shop.settle()
        assert (paid(shop, order), shop.problems()) == (
            [],
            ["EUR 9.95 is owed to the customer after a cancellation or refund"],
        )


def test_a_crash_after_the_intent_leaves_the_refund_to_a_person(shop, monkeypatch):
    def crash(*_):
        raise SystemExit

    order = returned(shop)
    with monkeypatch.context() as patch, pytest.raises(SystemExit):  # noqa: PT012 - the crash ends the pass
        patch.setattr(shop.connector.calls.api, "refund", crash)
        shop.sync()
    shop.advance(400)
    shop.settle()
    assert (paid(shop, order), shop.items()[0].action.startswith(UNCONFIRMED)) == ([], True)


def test_no_refund_is_sent_unless_its_intent_is_known_to_be_stored(shop, monkeypatch):
    update = shop.connector.queue.orders.update

    def lose_commit_reply(*arguments, may_refund=False, **options):
        outcome = update(*arguments, may_refund=may_refund, **options)
        if may_refund:
            raise StoreUnavailable("the connection was lost")
        return outcome

    order = returned(shop)
    monkeypatch.setattr(shop.connector.queue.orders, "update", lose_commit_reply)
    with pytest.raises(StoreUnavailable):
        shop.sync()
    shop.settle()
    assert paid(shop, order) == []


def test_a_refund_by_staff_before_any_request_of_the_pass_is_not_doubled(shop):
    """Staff refund just before the first request, the second one, and so on. The last is the refund itself."""
    for moment in range(1, 30):
        order = returned(shop, {"TEA": 2} if moment % 2 else {"CUP": 2})
        sku = "TEA" if moment % 2 else "CUP"
        requests = []

        def refund_by_staff(request, order=order, sku=sku, moment=moment, requests=requests):
            requests.append(request)
            if len(requests) == moment:
                shop.fake.refund(order, {sku: 1}, restock=False)
            return ""

        shop.fake.fault = refund_by_staff
        shop.sync(poll=False)
        shop.fake.fault = lambda _request: ""
        shop.settle()
        if requests[moment - 1].method == "POST" and "/refunds" in requests[moment - 1].target:
            break
        assert (len(paid(shop, order)), shop.problems(order), shop.fake.refund_requests) == (1, [], [])
    assert "so the customer may have been paid twice" in shop.problems(order)[0]


@pytest.mark.parametrize("cause", ["cancelled in the shop", "earlier refund", "older debt", "on hold", "transfer"])
def test_a_debt_that_staff_may_be_paying_is_left_to_them_for_good(shop, cause):
    order = shop.order({"CUP": 3}, method="bacs" if cause == "transfer" else "")
    if cause == "cancelled in the shop":
        shop.fake.cancel(order)
    else:
        if cause == "earlier refund":
            shop.fake.refund(order, amount=150)
        elif cause == "older debt":
            shop.fake.set_quantity(order, "CUP", 2)
        elif cause == "on hold":
            shop.fake.hold(order)
        shop.settle()
        shop.execute(c.CancelOrder, order, lines={1: 1})
    shop.settle()
    if cause == "on hold":
        shop.fake.hold(order, held=False)
    shop.advance(600)
    shop.settle()
    assert not shop.fake.refund_requests
    assert "is owed to the customer" in shop.problems(order)[0]


@pytest.mark.parametrize("platform", ["woocommerce", "shopify"])
def test_the_item_names_the_goods_and_links_to_the_shop(connect_in_memory, platform):
    shop = connect_in_memory(settings=STAFF, send_refunds=platform == "shopify")
    order = returned(shop, {"CUP": 2, "TEA": 1})
    shop.settle()
    [item] = shop.items()
    page = f"wp-admin/post.php?post={order}&action=edit" if platform == "woocommerce" else f"admin/orders/{order}"
    assert f"Refund it in the shop ({shop.fake.url}/{page})" in item.action
    assert ("It is for 1 x CUP;" in item.action, item.actions[1].name) == (True, "open_in_shop")
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    shop.execute(c.RefundOrder, order, lines={2: 1}, shipping=True)
    assert "It is for 1 x TEA and the shipping;" in shop.items()[0].action


def test_turning_the_setting_on_pays_only_new_debts(connect):
    shop = connect(settings=STAFF)
    seen = returned(shop)
    shop.settle()
    unseen = returned(shop)
    shop.open(shop.values, {"send_refunds": True})
    new = returned(shop)
    assert {item.order_id for item in shop.items()} == {seen, unseen}  # the list omits a refund in progress
    shop.advance(700)
    assert shop.problems(new) == ["EUR 9.95 is being refunded through the shop"]
    shop.sync(since=shop.start)
    assert [paid(shop, order) for order in (seen, unseen, new)] == [[], [], [995]]
    assert {item.order_id for item in shop.items()} == {seen, unseen}


@pytest.mark.parametrize("outcome", ["pays", "pays_with_error"])
def test_a_restore_from_before_the_request_does_not_repeat_it(connect, outcome):
    shop = connect(settings=STAFF, send_refunds=True)
    shop.fake.gateway = lambda: outcome
    order = returned(shop)
    backup = shop.back_up()
    shop.settle()
    shop.restore(backup)
    shop.advance(60)
    shop.settle()
    assert (paid(shop, order), len(shop.fake.refund_requests)) == ([995], 1)
    assert [item.action.startswith(UNCONFIRMED) for item in shop.items()] == ([] if outcome == "pays" else [True])


def test_a_refund_in_the_shop_lowers_the_limit_and_raises_the_question(shop):
    order = shop.order({"CUP": 2})
    shop.ship(order)
    shop.settle()
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    with pytest.raises(CommandRefused, match="already got money back"):
        shop.execute(c.RefundOrder, order, lines={1: 1})
    effect = shop.execute(c.RefundOrder, order).effect
    assert (effect.refunded, effect.owed.amount) == (None, 1485)


def test_a_refund_by_amount_is_sent(shop):
    order = shop.order({"CUP": 2})
    shop.ship(order)
    shop.settle()
    shop.execute(c.RefundOrder, order, amount=300)
    shop.settle()
    assert (paid(shop, order), shop.problems()) == ([300], [])


def test_store_credit_is_left_to_staff(shop):
    order = returned(shop, outside_gateway=True)
    shop.settle()
    assert (paid(shop, order), len(shop.problems())) == ([], 1)


def test_a_withdrawn_refund_is_not_sent(shop):
    order = returned(shop)
    shop.execute(c.WithdrawRefund, order, number=1)
    shop.settle()
    assert (paid(shop, order), shop.problems()) == ([], [])


def test_a_refund_that_the_shop_may_be_paying_cannot_be_withdrawn(shop):
    shop.fake.gateway = lambda: "pays_late"
    order = returned(shop)
    shop.sync()
    with pytest.raises(CommandRefused, match="may be paying"):
        shop.execute(c.WithdrawRefund, order, number=1)


def test_a_cancellation_that_resembles_an_earlier_refund_is_not_sent(shop):
    order = shop.order({"CUP": 2})
    shop.execute(c.RefundOrder, order, amount=995)
    shop.settle()
    shop.execute(c.CancelOrder, order, lines={1: 1})
    shop.settle()
    shop.execute(c.DecideRefund, order, item="cancelled-1", earlier_refunds="deduct")
    shop.settle()
    assert (paid(shop, order), shop.problems(), shop.unshipped(order)) == ([995], [], {"CUP": 1})
