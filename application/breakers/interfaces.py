"""What others want of the breakers, by who wants it: `Gate` before and after a call, `Grants` for claims, `Breakers` for a whole process.

The breakers themselves are shared by the fleet (`application.breakers.fleet`); with `AllClosed` every call is let through. Whatever keeps a
port is safe in any thread.
"""

from typing import Protocol

from orderwright.domain.process.runs import Run, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY


class Gate(Protocol):
    """Asked before every call, and told of it afterwards."""

    def admit(self, dependency: str, run: Run, requests: int = 1, /) -> None:
        """Asked right before a call that may come to so many requests. Raises `BreakerOpen`."""
        ...

    def report(self, dependency: str, run: Run, error: Exception | None, elapsed_s: float, /) -> None:
        """What came of a call that was admitted."""
        ...


class Grants(Protocol):
    """The dependencies of which no more is claimed than the fleet allows. Asking for grants may raise `StoreUnavailable`."""

    def limited(self) -> frozenset[str]:
        """The dependencies whose runs are claimed by `grant` only: not plainly closed, or held to a rate."""
        ...

    def grant(self, dependency: str, wanted: int, /) -> int:
        """How many runs of a limited dependency may be claimed now."""
        ...

    def give_back(self, dependency: str, count: int, /) -> None:
        """Grants that no run was found for."""
        ...


class Breakers(Gate, Grants, Protocol):
    """A breaker for each dependency, as one process knows them."""

    def refresh(self) -> None:
        """Look at what the fleet agreed on, if it is time. Never raises: without the store, local limits hold."""
        ...

    def troubled(self) -> frozenset[str]:
        """The dependencies that are not plainly closed: what fails there is not held against a run."""
        ...

    def outliers(self) -> frozenset[tuple[str, str]]:
        """Dependency and order where calls of the order fail while those of others succeed: that is held against its runs."""
        ...


class AllClosed:
    """No breaker ever opens."""

    def admit(self, dependency: str, run: Run, requests: int = 1, /) -> None:
        """Everything is let through."""

    def report(self, dependency: str, run: Run, error: Exception | None, elapsed_s: float, /) -> None:
        """It changes nothing."""

    def limited(self) -> frozenset[str]:
        """None."""
        return frozenset()

    def grant(self, dependency: str, wanted: int, /) -> int:
        """Whatever is wanted, though nobody has a reason to ask."""
        del dependency
        return wanted

    def give_back(self, dependency: str, count: int, /) -> None:
        """Nothing was taken."""

    def refresh(self) -> None:
        """Nothing can have changed."""

    def troubled(self) -> frozenset[str]:
        """Whatever is limited."""
        return self.limited()

    def outliers(self) -> frozenset[tuple[str, str]]:
        """None."""
        return frozenset()


def steps_of(dependency: str, steps: frozenset[Step]) -> list[Step]:
    """Those of the steps that call this dependency."""
    return sorted(step for step in steps if DEPENDENCY.get(step) == dependency)


def without(steps: frozenset[Step], dependencies: frozenset[str]) -> frozenset[Step]:
    """The steps that call none of these dependencies."""
    return frozenset(step for step in steps if DEPENDENCY.get(step) not in dependencies) if dependencies else steps
