"""Limit the rate of jobs that call an external service. All workers share one limit per service.

A worker takes one token from a shared token bucket before it starts a rate-limited job. Jobs that exceed the limit wait
in the job queue, where checkout jobs and the backlog take turns.
"""

from collections.abc import Mapping
from typing import Protocol

from orderwright.application.pipeline.breakers.worker_interfaces import Grants


class CallRates(Protocol):
    """Token buckets shared by all processes. Every method may raise `StoreUnavailable`."""

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        """Take up to `wanted` tokens. Return the number taken."""

    def return_unused(self, dependency: str, count: int, rate: float) -> None:
        """Return unused tokens."""


class RateLimiter:
    """`Grants` implementation that applies rate limits on top of the circuit breakers.

    Rate limiting does not change retries: each failed service call uses one of the attempts that its job is allowed.
    """

    def __init__(self, breakers: Grants, buckets: CallRates) -> None:
        self._breakers = breakers
        self._buckets = buckets
        self._rates: Mapping[str, float] = {}

    def set_rates(self, rates: Mapping[str, float]) -> None:
        """Set the limits, in jobs per second by service. Thread-safe."""
        self._rates = rates

    def limited(self) -> frozenset[str]:
        """Return the services that are rate limited or whose breaker is not closed."""
        return self._breakers.limited() | self._rates.keys()

    def grant(self, dependency: str, requested: int, /) -> int:
        """Return how many jobs both the rate limit and the breaker allow now."""
        rate = self._rates.get(dependency)
        allowed = requested if rate is None else self._buckets.take(dependency, requested, rate)
        if not allowed or dependency not in self._breakers.limited():
            return allowed
        granted = self._breakers.grant(dependency, allowed)
        if rate is not None and granted < allowed:
            self._buckets.return_unused(dependency, allowed - granted, rate)
        return granted

    def return_unused(self, dependency: str, count: int, /) -> None:
        """Return unused grants to the token bucket and the breaker."""
        rate = self._rates.get(dependency)
        if rate is not None and count > 0:
            self._buckets.return_unused(dependency, count, rate)
        if dependency in self._breakers.limited():
            self._breakers.return_unused(dependency, count)
