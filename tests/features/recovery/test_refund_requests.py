"""Refund requests that are sent again after a restore, and the emails about new refunds."""

import json
from datetime import timedelta

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.core.attention_item import Condition
from orderwright.domain.process.core.restore import RESUBMISSION_PERIOD
from tests.features.recovery.dead_letters import confirm
from tests.kit.clerk import Clerk, Facts
from tests.kit.shop.restorable import STRIPE

FIVE_EUROS = c.RefundOrder("o1", amount=500)


@pytest.fixture(params=["simulator", "stripe"])
def shop(open_shop, request):
    shop = open_shop(STRIPE if request.param == "stripe" else None)
    shop.submit(payment_token=shop.token("checkout") if request.param == "stripe" else "tok")
    return shop


def refunds(shop):
    return shop.at_stripe()[1] if shop.policy.paid_before else shop.amounts("refunds")


def lose(shop, command, key="ticket-1"):
    """Run the command, and restore a backup from before it."""
    backup = shop.back_up()
    shop.do(command, key=key)
    shop.restore(backup, after=timedelta(minutes=1))


def keep_no_digest(shop):
    """Make the gateway behave like one that was written for an earlier release."""
    refund = shop.router.payments.refund
    shop.router.payments.refund = lambda request: refund(structs.replace(request, request_digest=""))


@pytest.mark.parametrize(
    ("terms", "paid"), [({"amount": 500}, 500), ({"lines": {2: 1}}, 3000), ({"shipping": True}, 499), ({}, 4499)]
)
def test_the_same_request_with_the_same_key_pays_once(shop, restore, terms, paid):
    backup, request = shop.back_up(), c.RefundOrder("o1", **terms)
    shop.do(request, key="ticket-1")
    restore(shop, backup)
    shop.do(request, key="ticket-1")
    assert shop.do(request, key="ticket-1").status == "duplicate"
    assert (refunds(shop), shop.dead_letters(), shop.items()) == ([paid], {}, [])


@pytest.mark.parametrize(
    ("lost_key", "key", "amount"),
    [("ticket-1", "ticket-2", 500), ("ticket-1", "", 500), ("", "", 500), ("ticket-1", "ticket-1", 700)],
)
def test_another_request_is_paid(shop, lost_key, key, amount):
    lose(shop, FIVE_EUROS, lost_key)
    shop.recover()
    assert shop.do(c.RefundOrder("o1", amount=amount), key=key).status == "applied"
    assert (sorted(refunds(shop)), shop.dead_letters()) == ([500, amount], {})


def test_a_repeated_request_pays_the_part_that_was_still_unpaid(open_shop):
    shop = open_shop(pots=0)
    shop.submit()
    shop.receive("pot", 1)
    shop.work()
    backup, request = shop.back_up(), c.RefundOrder("o1", amount=3500)
    shop.handler.execute(request, actor="staff", key="ticket-1")
    refund = shop.router.payments.refund

    def refund_only_the_pot(call):
        shop.world.services.behave(refused_refund_share=0.0 if call.amount.amount == 3000 else 1.0)
        return refund(call)

    shop.router.payments.refund = refund_only_the_pot
    shop.work()
    del shop.router.payments.refund
    shop.world.services.behave(refused_refund_share=0.0)
    shop.restore(backup)
    shop.recover()
    assert [shop.do(request, key="ticket-1").status for _ in range(2)] == ["applied", "duplicate"]
    assert refunds(shop) == [3000, 500]


def test_a_repeated_request_lists_the_part_that_is_owed_to_a_gift_card(open_shop):
    shop = open_shop()
    shop.submit(settled=(SettledElsewhere(by="Gift card", amount=3499),))
    lose(shop, request := c.RefundOrder("o1", lines={2: 1}))
    shop.recover()
    shop.do(request, key="ticket-1")
    assert (refunds(shop), shop.items()) == ([1000], ["outside-2000"])


