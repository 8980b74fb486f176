"""Test that workers tell an outage from a failing order when a shop has very few orders.

Real worker loops and breakers run with the default retry settings on a fake clock.
"""

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient, Unavailable
from tests.integration.workers.step_worker.low_traffic_shop import BUSY, LowTrafficShop

ERRORS = [BUSY, Unavailable("connection refused"), OutcomeUnknown("timed out"), ConnectionError("in a custom adapter")]
REQUESTS = [
    outside.AssessRisk,
    outside.AuthorizePayment,
    outside.CallCustomStep,
    outside.BuyLabel,
    outside.PickParcel,
    outside.CapturePayment,
    outside.NotifyCustomer,
]


@pytest.mark.parametrize("error", ERRORS, ids=str)
@pytest.mark.parametrize("request_type", REQUESTS)
def test_a_single_order_continues_after_an_outage_with_a_restart(request_type, error):
    shop = LowTrafficShop(request_type, error)
    shop.run(minutes=60, tick_s=60)
    shop.restart()
    shop.run(minutes=60, tick_s=60)
    assert shop.world.failures > 20
    shop.world.failing.clear()
    shop.run(minutes=30, tick_s=60)
    assert shop.dead() == set()
    assert shop.is_idle()
    assert list(shop.world.captures().values()) == [1]


def test_an_order_becomes_a_dead_letter_after_a_success_on_a_worker_that_has_since_stopped():
    shop = LowTrafficShop(error=Transient("status 503", retry_after_s=300))
    shop.run(minutes=120, tick_s=600)
    shop.place("o2")
    shop.run(minutes=0.2, tick_s=1)
    assert shop.dead() == set()
    shop.restart()
    shop.run(minutes=60, tick_s=60)
    assert shop.dead() == {"o1"}


def test_one_rate_limit_response_delays_its_job_by_at_most_five_minutes():
    shop = LowTrafficShop(outside.AuthorizePayment, RateLimited("status 429", retry_after_s=86_400))
    shop.run(minutes=1)
    assert shop.world.failures == 1
    shop.world.failing = set()
    shop.run(minutes=5)
    assert list(shop.world.captures().values()) == [1]


@pytest.mark.parametrize(
    ("request_type", "kind", "hours"),
    [
        (outside.AssessRisk, RateLimited, 50),
        (outside.AuthorizePayment, RateLimited, 20),  # a payment is not sent after its idempotency key may have expired
        (outside.AuthorizePayment, Transient, 20),
    ],
)
@pytest.mark.parametrize("failing", [{"o1"}, {"o1", "o2"}])
def test_a_lasting_retry_after_creates_no_early_dead_letter(request_type, kind, hours, failing):
    shop = LowTrafficShop(request_type, kind("later", retry_after_s=3600))
    shop.world.failing = failing
    shop.place("o2")
    shop.run(minutes=hours * 60, tick_s=300)
    assert shop.dead() == set()
    assert shop.world.failures >= hours
    shop.world.failing = set()
    shop.run(minutes=90, tick_s=60)
    assert list(shop.world.captures().values()) == [1, 1]


def test_a_success_during_the_last_failing_call_does_not_end_the_retries():
    shop = LowTrafficShop()
    shop.run(minutes=10)

    def recover():
        shop.world.failing.clear()
        shop.place("o2")
        shop.run(minutes=0.2, loops=[shop.new_loop()], tick_s=1)
        assert shop.world.requests(outside.BuyLabel)

    shop.world.during_next_failure.append(recover)
    shop.run(minutes=10)
    assert shop.closed("o1", "o2")


def test_a_second_order_opens_the_breaker_and_both_continue():
    shop = LowTrafficShop()
    shop.run(minutes=10)
    assert not shop.breaker_store.transitions()
    shop.world.failing.add("o2")
    shop.place("o2")
    shop.run(minutes=10)
    assert shop.breaker_store.transitions()
    shop.world.failing.clear()
    shop.run(minutes=10)
    assert shop.closed("o1", "o2")


@pytest.mark.parametrize("backoff_cap_s", [0.5, 60])
def test_the_wait_ends_at_the_retry_deadline(backoff_cap_s):
    shop = LowTrafficShop(give_up_after_s=240, backoff_cap_s=backoff_cap_s)
    shop.run(minutes=4, tick_s=0.5)
    assert shop.dead() == set()
    shop.run(minutes=2)
    assert shop.dead() == {"o1"}


@pytest.mark.parametrize("is_live", [False, True])
@pytest.mark.parametrize(
    ("request_type", "settings", "calls"),
    [
        (outside.BuyLabel, {"attempts": 8}, 8),
        (outside.BuyLabel, {"attempts": 3, "retries": {"carrier": {"backoff_s": 1}}}, 3),
        (outside.BuyLabel, {"retries": {"label": {"attempts": 2}}}, 2),
        (outside.AuthorizePayment, {"retries": {"payment": {"attempts": 20}}}, 20),
    ],
)
def test_an_attempt_limit_that_the_operator_sets_is_strict(request_type, settings, calls, is_live):
    shop = LowTrafficShop(request_type, live=settings) if is_live else LowTrafficShop(request_type, **settings)
    shop.run(minutes=120, tick_s=60)
    assert shop.dead() == {"o1"}
    assert shop.world.failures == calls


def test_other_retry_settings_do_not_make_the_default_attempt_limit_strict():
    shop = LowTrafficShop(outside.AuthorizePayment, live={"retries": {"payment": {"backoff_cap_s": 10}}})
    shop.run(minutes=10)
    assert shop.world.failures > 20
    assert shop.dead() == set()


@pytest.mark.parametrize("options", [{"remembered": True}, {"may_duplicate": True}])
def test_a_call_whose_repetition_is_useless_or_harmful_does_not_wait(options):
    shop = LowTrafficShop(error=OutcomeUnknown("status 500", **options))
    shop.run(minutes=10)
    assert shop.dead() == {"o1"}


def test_orders_that_always_fail_become_dead_letters_while_others_are_served():
    shop = LowTrafficShop(outside.AuthorizePayment, OutcomeUnknown("status 500"), retries={})
    shop.world.failing.add("o2")
    shop.place("o2")

    def serve(numbers):
        for number in numbers:
            shop.place(f"good-{number}")
            shop.run(minutes=1, tick_s=0.5)

    serve(range(30))
    assert shop.dead() == {"o1", "o2"}
    failures = shop.world.failures
    assert failures < 100
    transitions = len(shop.breaker_store.transitions("payment", 10_000))
    serve(range(30, 40))
    assert len(shop.breaker_store.transitions("payment", 10_000)) <= transitions + 2
    assert shop.world.failures == failures
