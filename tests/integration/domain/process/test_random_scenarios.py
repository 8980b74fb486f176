"""Seeded random scenarios. They are longer than the state machine test's and can be reproduced from the seed alone."""

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from orderwright.domain.process import awaited, failures
from orderwright.domain.process.core.jobs import Step
from tests.kit.domain.random_orders import finish
from tests.kit.domain.random_scenarios import WEIGHTS, dead_letter, retry, review_dead_letter, run_scenario, work

PHASES = [Phase.explicit, Phase.reuse, Phase.generate]
batches = pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in (1, 2, 3))])


@batches
@settings(max_examples=30, phases=PHASES)
@given(seed=st.integers(0, 2**32))
@example(seed=90004725)  # a parcel ships during a reauthorization that is then declined
@example(seed=2000106)  # the same with cancel_unpaid: the card must not be retried forever
def test_random_scenario_closes_every_order(batch: int, seed: int) -> None:
    finish(run_scenario(seed + batch, WEIGHTS))


@batches
@settings(max_examples=15, phases=PHASES)
@given(seed=st.integers(0, 2**32))
@example(seed=106063749)  # the warehouse never received the cancellation
def test_cancelled_orders_are_compensated_or_dead_lettered_after_many_failures(batch: int, seed: int) -> None:
    shop = run_scenario(seed + batch, {**WEIGHTS, dead_letter: 15, work: 60, retry: 0, review_dead_letter: 0})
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
