"""Seeded random scenarios. They are longer than the state machine test's and can be reproduced from the seed alone."""

from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from orderwright.domain.process import awaited, failures
from orderwright.domain.process.core.jobs import Step
from tests.kit.domain.random_orders import finish
from tests.kit.domain.random_scenarios import WEIGHTS, dead_letter, retry, review_dead_letter, run_scenario, work


@settings(max_examples=120, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(90004725)  # a parcel ships during a reauthorization that is then declined
@example(2000106)  # the same with cancel_unpaid: the card must not be retried forever
def test_random_scenario_closes_every_order(seed: int) -> None:
    finish(run_scenario(seed, WEIGHTS))


@settings(max_examples=60, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(106063749)  # the warehouse never received the cancellation
def test_cancelled_orders_are_compensated_or_dead_lettered_after_many_failures(seed: int) -> None:
    shop = run_scenario(seed, {**WEIGHTS, dead_letter: 15, work: 60, retry: 0, review_dead_letter: 0})
    shop.kill()
    shop.run_until_idle()
    for order_id in shop.views:
        shop.cancel(order_id)
    shop.run_until_idle()
    for order_id, view in shop.views.items():
        blocking = failures(view, shop.policy)
        refund_failed = any(
            desired.key in shop.dead and desired.key.step is Step.REFUND for desired in shop.desired_jobs(order_id)
        )
        assert view.order.closed or view.order.holds or blocking or refund_failed, (
            f"{order_id} is neither closed, held nor dead-lettered: {shop.desired_jobs(order_id)}"
        )
        assert {desired.key for desired in blocking} <= shop.dead
        waits = view.order.cancelling and not any(
            desired.key.step in {Step.CANCEL, Step.STAND_DOWN} for desired in blocking
        )
        assert not waits or awaited(view), f"{order_id}: the cancellation is waiting without a pending call"
    finish(shop)
