"""Health checks for the job queue: which processes are running, how many jobs wait, and whether allocation stalls.

Allocation counts as stalled if orders have waited for over a minute and no order was allocated stock in that time.
"""

from collections.abc import Callable, Iterator, Sequence

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.breakers.operator_actions import BreakerControl
from orderwright.application.pipeline.ports.health_queries import JobDiagnosis, Stall
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import JobFilter, jobs_not_calling

MAX_OVERDUE_S = 60.0
STALL_AFTER_S = 60.0
MAX_LISTED = 10
NO_PROCESSES = Finding.ok("processes", "none running")
STEPS = frozenset(Step)


def examine(
    diagnosis: JobDiagnosis, control: BreakerControl, live: Callable[[], EffectiveSettings]
) -> Iterator[Finding]:
    """Run the checks. Jobs blocked by a breaker or a paused step are not overdue: more workers would not help."""
    yield _processes(diagnosis.processes())
    blocked = [breaker.dependency for breaker in control.tripped_or_forced() if breaker.state is not State.CLOSED]
    yield from _backlog(diagnosis, jobs_not_calling(blocked, STEPS - live().paused))


def stopped(diagnosis: JobDiagnosis) -> Iterator[Finding]:
    """Warn if the installation has run before and is not running. A failure would block scripts that check, then start."""
    if diagnosis.is_stopped():
        why = "Orderwright has run on this database before, but no process is running now"
        yield Finding.warn(
            "running processes", why, fix="start `orderwright run` or its service, and read its log if it exits"
        )


def allocation(diagnosis: JobDiagnosis, live: Callable[[], EffectiveSettings]) -> Iterator[Finding]:
    """Report whether stock allocation is making progress.

    Other checks miss a stall: allocation has no circuit breaker, and a claimed job is never reported as overdue.
    """
    if stalled := find_stall(diagnosis, live):
        fix = f"run `{stalled.fix}`" if stalled.is_command else stalled.fix
        yield Finding.warn("stock allocation", stalled.why, fix=fix)
    else:
        yield Finding.ok("stock allocation", "stock allocation is not stalled")


def find_stall(diagnosis: JobDiagnosis, live: Callable[[], EffectiveSettings]) -> Stall | None:
    """Return the current stall, or None if an order was allocated stock recently or none has waited long."""
    backlog = diagnosis.unplanned()
    if backlog.waited_s <= STALL_AFTER_S or (backlog.planned_s is not None and backlog.planned_s <= STALL_AFTER_S):
        return None
    why, fix = "no worker has claimed any of these orders", "orderwright worker"
    is_command = True
    if Step.ALLOCATE in live().paused:
        why, fix = "the allocate step is paused", "orderwright settings unset paused --reason ..."
    elif blocker := diagnosis.blocker():
        pid, application = blocker
        why = f"{application or 'a session'} (process {pid}) holds a stock or order lock that these orders need"
        fix = f"SELECT pg_terminate_backend({pid});"
    elif backlog.held:
        why = f"worker {backlog.holder} has claimed {backlog.held} of these orders and is not making progress"
        fix = f"check the log of {backlog.holder}, then restart it"
        is_command = False
    summary = (
        f"stock allocation is stalled, with {backlog.orders} orders waiting for up to {backlog.waited_s:.0f} s: {why}"
    )
    return Stall(orders=tuple(backlog.long), why=summary, fix=fix, is_command=is_command)


def _processes(names: Sequence[str]) -> Finding:
    """List the running workers, relays and projectors."""
    if not names:
        return NO_PROCESSES
    more = f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else ""
    return Finding.ok("processes", f"{', '.join(names[:MAX_LISTED])}{more}")


def _backlog(diagnosis: JobDiagnosis, unblocked: JobFilter) -> Iterator[Finding]:
    jobs = diagnosis.job_counts(unblocked)
    yield Finding.ok("job queue", f"{jobs.due} due, {jobs.later} scheduled, {jobs.running} running, {jobs.dead} dead")
    if jobs.oldest_due_s > MAX_OVERDUE_S:
        why = f"the oldest job has been due for {jobs.oldest_due_s:.0f} s"
        fix = "start `orderwright run`, or a worker with `orderwright worker`"
        if locker := diagnosis.job_locker():
            pid, application = locker
            why += f", and {application or 'a session'} (process {pid}) has locked due jobs"
            fix = f"let that transaction finish, or roll it back with `SELECT pg_terminate_backend({pid});`"
        elif diagnosis.has_worker():
            fix = "a worker is running: find the waiting step with `orderwright jobs list`, and add a worker for it"
        yield Finding.warn("oldest job", why, fix=fix)
    if jobs.unfunded:
        why = f"the wallet at the label provider has insufficient funds; labels waiting: {jobs.unfunded}"
        fix = "add funds to the wallet; the workers then buy the labels within minutes"
        yield Finding.fail("carrier wallet", why, fix=fix)
    if jobs.untracked:
        why = f"the carrier has changed, and workers cannot track the former carrier's labels: {jobs.untracked}"
        fix = (
            "if the carriers in `orderwright services list` are one account, run `orderwright services merge carrier "
            "FORMER CURRENT`; otherwise, record each delivery. `orderwright jobs list` shows the orders"
        )
        yield Finding.warn("former carrier", why, fix=fix)
    if jobs.orphans:
        why = f"{jobs.orphans} jobs are claimed by workers that are no longer running"
        yield Finding.warn("orphaned jobs", why, fix="start `orderwright relay`, which returns these jobs to the queue")