def test_a_repeated_return_that_ignores_earlier_refunds_pays_once(shop):
    backup = shop.back_up()
    settle = c.ReceiveReturn("o1", number=1, restock=True, resolution="refund", earlier_refunds="ignore")
    shop.do(c.CreateReturn("o1", lines=[(1, 1)]))
    shop.do(settle, key="ticket-1")
    shop.restore(backup)
    shop.recover()
    shop.do(c.CreateReturn("o1", lines=[(1, 1)]))
    assert [shop.do(settle, key="ticket-1").status for _ in range(2)] == ["applied", "duplicate"]
    assert (refunds(shop), shop.stock("cup").on_hand, shop.items()) == ([333], 28, [])


def test_without_a_digest_a_refund_of_the_same_amount_waits_for_an_operator(shop):
    keep_no_digest(shop)
    lose(shop, FIVE_EUROS)
    shop.recover()
    assert shop.do(FIVE_EUROS, key="ticket-1").status == "applied"
    [(job, reason)] = shop.dead_letters().items()
    assert (refunds(shop), "already refunded the same amount" in reason) == ([500], True)

    confirm(shop, job)
    assert (refunds(shop), shop.dead_letters()) == ([500, 500], {})


@pytest.mark.parametrize(
    ("key", "amount", "delay"),
    [("", 500, timedelta(0)), ("ticket-2", 400, timedelta(0)), ("ticket-2", 500, RESUBMISSION_PERIOD)],
    ids=["no key", "other amount", "a month later"],
)
def test_without_a_digest_other_refunds_are_paid_at_once(shop, key, amount, delay):
    keep_no_digest(shop)
    lose(shop, FIVE_EUROS)
    shop.recover()
    shop.clock.advance(delay)
    shop.do(c.RefundOrder("o1", amount=amount), key=key)
    assert sorted(refunds(shop)) == [amount, 500]


def emails(shop, template):
    return [json.loads(row["facts"]) for row in shop.ledger("mails") if row["template"] == template]


@pytest.mark.parametrize("amount", [500, 700])
def test_a_new_refund_with_the_number_of_a_lost_one_gets_its_email(shop, amount):
    lose(shop, FIVE_EUROS)
    shop.recover()
    shop.do(c.RefundOrder("o1", amount=amount), key="ticket-2")
    assert sorted(facts["amount"] for facts in emails(shop, "refunded")) == ["500", str(amount)]
    assert shop.dead_letters() == {}


def test_a_refund_that_was_approved_in_the_backup_gets_one_email(shop):
    shop.handler.execute(FIVE_EUROS, actor="staff")
    backup = shop.back_up()
    shop.work()
    shop.restore(backup, after=timedelta(minutes=1))
    shop.recover()
    shop.work()
    assert len(emails(shop, "refunded")) == 1


def test_a_new_return_with_the_number_of_a_lost_one_gets_its_email(shop):
    lose(shop, c.CreateReturn("o1", lines=[(1, 1)]))
    shop.recover()
    shop.do(c.CreateReturn("o1", lines=[(2, 1)]))
    assert sorted(facts["lines"] for facts in emails(shop, "return_approved")) == ["1 x cup", "1 x pot"]


def test_a_new_cancellation_with_the_number_of_a_lost_one_gets_its_email(open_shop):
    shop = open_shop(pots=0)
    shop.submit(not_before=shop.clock.now + timedelta(days=3))
    lose(shop, c.CancelOrder("o1", lines=[(1, 1)]))
    shop.recover()
    shop.do(c.CancelOrder("o1", lines=[(2, 1)]))
    assert sorted(facts["lines"] for facts in emails(shop, "lines_cancelled")) == ["1 x cup", "1 x pot"]


def test_the_item_of_a_refund_that_may_be_paid_does_not_advise_paying_it(shop):
    keep_no_digest(shop)
    lose(shop, FIVE_EUROS)
    shop.do(FIVE_EUROS, key="ticket-1")
    facts = Facts()
    facts.is_true = lambda action: action.when is Condition.REFUND_WAS_PAID
    clerk = Clerk(shop, facts)
    assert (shop.items(), clerk.work_through("o1")) == (["refund-1"], [])
    assert (refunds(shop), clerk.paid_back.total(), shop.dead_letters()) == ([500], 0, {})
