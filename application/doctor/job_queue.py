"""Health checks for job processing: running processes, circuit breakers, backlog and dead letters."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from orderwright.application.breakers.interfaces import steps_calling
from orderwright.application.breakers.model import State
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.diagnosis import JobDiagnosis
from orderwright.application.settings.live import EffectiveSettings
from orderwright.domain.process.runs import Step

if TYPE_CHECKING:
    from orderwright.application.breakers.control import BreakerControl, BreakerView

MAX_OVERDUE_S = 60.0
MAX_LISTED = 10
STEPS = frozenset(Step)


def examine(
    diagnosis: JobDiagnosis, control: "BreakerControl", live: Callable[[], EffectiveSettings]
) -> Iterator[Finding]:
    """Run the checks. Jobs blocked by a breaker or a paused step are not overdue: more workers would not help."""
    yield _processes(diagnosis.processes())
    views = control.view()
    yield from _breakers(control, views)
    blocked_steps = [
        step
        for breaker in views
        if breaker.state is not State.CLOSED
        for step in steps_calling(breaker.dependency, STEPS)
    ]
    yield from _runs(diagnosis, {*blocked_steps, *live().paused})


def _processes(names: Sequence[str]) -> Finding:
    """List the running workers, relays and projectors."""
    more = f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else ""
    return Finding(check="processes", state="ok", why=f"{', '.join(names[:MAX_LISTED]) or 'none running'}{more}")


def _breakers(control: "BreakerControl", views: "Iterable[BreakerView]") -> Iterator[Finding]:
    limited = [breaker for breaker in views if breaker.forced or breaker.state is not State.CLOSED]
    if not limited:
        yield Finding(check="breakers", state="ok", why="all circuit breakers are closed")
    for breaker in limited:
        operator = next((change.who for change in control.history(breaker.dependency, 1)), "")
        fix = (
            f"orderwright breakers auto {breaker.dependency} --reason ..."
            if breaker.forced
            else f"check the {breaker.dependency} service; the breaker closes automatically when it recovers"
        )
        yield Finding(check=f"breaker {breaker.dependency}", state="warn", why=_describe(breaker, operator), fix=fix)


def _describe(breaker: "BreakerView", operator: str) -> str:
    """Describe a breaker's state, who set it and why, and how many jobs it blocks."""
    state = f"{'forced ' if breaker.forced else ''}{breaker.state.value.replace('_', '-')}"
    since = f" since {breaker.since:%Y-%m-%d %H:%M} UTC" if breaker.since else ""
    until = f" until {breaker.forced_until:%Y-%m-%d %H:%M} UTC" if breaker.forced_until else ""
    by = f" by {operator}" if operator else ""
    return f"{state}{since}{until}{by}: {breaker.why}; {breaker.waiting} jobs waiting"


def _runs(diagnosis: JobDiagnosis, blocked_steps: Iterable[Step]) -> Iterator[Finding]:
    jobs, dead_letters = diagnosis.job_counts(resting=blocked_steps), diagnosis.dead_letters()
    why = f"{jobs.due} due, {jobs.later} scheduled, {jobs.running} running, {jobs.dead} dead"
    yield Finding(check="work list", state="ok", why=why)
    if jobs.oldest_due_s > MAX_OVERDUE_S:
        why = f"the oldest job has been due for {jobs.oldest_due_s:.0f} s"
        yield Finding(check="oldest run", state="warn", why=why, fix="orderwright worker")
    if jobs.orphans:
        why = f"{jobs.orphans} jobs are claimed by workers that are no longer running"
        yield Finding(check="orphans", state="warn", why=why, fix="orderwright relay")
    if dead_letters:
        yield Finding(check="dead letters", state="warn", why=str(dead_letters), fix="orderwright dlq list")
    else:
        yield Finding(check="dead letters", state="ok", why="0")
