"""Test the figures that the benchmark of several workers reports."""

import pytest

from benchmarks.fleet.__main__ import Case, measure_orderwright, summarize
from benchmarks.fleet.slow_call import Call

CASE = Case(workers=1, late_workers=1, orders=3)
CALLS = [Call("A", 1, 100, 103), Call("B", 2, 105, 108), Call("C", 2, 106, 109)]


def test_a_late_worker_is_timed_from_its_registration_to_its_first_call() -> None:
    result = summarize(CASE, calls=CALLS, started=99, workers=[1, 2], late={2: 104})

    assert result.figures == {"orders": 3, "seconds": 10, "smallest_share": 1, "largest_share": 2, "first_call_s": 1}


def test_a_late_worker_without_a_call_has_a_share_of_zero_and_no_time() -> None:
    result = summarize(CASE, calls=CALLS, started=99, workers=[1, 2, 3], late={2: 104, 3: 104})

    assert result.shares == [1, 2, 0]
    assert "first_call_s" not in result.figures


def test_a_repeated_call_fails_the_benchmark() -> None:
    with pytest.raises(AssertionError, match="4 calls served 3 of 3 orders"):
        summarize(CASE, calls=[*CALLS, CALLS[0]], started=99, workers=[1, 2], late={})


@pytest.mark.process
@pytest.mark.night
@pytest.mark.parametrize("is_warm", [False, True])
def test_the_benchmark_counts_the_calls_and_queue_reads_of_real_workers(is_warm: bool) -> None:
    result = measure_orderwright(Case(workers=2, orders=40, call_s=0, is_warm=is_warm), rabbitmq=False)

    assert sum(result.shares) == 40
    assert 0 < result.figures["single_order_queue_reads"] < result.figures["single_order_statements"]
