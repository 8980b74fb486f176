"""In-memory fake of the circuit breaker store."""

import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from orderwright.application.pipeline.breakers.model import Breaker, Changed, Outage, Transition
from orderwright.application.pipeline.breakers.service_health import ServiceHealth
from orderwright.domain.process.core.jobs import Step

_MIN_SLOTS = 3
_HISTORY_S = 3600


class MemoryBreakers:
    """A thread-safe `BreakerStore`. `waiting` counts the due, unclaimed runs of the given steps."""

    def __init__(
        self, clock: Callable[[], datetime], count_waiting: Callable[[Sequence[Step], int], int] = lambda _, __: 0
    ) -> None:
        self._clock = clock
        self._waiting = count_waiting
        self._lock = threading.Lock()
        self._breakers: dict[str, Breaker] = {}
        self._transitions: list[Transition] = []
        self._calls: Counter[tuple[str, int]] = Counter()
        self._health: dict[str, ServiceHealth] = {}

    def read(self) -> tuple[datetime, Mapping[str, Breaker]]:
        with self._lock:
            return self._clock(), dict(self._breakers)

    def compare_and_set(self, after: Breaker, changes: Sequence[Changed], *, process: str) -> bool:
        name = after.dependency
        with self._lock:
            current = self._breakers.get(name)
            if after.version != (current.version if current else 0):
                return False
            self._breakers[name] = replace(after, version=after.version + 1)
            self._transitions += [
                Transition(
                    dependency=name,
                    at=self._clock(),
                    before=change.before,
                    after=change.after,
                    why=change.why,
                    who=change.who,
                    process=process,
                )
                for change in changes
            ]
            return True

    def add_call_counts(self, calls: Mapping[tuple[str, int], int], *, slot_s: float) -> None:
        with self._lock:
            self._calls.update(calls)

    def normal_rate(self, dependency: str, *, slot_s: float) -> float:
        current_slot = int(self._clock().timestamp() // slot_s)
        with self._lock:
            counts = sorted(
                count
                for (name, slot), count in self._calls.items()
                if name == dependency and current_slot - _HISTORY_S / slot_s <= slot < current_slot
            )
        if len(counts) < _MIN_SLOTS:
            return 0.0
        return counts[(len(counts) - 1) // 2] / slot_s

    def merge_health(self, observations: Mapping[str, ServiceHealth]) -> Mapping[str, ServiceHealth]:
        with self._lock:
            merged = {name: self._health.get(name, ServiceHealth()).merge(new) for name, new in observations.items()}
            self._health.update(merged)
            return merged

    def outages(self, began_before: datetime) -> Mapping[str, Outage]:
        """Report none, because this store cannot see failed jobs."""
        return {}

    def count_waiting(self, steps: Sequence[Step], limit: int) -> int:
        return min(self._waiting(steps, limit), limit)

    def expedite_rate_limited(self, steps: Sequence[Step]) -> None:
        """Change nothing, because this store cannot see jobs."""

    def transitions(self, dependency: str | None = None, limit: int = 100) -> Sequence[Transition]:
        with self._lock:
            return [entry for entry in reversed(self._transitions) if dependency in (None, entry.dependency)][:limit]
