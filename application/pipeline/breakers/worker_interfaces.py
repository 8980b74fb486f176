"""Circuit breaker interfaces used by workers.

A worker uses them to ask whether it may call an external service, and how many jobs it may start for that service.

Implementations must be thread-safe. A `dependency` argument is the name of an external service.
"""

from typing import Protocol

from orderwright.application.pipeline.breakers.model import Breaker
from orderwright.domain.process.core.jobs import Job


class Grants(Protocol):
    """Limits on how many jobs all workers together may claim.

    A grant is permission to claim one job. Requesting grants may raise `StoreUnavailable`.
    """

    def limited(self) -> frozenset[str]:
        """Return the services that require a grant because their breaker is not closed or they are rate limited."""

    def grant(self, dependency: str, requested: int, /) -> int:
        """Return how many jobs of a limited service may be claimed now."""

    def return_unused(self, dependency: str, count: int, /) -> None:
        """Return grants for which no job was found."""


class Breakers(Grants, Protocol):
    """One process's view of the circuit breakers of all external services.

    `limited` returns only the services whose breaker is not closed.
    """

    def admit(self, dependency: str, job: Job, requests: int = 1, /) -> None:
        """Raise `BreakerOpen` unless a call of up to `requests` requests is allowed now."""

    def report(self, dependency: str, job: Job, error: Exception | None, elapsed_s: float, /) -> None:
        """Record the result of an admitted call."""

    def refresh(self) -> None:
        """Reload the shared state if due. Never raises; falls back to local state if the store is unavailable."""

    def cached(self, dependency: str, /) -> Breaker:
        """Return the service's breaker as of the last refresh."""

    def suspects_outage(self, dependency: str, job: Job, /) -> bool:
        """Return whether a failure of the job's next call would count against the service instead of the job."""

    def is_failing(self, dependency: str, /) -> bool:
        """Return whether a call to the service has failed since the latest successful one began."""


class AllClosed:
    """Null implementation of `Breakers` whose breakers never open."""

    def admit(self, dependency: str, job: Job, requests: int = 1, /) -> None:
        """Allow every call."""

    def report(self, dependency: str, job: Job, error: Exception | None, elapsed_s: float, /) -> None:
        """Ignore the result."""

    def limited(self) -> frozenset[str]:
        return frozenset()

    def grant(self, dependency: str, requested: int, /) -> int:
        """Grant the full request."""
        del dependency
        return requested

    def return_unused(self, dependency: str, count: int, /) -> None:
        """Do nothing; grants are not tracked."""

    def refresh(self) -> None:
        """Do nothing; there is no shared state."""

    def cached(self, dependency: str, /) -> Breaker:
        return Breaker(dependency=dependency)

    def suspects_outage(self, dependency: str, job: Job, /) -> bool:
        del dependency, job
        return False

    def is_failing(self, dependency: str, /) -> bool:
        del dependency
        return False
