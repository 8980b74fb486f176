"""Query pipeline statistics: order and job counts, throughput, circuit breaker states and read model lag.

The overview also identifies what currently limits the throughput, for `orderwright doctor` and the dashboard.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.breakers.operator_actions import BreakerView
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, DeadLetterStore, Filter, FilterTerm
from orderwright.application.pipeline.ports.health_queries import SATURATED_WAIT_S, LimitCause, SaturatedService, Stall
from orderwright.application.pipeline.ports.store import QueryStore
from orderwright.application.pipeline.projections.query_interface import ProjectionStatus, Rate, ReadModels
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.application.support.concurrency.ttl_cache import TtlCache
from orderwright.domain.process.core.jobs import StepQueueStats
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.domain.text import Text

LONG_TTL_S, SHORT_TTL_S = 10.0, 2.0
NORMAL_LAG_S = 10.0
OPEN = Filter((FilterTerm("state", (DeadLetterState.OPEN.value,)),))
MIN_WAIT_S = 5.0
_ADD_WORKERS = "add workers; if the workers' CPUs are idle, check PostgreSQL's load and raise the `in_flight` setting"
_CAUSES: Mapping[LimitCause, tuple[str, str]] = {
    "setting": (
        "the call_threads setting keeps that limit constant",
        "raise `call_threads`, or unset it so that workers adjust the number of concurrent calls automatically",
    ),
    "ceiling": ("the service's adapter supports no higher limit", "add workers, if the service accepts more calls"),
    "growing": ("the workers are raising the limit", "check again in a minute"),
    "latency": ("the service responds too slowly to handle more concurrent calls", "add capacity to the service"),
    "rejections": (
        "the service rejects further calls with a rate limit",
        "ask the service's provider for a higher rate limit",
    ),
    "failures": ("calls are failing or timing out", "check the service's status and capacity"),
}


@dataclass(frozen=True, slots=True)
class Bottleneck:
    """What limits throughput, and what the operator can do about it."""

    why: str
    fix: str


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


def find_bottleneck(
    steps: Sequence[StepQueueStats],
    saturated: Sequence[SaturatedService],
    breakers: Sequence[BreakerView],
    live: EffectiveSettings,
) -> Bottleneck | None:
    """Return the bottleneck, or None if jobs start promptly. `saturated` holds the reports of all workers."""
    backlog = sorted((step for step in steps if step.oldest_due_s >= MIN_WAIT_S), key=lambda step: -step.oldest_due_s)
    for step in backlog:
        if restriction := _restriction(step, breakers, live):
            return restriction
    slowest = _slowest_service(steps, saturated)
    if slowest and slowest.cause != "worker":
        limit = sum(report.limit for report in saturated if report.service == slowest.service)
        reason, fix = _CAUSES[slowest.cause]
        wait = f"calls are waiting at a concurrency limit of {limit}"
        return Bottleneck(f"the {slowest.service} service: {wait}, and {reason}", fix)
    if not backlog:
        return None
    wait = f"{backlog[0].step} jobs have waited for up to {backlog[0].oldest_due_s:.0f} s"
    if not any(step.running for step in steps):
        return Bottleneck(f"the workers: {wait}, and no job is running", "start a worker that runs this step")
    return Bottleneck(f"the workers: {wait}, and no external service is at its concurrency limit", _ADD_WORKERS)


def examine_bottleneck(bottleneck: Bottleneck | None) -> list[Finding]:
    """Report the bottleneck. It is not a warning, because every busy pipeline has one."""
    why = f"{bottleneck.why}; {bottleneck.fix}" if bottleneck else "none"
    return [Finding.ok("bottleneck", why)]


def _slowest_service(steps: Sequence[StepQueueStats], saturated: Sequence[SaturatedService]) -> SaturatedService | None:
    """Return the report of the service whose jobs wait longest, first in the job queue and then in a worker."""
    queue_waits = [step.waits_by_service(DEPENDENCY.get(step.step, "")) for step in steps]

    def wait_s(report: SaturatedService) -> float:
        return report.wait_s + max((waits.get(report.service, 0.0) for waits in queue_waits), default=0.0)

    delayed = [report for report in saturated if wait_s(report) >= SATURATED_WAIT_S or report.cause == "rejections"]
    return max(delayed, key=wait_s, default=None)


def _restriction(step: StepQueueStats, breakers: Sequence[BreakerView], live: EffectiveSettings) -> Bottleneck | None:
    """Return the setting or circuit breaker that restricts this step, if any."""
    waits = step.waits_by_service(DEPENDENCY.get(step.step, ""))
    service = max(waits, key=waits.__getitem__)
    if step.step in live.paused:
        return Bottleneck(f"the {step.step} step is paused", "to resume the step, remove it from the `paused` setting")
    breaker = next((breaker for breaker in breakers if breaker.dependency == service), None)
    if breaker and breaker.held_until:
        why = str(Text(f"the {service} service: it has requested a pause until ", breaker.held_until))
        return Bottleneck(why, f"to end the pause now, run `orderwright breakers auto {service} --reason ...`")
    state = breaker.state if breaker else State.CLOSED
    if state is State.RECOVERING:
        why = f"the backlog of the {service} service: its circuit breaker is recovering, and raises the load gradually"
        return Bottleneck(why, "wait; `orderwright breakers list` shows how many jobs remain")
    if state is not State.CLOSED:
        return Bottleneck(
            f"the {service} service: its circuit breaker restricts calls", "run `orderwright breakers list` for details"
        )
    if service in live.rates:
        why = f"the {service} service: rates.{service} allows {live.rates[service]:g} jobs per second"
        return Bottleneck(why, "raise that setting, if the service accepts more calls")
    return None
