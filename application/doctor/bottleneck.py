"""Identify what currently limits the pipeline's throughput, for `orderwright doctor` and the dashboard."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orderwright.application.breakers.model import State
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import LimitCause, SaturatedService
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.domain.process.core.jobs import StepQueueStats
from orderwright.domain.process.steps.definitions import DEPENDENCY

if TYPE_CHECKING:
    from orderwright.application.breakers.operator_actions import BreakerView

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


def find_bottleneck(
    steps: Sequence[StepQueueStats],
    saturated: Sequence[SaturatedService],
    breakers: Sequence["BreakerView"],
    live: EffectiveSettings,
) -> Bottleneck | None:
    """Return the bottleneck, or None if jobs start promptly. `saturated` holds the reports of all workers."""
    backlog = sorted((step for step in steps if step.oldest_due_s >= MIN_WAIT_S), key=lambda step: -step.oldest_due_s)
    for step in backlog:
        if restriction := _restriction(step, breakers, live):
            return restriction
    slowest = max(saturated, key=lambda report: report.wait_s, default=None)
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


def examine(bottleneck: Bottleneck | None) -> list[Finding]:
    """Report the bottleneck. It is not a warning, because every busy pipeline has one."""
    why = f"{bottleneck.why}; {bottleneck.fix}" if bottleneck else "none"
    return [Finding.ok("bottleneck", why)]


def _restriction(step: StepQueueStats, breakers: Sequence["BreakerView"], live: EffectiveSettings) -> Bottleneck | None:
    """Return the setting or circuit breaker that restricts this step, if any."""
    waits = step.waits_by_service(DEPENDENCY.get(step.step, ""))
    service = max(waits, key=waits.__getitem__)
    if step.step in live.paused:
        return Bottleneck(f"the {step.step} step is paused", "to resume the step, remove it from the `paused` setting")
    if any(breaker.dependency == service and breaker.state is not State.CLOSED for breaker in breakers):
        return Bottleneck(
            f"the {service} service: its circuit breaker restricts calls", "run `orderwright breakers list` for details"
        )
    if service in live.rates:
        why = f"the {service} service: rates.{service} allows {live.rates[service]:g} jobs per second"
        return Bottleneck(why, "raise that setting, if the service accepts more calls")
    return None
