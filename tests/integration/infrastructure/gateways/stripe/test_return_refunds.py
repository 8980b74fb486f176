"""What the API, the report, the customer's page and the emails say about a return's refund at the fake Stripe."""

from contextlib import closing
from datetime import UTC, date
from decimal import Decimal

import pytest

from orderwright import commands as c
from orderwright.application.back_office.customer_page.content import _refunds
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.returns import return_rows
from orderwright.application.back_office.returns.queries import ReturnsQuery
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.process import Policy
from orderwright.domain.values import Address
from orderwright.models import RefundOutcome
from tests.kit.emails import mail_server_of
from tests.kit.shop.shop import Shop

HOME = Address(name="Test Customer", street="Weg 2", postal_code="53111", city="Bonn", country="DE")
ALWAYS = Period(date(2000, 1, 1), date(2100, 1, 1), UTC)


@pytest.fixture
def shop():
    with closing(Shop(Policy(sender="person", sync_payments=True, paid_before=("pi_",)))) as shop:
        shop.fill(cup=3, pot=2)
        [key] = shop.world.key_store.get_or_create_keys([CustomerIdentity(customer_id="c1")])
        person = key.encrypt_person(Person(ship_to=HOME, email="customer@example.com"))
        shop.submit(payment_token=shop.token("prepaid"), person=person)
        shop.ship()
        yield shop


@pytest.fixture
def inbox(shop):
    with mail_server_of(shop) as server:
        yield server.messages


def refund_emails(inbox):
    return [email for email in inbox if "refund" in email["Subject"].lower()]


def assert_statements(shop, action, outcome, order_id="o1"):
    [entry] = ReturnsQuery(store=shop.store, models=None).of_order(order_id)
    assert (entry.refund_outcome, entry.refunded.amount) == (outcome, outcome.refunded)
    row = list(return_rows(shop.store, ALWAYS))[-1]
    assert (row.action, row.refund, row.approved_refund) == (action, Decimal(outcome.refunded) / 100, 30)
    got_back, to_follow = _refunds(shop.view("o1"))
    assert (got_back.amount, to_follow.amount) == (outcome.refunded, outcome.failed + outcome.owed)


def take_back_and_have_refund_refused(shop):
    """Stripe refuses, because the payment is disputed and Orderwright has not heard of that yet."""
    shop.stripe.dispute(shop.stripe.all("payment_intent")[0]["id"])
    shop.take_back("o1", {2: 1})
    assert shop.view("o1").payment.refunds[1].amount_in("refused") == 3000


def test_a_paid_refund_is_reported_and_announced(shop, inbox):
    shop.take_back("o1", {2: 1})
    assert_statements(shop, "refunded", RefundOutcome(refunded=3000))
    assert (shop.at_stripe()[1], len(refund_emails(inbox))) == ([3000], 1)


def test_a_refused_refund_is_announced_only_after_staff_have_paid_it(shop, inbox):
    take_back_and_have_refund_refused(shop)
    assert_statements(shop, "refund_failed", RefundOutcome(failed=3000))
    assert (shop.at_stripe()[1], refund_emails(inbox)) == ([], [])
    shop.do(c.SettleMoneyOwed("o1", item=shop.items()[0], note="bank transfer"))
    assert_statements(shop, "refunded", RefundOutcome(refunded=3000))
    assert len(refund_emails(inbox)) == 1


def test_a_withdrawn_refund_is_never_announced(shop, inbox):
    take_back_and_have_refund_refused(shop)
    shop.do(c.WithdrawRefund("o1", number=1))
    assert_statements(shop, "refund_withdrawn", RefundOutcome(withdrawn=3000))
    assert inbox
    assert (shop.at_stripe()[1], refund_emails(inbox)) == ([], [])


def test_the_return_of_a_replacement_follows_the_refund_of_the_order_that_was_paid_for(shop):
    shop.take_back("o1", {2: 1}, "replace")
    shop.ship("o1-R1")
    shop.take_back("o1-R1", None)
    assert_statements(shop, "refunded", RefundOutcome(refunded=3000), "o1-R1")
