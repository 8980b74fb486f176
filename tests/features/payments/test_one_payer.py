"""Staff or the storefront repay a debt, but never both: under either setting, after a change of it, and after a restore."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.attention import list_attention_items
from orderwright.domain.process.payments.money_owed import money_owed
from tests.kit.shop.shop import STAFF_SHIP, Shop
from tests.kit.shop.storefront import TOTAL, place_paid_order, webhooks

CANCEL_ONE = c.CancelOrder("o1", lines={1: 1})


@pytest.fixture
def shop():
    with closing(Shop.with_backups(STAFF_SHIP)) as shop:
        shop.restart(storefront_repays=True)
        shop.receive("cup", 9)
        yield shop


def debt(shop):
    backend = SimpleNamespace(store=shop.store, attention_items=money_owed, latest_restore=shop.store.latest_restore)
    [item] = list_attention_items(SimpleNamespace(backend=backend), order_id="o1")
    return item


def payers(shop):
    """Return who is told to pay. The latest webhook must agree with the API."""
    item = debt(shop)
    assert webhooks(shop, "payment.owed")[-1][1]["needs_review"] == item.needs_review
    told = {"storefront": not item.needs_review, "staff": "Do not pay it yourself" not in item.action}
    return [name for name, is_told in told.items() if is_told]


def repay(shop):
    shop.do(c.SettleMoneyOwed("o1", item=debt(shop).item, note="card"))


@pytest.mark.parametrize(("setting", "payer"), [(False, "staff"), (True, "storefront")])
def test_an_order_keeps_the_payer_that_was_set_when_it_was_accepted(shop, setting, payer):
    shop.restart(storefront_repays=setting)
    place_paid_order(shop)
    shop.do(CANCEL_ONE)
    assert payers(shop) == [payer]
    shop.restart(storefront_repays=not setting)
    assert payers(shop) == [payer]
    shop.do(c.EditOrder("o1", remove={1: 1}))
    assert payers(shop) == [payer]


def test_staff_repay_an_imported_order(shop):
    line = {"sku": "cup", "quantity": 3, "amount": 3333}
    settled = [{"by": "Amazon", "amount": TOTAL}]
    shop.order(line, shipping=490, total=TOTAL, payment=None, settled=settled, shop="Amazon")
    shop.do(CANCEL_ONE)
    assert payers(shop) == ["staff"]


def test_staff_repay_an_invoice_whose_payment_they_recorded(shop):
    place_paid_order(shop, by="Invoice", paid_later=True)
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL))
    shop.do(CANCEL_ONE)
    assert payers(shop) == ["staff"]


def test_nobody_pays_while_staff_may_still_lower_the_storefronts_debt(shop):
    place_paid_order(shop)
    shop.do(c.RefundOrder("o1", amount=1111))
    shop.do(CANCEL_ONE)
    assert payers(shop) == []
    [question] = [key for key in shop.items() if key.startswith("cancelled-")]
    shop.do(c.DecideRefund("o1", item=question, earlier_refunds="ignore"))
    assert payers(shop) == ["storefront"]


def test_staff_who_add_store_credit_take_over_the_debt_and_check_the_storefronts_refunds(shop):
    place_paid_order(shop)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=300))
    shop.do(c.RefundOrder("o1", amount=500, outside_gateway=True))
    assert payers(shop) == ["staff"]
    assert "may already have repaid" in debt(shop).action


@pytest.mark.parametrize("runs_recover", [False, True])
def test_the_storefront_pays_no_cancellation_that_is_repeated_after_a_restore(shop, runs_recover):
    place_paid_order(shop)
    backup = shop.back_up()
    shop.do(CANCEL_ONE)
    repay(shop)
    shop.restore(backup)
    if runs_recover:
        shop.recover()
    shop.do(CANCEL_ONE)
    shop.do(c.CancelOrder("o1", lines={1: 2}))
    assert all(data["needs_review"] for _, data in webhooks(shop, "payment.owed"))
    shop.advance(days=40)
    assert payers(shop) == ["staff"]
    assert "may already have repaid" in debt(shop).action


def test_a_refund_of_a_closed_order_goes_to_staff_after_a_restore(shop):
    place_paid_order(shop)
    shop.ship()
    shop.advance(days=40)
    assert shop.view("o1").order.closed
    shop.restore(shop.back_up())
    shop.recover()
    shop.do(c.RefundOrder("o1", amount=300))
    assert all(data["needs_review"] for _, data in webhooks(shop, "payment.owed"))
    assert payers(shop) == ["staff"]


def test_a_debt_in_the_backup_needs_review_at_once_and_recover_gives_it_to_staff(shop):
    place_paid_order(shop)
    shop.do(c.CancelOrder("o1"))
    backup = shop.back_up()
    repay(shop)
    shop.restore(backup)
    assert debt(shop).needs_review
    shop.recover()
    assert payers(shop) == ["staff"]


@pytest.mark.parametrize(("is_resubmitted", "payer"), [(True, "staff"), (False, "storefront")])
def test_after_a_restore_the_storefront_repays_only_new_orders(shop, is_resubmitted, payer):
    before = shop.clock.now
    shop.restore(shop.back_up())
    ordered_at = before if is_resubmitted else shop.clock.now
    settled = [{"by": "Card", "amount": TOTAL}]
    line = {"sku": "cup", "quantity": 3, "amount": TOTAL}
    shop.order(line, shipping=0, total=TOTAL, payment=None, settled=settled, ordered_at=ordered_at.isoformat())
    shop.advance(minutes=1)
    shop.do(c.RefundOrder("o1", amount=300))
    assert payers(shop) == [payer]
