"""Test that polling Stripe's event list finds payment changes without webhooks, even for closed orders."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright.domain.errors import Transient
from orderwright.workers.incoming_webhooks.inbox import InboxProcessor, catch_up
from tests.kit.shop.faulty_stores import FaultyPostgres
from tests.kit.shop.pipeline import drive
from tests.kit.shop.stripe import TOTAL, StripePipeline


def test_an_interrupted_poll_loses_no_event_of_a_closed_order(database, stripe_account):
    def interrupted(since):
        yield next(shop.gateway.list_events(since))
        raise Transient("connection reset")

    with closing(StripePipeline(database, stripe_account)) as shop:
        inbox, payment = shop.store.webhooks, stripe_account.paid(TOTAL)
        shop.submit({"o1": payment})
        shop.finish("o1")
        stripe_account.post("refunds", {"payment_intent": payment, "amount": 500})
        stripe_account.advance_clock(hours=1)
        stripe_account.paid()  # a newer event, of another application
        with pytest.raises(Transient):
            catch_up(inbox, interrupted)
        catch_up(inbox, lambda _: pytest.fail("polled twice within the interval"))
        catch_up(inbox, shop.gateway.list_events, timedelta(0))
        InboxProcessor(inbox, shop.gateway.find_order, shop.handler, shop.send_wakeups).process_batch()
        drive(shop, lambda: shop.view("o1").payment.refunded_on(payment) == 500)
        assert shop.event_types("o1").count("PaymentSyncRequested") == 1
        assert inbox.claim_cursor(timedelta(0)) > stripe_account.now() - timedelta(minutes=5)


@pytest.mark.parametrize(
    ("last_event", "last_poll", "polls"),
    [("50 min", "2 min", True), ("2 hours", "9 min", False), ("2 hours", "11 min", True)],
)
def test_polling_slows_down_after_an_hour_without_an_event(database, last_event, last_poll, polls):
    with closing(FaultyPostgres(database)) as store:
        store.sql(
            "INSERT INTO provider_event_cursor (newest_event_at, started_at, succeeded_at) VALUES "
            f"(now() - interval '{last_event}', now() - interval '{last_poll}', now() - interval '{last_poll}')"
        )
        assert (store.webhooks.claim_cursor(timedelta(minutes=1)) is not None) == polls
        assert store.webhooks.counts().polling_fails_since is None
