"""Health checks that report which Orderwright processes are running and how many jobs are waiting."""

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from orderwright.application.breakers.model import State
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import JobDiagnosis
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import JobFilter, jobs_not_calling

if TYPE_CHECKING:
    from orderwright.application.breakers.operator_actions import BreakerControl

MAX_OVERDUE_S = 60.0
MAX_LISTED = 10
NO_PROCESSES = Finding.ok("processes", "none running")
STEPS = frozenset(Step)


def examine(
    diagnosis: JobDiagnosis, control: "BreakerControl", live: Callable[[], EffectiveSettings]
) -> Iterator[Finding]:
    """Run the checks. Jobs blocked by a breaker or a paused step are not overdue: more workers would not help."""
    yield _processes(diagnosis.processes())
    blocked = [breaker.dependency for breaker in control.view() if breaker.state is not State.CLOSED]
    yield from _backlog(diagnosis, jobs_not_calling(blocked, STEPS - live().paused))


def _processes(names: Sequence[str]) -> Finding:
    """List the running workers, relays and projectors."""
    if not names:
        return NO_PROCESSES
    more = f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else ""
    return Finding.ok("processes", f"{', '.join(names[:MAX_LISTED])}{more}")


def _backlog(diagnosis: JobDiagnosis, unblocked: JobFilter) -> Iterator[Finding]:
    jobs = diagnosis.job_counts(unblocked)
    why = f"{jobs.due} due, {jobs.later} scheduled, {jobs.running} running, {jobs.dead} dead"
    yield Finding.ok("work list", why)
    if jobs.oldest_due_s > MAX_OVERDUE_S:
        why = f"the oldest job has been due for {jobs.oldest_due_s:.0f} s"
        yield Finding.warn("oldest run", why, fix="start `orderwright run`, or add a worker with `orderwright worker`")
    if jobs.unfunded:
        yield Finding.fail(
            "carrier wallet",
            f"the wallet at the label provider has insufficient funds; labels waiting: {jobs.unfunded}",
            fix="add funds to the wallet; the workers then buy the labels within minutes",
        )
    if jobs.orphans:
        why = f"{jobs.orphans} jobs are claimed by workers that are no longer running"
        yield Finding.warn("orphans", why, fix="start `orderwright relay`, which returns these jobs to the queue")
