"""Test that the payments and sales reports match Stripe's totals, including changes made directly in Stripe."""

from datetime import UTC, date

import pytest

from orderwright.application.back_office.reconcile.provider_payments import ProviderReconciler
from orderwright.application.back_office.reports.payments import payment_rows
from orderwright.application.back_office.reports.period import Period
from tests.kit.payments.scenario import run
from tests.kit.reports import sales


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ("manual: submit; capture; poll; ship", ("capture", "provider")),
        ("automatic: stripe_refund 500; lose_response; submit; poll; release; ship", ("refund", "provider")),
        ("automatic: submit; cancel", ("capture", "checkout")),
        ("automatic: submit; ship; stripe_refund 500; poll", ("refund", "provider")),
        ("manual: submit; ship; stripe_refund 500; poll; settle_refund failed; poll", ("refund_failed", "provider")),
        ("manual: submit; ship; refund 500; settle_refund failed; poll", ("refund_failed", "orderwright")),
        ("manual low_balance: submit; ship; refund 500; settle_refund succeeded; poll", ("refund", "orderwright")),
        ("manual: submit; ship; dispute; decide lost; poll", ("chargeback", "provider")),
    ],
)
def test_totals_equal_the_reconciled_totals_at_stripe(history, expected):
    scenario = run(history)
    store, listing = scenario.store, scenario.reader.listing
    assert not list(ProviderReconciler(store, scenario.bindings, listing).compare())
    rows = list(payment_rows(store, Period(date(2000, 1, 1), date(2100, 1, 1), UTC)))
    assert expected in {(row.type, row.source) for row in rows}
    actual = [payment for page in listing.pages(None) for payment in page]
    assert sum(row.captured for row in rows) * 100 == sum(payment.captured for payment in actual)
    assert sum(row.refunded for row in rows) * 100 == sum(payment.refunded for payment in actual)
    assert sum(row.charged_back for row in rows) * 100 == sum(it["amount"] for it in scenario.account.all("dispute"))
    assert sum(total for (total,) in sales(store, "total")) == sum(row.net for row in rows) * 100
