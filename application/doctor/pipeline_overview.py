"""Query pipeline statistics: order and job counts, throughput, circuit breaker states and read model lag."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from orderwright.application.breakers.operator_actions import BreakerView
from orderwright.application.concurrency.ttl_cache import TtlCache
from orderwright.application.doctor.bottleneck import Bottleneck, find_bottleneck
from orderwright.application.ports.dead_letters import DeadLetterState, DeadLetterStore, Filter, FilterTerm
from orderwright.application.ports.health_queries import SaturatedService, Stall
from orderwright.application.ports.store import QueryStore
from orderwright.application.projections.query_interface import ProjectionStatus, Rate, ReadModels
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.domain.process.core.jobs import StepQueueStats

LONG_TTL_S, SHORT_TTL_S = 10.0, 2.0
NORMAL_LAG_S = 10.0
OPEN = Filter((FilterTerm("state", (DeadLetterState.OPEN.value,)),))


@dataclass(frozen=True, slots=True, kw_only=True)
class PipelineOverview:
    now: datetime
    counts: Mapping[str, int]
    rates: Sequence[Rate]
    steps: Sequence[StepQueueStats]
    oldest_due_s: float
    behind_s: float
    dead_letters: int
    breakers: Sequence[BreakerView]
    stall: Stall | None
    bottleneck: Bottleneck | None


class PipelineQuery:
    """Builds the overview. Expensive results are cached for a few seconds, because every open dashboard polls."""

    def __init__(  # noqa: PLR0913 - one argument per data source
        self,
        *,
        store: QueryStore,
        models: ReadModels,
        dead_letters: DeadLetterStore,
        breakers: Callable[[], Sequence[BreakerView]],
        saturated: Callable[[], Sequence[SaturatedService]],
        live: Callable[[], EffectiveSettings],
        projections: Callable[[], Sequence[ProjectionStatus]],
        stall: Callable[[], Stall | None],
    ) -> None:
        self._store = store
        self._models = models
        self._dead_letters = dead_letters
        self._steps = TtlCache(SHORT_TTL_S, store.by_step)
        self._breakers = TtlCache(SHORT_TTL_S, breakers)
        self._projections = TtlCache(LONG_TTL_S, projections)
        self._stall = stall
        self.bottleneck = TtlCache(
            SHORT_TTL_S, lambda: find_bottleneck(self._steps(), saturated(), self._breakers(), live())
        )

    def overview(self, *, minutes: int) -> PipelineOverview:
        """Return the current state, with rates for the last `minutes`."""
        steps = self._steps()
        return PipelineOverview(
            now=self._store.now(),
            counts=self._models.counts(),
            rates=self._models.rates(minutes),
            steps=steps,
            oldest_due_s=max((step.oldest_due_s for step in steps), default=0.0),
            behind_s=self.behind_s(),
            dead_letters=self._dead_letters.count(OPEN),
            breakers=self._breakers(),
            stall=self._stall(),
            bottleneck=self.bottleneck(),
        )

    def behind_s(self) -> float:
        """Return the lag of the slowest read model, or 0 if it is normal."""
        lag_s = max(model.lag_s for model in self._projections() if model.built_in)
        return lag_s if lag_s > NORMAL_LAG_S else 0.0
