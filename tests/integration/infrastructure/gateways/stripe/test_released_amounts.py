"""Test partial captures with an API version before 2025-03-31, for which Stripe lists the released rest as a refund."""

from contextlib import closing

import pytest

from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.back_office.payments.refund_commands import RefundOrder
from tests.kit.shop.stripe_order import CUPS_AND_SHIPPING, TOTAL, OneOrder, capture, refund


@pytest.fixture
def account(stripe_account):
    stripe_account.behave(refund_releases=True)
    return stripe_account


@pytest.fixture
def shop(account):
    with closing(OneOrder(account)) as shop:
        yield shop


def totals_for_reconciliation(gateway, payment):
    [[listed]] = gateway.listing.pages(None)
    return {listed.refunded, gateway.listing.get(payment).refunded}


@pytest.mark.parametrize("captured", [CUPS_AND_SHIPPING, 3000])
def test_the_released_rest_is_no_refund(shop, account, captured):
    payment = shop.submit(shop.paid())
    capture(account, payment, captured)
    assert [listed["amount"] for listed in account.all("refund")] == [TOTAL - captured]
    shop.notify()
    recorded = shop.view("o1").payment
    assert (recorded.captured_on(payment), recorded.refunded_on(payment)) == (captured, 0)


def test_a_real_refund_of_the_same_amount_counts(account, gateway):
    payment = account.paid(1000)
    capture(account, payment, 700)
    assert totals_for_reconciliation(gateway, payment) == {0}
    real = refund(account, payment, 300)
    assert [state.reference for state in gateway.read_payment("A-1", payment).refunds] == [real]
    assert totals_for_reconciliation(gateway, payment) == {300}


def test_a_refund_of_the_uncaptured_amount_counts_if_stripe_lists_no_release(stripe_account, gateway):
    payment = stripe_account.paid(1000)
    capture(stripe_account, payment, 700)
    refund(stripe_account, payment, 300)
    assert totals_for_reconciliation(gateway, payment) == {300}


@pytest.mark.parametrize(("captured", "refunded"), [(300, 0), (700, 300)])
def test_a_key_without_the_balance_permission_omits_only_what_cannot_be_a_refund(account, captured, refunded):
    account.behave(denied=["balance_read"])
    payment = account.paid(1000)
    capture(account, payment, captured)
    assert totals_for_reconciliation(account.gateway("rk_test_restricted"), payment) == {refunded}


def test_a_key_without_the_balance_permission_passes_the_check_with_a_warning(account):
    gateway = account.gateway("rk_test_restricted")
    capture(account, account.paid(1000), 700)
    assert gateway.check_permissions() == ""
    account.behave(denied=["balance_read"])
    assert "cannot read the balance" in gateway.check_permissions()


def test_the_workers_own_partial_capture_holds_nothing_and_can_be_refunded(shop, account):
    payment = shop.submit(shop.paid(TOTAL + 500))
    shop.ship()
    shop.do(SyncPayment)
    assert not shop.holds()
    shop.do(RefundOrder, amount=500)
    shop.notify()
    assert [listed["amount"] for listed in account.all("refund")] == [500, 500]
    assert shop.view("o1").payment.refunded_on(payment) == 500
