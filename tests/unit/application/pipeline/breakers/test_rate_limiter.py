"""Tests of per-service rate limits combined with circuit breakers."""

from orderwright.application.pipeline.breakers.rate_limiter import RateLimiter
from tests.kit.worker_fakes import FakeBreakers, FakeTokenBucket


def test_rate_limited_service_requires_grants() -> None:
    limiter = RateLimiter(FakeBreakers(), FakeTokenBucket(5))
    assert limiter.limited() == frozenset()
    limiter.set_rates({"payment": 5.0})
    assert limiter.limited() == {"payment"}
    assert [limiter.grant("payment", 3), limiter.grant("payment", 3)] == [3, 2]
    limiter.return_unused("payment", 1)
    assert limiter.grant("payment", 3) == 1


def test_tokens_are_returned_when_breaker_grants_fewer() -> None:
    bucket, breakers = FakeTokenBucket(10), FakeBreakers("payment", grants=2)
    limiter = RateLimiter(breakers, bucket)
    limiter.set_rates({"payment": 5.0})
    assert limiter.grant("payment", 6) == 2
    assert bucket.tokens == 8
    limiter.return_unused("payment", 1)
    assert (bucket.tokens, breakers.returned) == (9, 1)


def test_only_breaker_applies_without_rate_limit() -> None:
    limiter = RateLimiter(FakeBreakers("payment", grants=2), FakeTokenBucket(0))
    assert limiter.grant("payment", 6) == 2
