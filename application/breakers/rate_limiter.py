"""Grants that also hold all workers together to a rate: so many runs a second are begun for a dependency, and no more.

A dependency with a rate is served like one whose breaker is not plainly closed: its runs are not carried on and not claimed when a
frame comes, but by grants, the oldest first. The grants come from one place that all workers share. Unlike there its failures still
count against its runs: nothing is wrong with it.
"""

from collections.abc import Mapping
from typing import Protocol

from orderwright.application.breakers.interfaces import Grants


class CallRates(Protocol):
    """What is left of each rate, for all processes together. May raise `StoreUnavailable`."""

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        """So many may be begun now, at most those that are wanted."""
        ...

    def give_back(self, dependency: str, count: int, rate: float) -> None:
        """They were not used."""
        ...


class RateLimiter:
    """`application.breakers.interfaces.Grants`: those of the breakers, as far as the rates allow."""

    def __init__(self, breakers: Grants, shared: CallRates) -> None:
        self._breakers = breakers
        self._shared = shared
        self._rates: Mapping[str, float] = {}

    def adopt(self, rates: Mapping[str, float]) -> None:
        """Hold the dependencies to these from now on; any thread may say so."""
        self._rates = rates

    def limited(self) -> frozenset[str]:
        """See the protocol."""
        return self._breakers.limited() | self._rates.keys()

    def grant(self, dependency: str, wanted: int, /) -> int:
        """See the protocol."""
        rate = self._rates.get(dependency)
        within = wanted if rate is None else self._shared.take(dependency, wanted, rate)
        if not within or dependency not in self._breakers.limited():
            return within
        granted = self._breakers.grant(dependency, within)
        if rate is not None and granted < within:
            self._shared.give_back(dependency, within - granted, rate)
        return granted

    def give_back(self, dependency: str, count: int, /) -> None:
        """See the protocol."""
        rate = self._rates.get(dependency)
        if rate is not None and count > 0:
            self._shared.give_back(dependency, count, rate)
        if dependency in self._breakers.limited():
            self._breakers.give_back(dependency, count)
