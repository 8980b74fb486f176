"""Tests for the shared token bucket that rate-limits calls to external services."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from time import monotonic

import psycopg
import pytest

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.rate_limit_buckets import BURST_S, PostgresCallRates


@pytest.fixture
def rates(database: str) -> Iterator[PostgresCallRates]:
    with closing(Database(database, size=4)) as connections:
        yield PostgresCallRates(connections)


def advance_time(database: str, seconds: float) -> None:
    """Simulate elapsed time by backdating the buckets."""
    with psycopg.connect(database) as connection:
        connection.execute("UPDATE call_rates SET next_at = next_at - make_interval(secs => %s)", [seconds])


def test_idle_bucket_allows_only_a_small_burst(rates: PostgresCallRates) -> None:
    assert rates.take("payment", 1000, 0.2) == 1
    assert rates.take("payment", 1000, 0.2) == 0


def test_tokens_accrue_up_to_the_burst_limit(database: str, rates: PostgresCallRates) -> None:
    rates.take("payment", 1000, 0.2)
    advance_time(database, 5)
    assert rates.take("payment", 1000, 0.2) == 1
    advance_time(database, 3600)
    assert rates.take("payment", 1000, 0.2) == 1


def test_unrequested_tokens_stay_in_the_bucket(rates: PostgresCallRates) -> None:
    assert rates.take("payment", 3, 0.0001) == 1
    assert rates.take("mail", 3, 1000.0) == 3
    assert rates.take("mail", 300, 1000.0) >= 300


def test_returned_tokens_can_be_taken_again(rates: PostgresCallRates) -> None:
    assert rates.take("payment", 1, 0.2) == 1
    rates.return_unused("payment", 1, 0.2)
    assert rates.take("payment", 1, 0.2) == 1


def test_concurrent_callers_share_one_rate_limit(rates: PostgresCallRates) -> None:
    rate, began = 50.0, monotonic()
    with ThreadPoolExecutor(4) as pool:
        taken = sum(pool.map(lambda _: rates.take("payment", 5, rate), range(100)))
    assert 1 <= taken <= rate * (monotonic() - began + BURST_S) + 1
