"""Run each case of `benchmarks.checkout_wait` with a small file. The tests assert only lower limits of times."""

import pytest

from benchmarks.checkout_wait import measurements
from benchmarks.deployed import Deployment

pytestmark = [pytest.mark.process, pytest.mark.night]

EXECUTABLE = Deployment(orders=0).executable
ORDERS = 24
GATEWAY_S = measurements.GATEWAY_MS / 1000


def test_a_checkout_beside_a_rate_limited_file_includes_the_gateways_latency() -> None:
    figures = measurements.with_rate_limit(EXECUTABLE, ORDERS, per_s=50)

    assert min(figures["slowest s, no file"], figures["median s"], figures["file s"]) > GATEWAY_S


def test_a_checkout_with_a_callback_includes_a_lookup() -> None:
    assert measurements.with_callbacks(EXECUTABLE, ORDERS)["median s"] > 2 * GATEWAY_S


def test_a_payment_whose_callback_overtakes_its_answer_includes_a_lookup() -> None:
    assert measurements.early_callback(EXECUTABLE, ORDERS)["median s"] > 2 * GATEWAY_S


def test_both_sets_of_callbacks_finish_their_orders_and_have_a_rate() -> None:
    assert min(measurements.callback_rate(EXECUTABLE, ORDERS).values()) > 0
