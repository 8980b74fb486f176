"""A file's orders give way to checkouts, but keep their sequence and their speed. The tests count rounds of calls."""

from contextlib import closing

import pytest

from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.service_calls import JOBS_PER_CALL, CallDispatcher
from tests.integration.workers.step_worker.slow_shop import SLOTS, SlowShop

FILE = [f"f{number:02}" for number in reversed(range(48))]
CUPS_PER_ORDER = 3
WORKERS = 2


@pytest.fixture(params=[{}, {"payment": 1}], ids=["no rate limit", "rate limit"])
def open_shop(request, monkeypatch):
    monkeypatch.setattr(CallDispatcher, "concurrency", lambda _, _service: SLOTS)
    monkeypatch.setattr(CallDispatcher, "prefetch_limit", lambda _, _service: JOBS_PER_CALL * SLOTS)
    monkeypatch.setattr("orderwright.workers.step_worker.limited_services.GRANT_INTERVAL_S", 0)
    monkeypatch.setattr("orderwright.workers.step_worker.limited_services.IDLE_GRANT_INTERVAL_S", 0)

    def open_shop(cups=10_000):
        shop = SlowShop(WORKERS)
        shop.limiter.set_rates(request.param)
        shop.receive("pot", 10_000)
        shop.receive("cup", cups)
        return closing(shop)

    return open_shop


def test_a_checkout_beside_a_file_takes_at_most_twice_as_long_as_alone(open_shop):
    with open_shop() as shop:
        alone = shop.rounds_to_label("alone")
        shop.accept(*FILE, is_checkout=False)
        shop.rounds_until(lambda: len(shop.called(Step.LABEL)) > 2)
        assert shop.rounds_to_label("beside") <= 2 * alone
        assert len(shop.called(Step.LABEL)) < len(FILE) / 2


def test_the_first_orders_of_a_file_get_scarce_stock(open_shop):
    served = 24
    with open_shop(cups=served * CUPS_PER_ORDER) as shop:
        shop.accept(*FILE, is_checkout=False)
        shop.finish()
        positions = [position for position, order_id in enumerate(FILE) if not shop.backorders(order_id)]
    assert len(positions) == served
    assert max(positions) < served + WORKERS * JOBS_PER_CALL * SLOTS


def test_a_file_is_as_fast_as_the_same_number_of_checkouts(open_shop):
    def rounds(*, is_checkout):
        with open_shop() as shop:
            shop.accept(*FILE, is_checkout=is_checkout)
            return shop.rounds_until(lambda: len(shop.called(Step.CAPTURE)) == len(FILE))

    assert rounds(is_checkout=False) <= 1.1 * rounds(is_checkout=True)
