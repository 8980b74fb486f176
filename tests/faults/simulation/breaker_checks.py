"""Check that workers obey the circuit breakers: no calls while open, and only the permitted probes while half-open.

Workers poll the shared state every half second, so the check allows a grace period. A worker that is frozen or cannot
reach the database acts on stale state, so scenarios with such faults are not checked.
"""

from collections import Counter
from collections.abc import Callable

from orderwright.application.pipeline.breakers.model import State
from tests.faults.simulation.scenario import Scenario
from tests.kit.memory.breakers import MemoryBreakers

GRACE_S = 2.0
STALE_STATE_FAULTS = {
    *("connection refused", "store outage", "store slow", "commit response lost", "late commit", "freeze"),
    *("interleaving", "response late"),
}


class BreakerChecker:
    """Compares outgoing calls with the shared circuit breaker state."""

    def __init__(self, breaker_store: MemoryBreakers, scenario: Scenario, report: Callable[[str, str], None]) -> None:
        self._breaker_store = breaker_store
        self._report = report
        self._may_be_stale = bool(STALE_STATE_FAULTS & {*scenario.kinds()})
        self._probes: Counter[str] = Counter()
        self.states: Counter[str] = Counter()

    def called(self, service: str, worker: str) -> None:
        """Check a call that a worker is about to send."""
        now, shared = self._breaker_store.read()
        breaker = shared.get(service)
        if breaker is None:
            return
        self.states[breaker.state] += 1
        since = (now - breaker.since).total_seconds()
        if breaker.state is State.HALF_OPEN and since > 0:
            self._probes[service] += 1
            if self._probes[service] > breaker.issued and not self._may_be_stale:
                self._report(worker, f"probe {self._probes[service]} of {service}, {breaker.issued} were permitted")
        if breaker.state is State.OPEN and since > GRACE_S and not self._may_be_stale:
            self._report(worker, f"calls {service}, which has been open for {since:.1f} s")

    def limited(self) -> bool:
        """Return whether any circuit breaker is not closed."""
        return any(breaker.is_limited() for breaker in self._breaker_store.read()[1].values())
