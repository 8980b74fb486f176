"""Test that large pages and unknown currencies do not abort a listing of Stripe's payments or events."""

from datetime import timedelta

from orderwright.domain.payment import Payment
from orderwright.domain.reconciliation.provider_payments import compare


def test_a_page_that_exceeds_the_response_limit_is_read_in_smaller_pages(gateway, stripe_account):
    metadata = {f"metadata[field{number}]": "x" * 500 for number in range(45)}
    payments = {stripe_account.paid(**metadata) for _ in range(52)}
    pages = list(gateway.listing.pages(None))
    assert sorted(payment.reference for page in pages for payment in page) == sorted(payments)
    events = gateway.list_events(stripe_account.now() - timedelta(hours=1))
    assert sorted(event.payment for _, event in events) == sorted(payments)


def test_a_payment_in_an_unknown_currency_is_reported_and_the_listing_continues(gateway, stripe_account):
    older, unknown = stripe_account.paid(), stripe_account.paid(currency="bgn")
    [[first, second]] = gateway.listing.pages(None)
    assert (first.reference, second.reference) == (unknown, older)
    difference = compare(first, "", Payment(), now=stripe_account.now(), grace_period=timedelta(0))
    assert (difference.subject, difference.there) == (unknown, "a payment in the unknown currency BGN")
