"""A program subscribes to the event feed."""

from orderwright import Subscription
from orderwright.events import OrderClosed
from tests.kit.orders import order_document


def test_a_subscription_resumes_after_the_events_that_it_has_handled(pipeline):
    handled = []
    for order_id in ("o1", "o2"):
        pipeline.client.submit(order_document(order_id))
        pipeline.run_until_idle()
        with Subscription.connect("closed", types=[OrderClosed], start="beginning") as subscription:
            subscription.catch_up(handled.append)
    assert [envelope.order_id for envelope in handled] == ["o1", "o2"]
