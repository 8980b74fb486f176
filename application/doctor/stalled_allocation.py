"""Health check that detects when workers have stopped allocating stock to orders, and finds the cause.

Allocation counts as stalled if orders have waited for over a minute and no order was allocated stock in that time.
"""

from collections.abc import Callable, Iterator

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import JobDiagnosis, Stall
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.domain.process.core.jobs import Step

STALL_AFTER_S = 60.0


def examine(diagnosis: JobDiagnosis, live: Callable[[], EffectiveSettings]) -> Iterator[Finding]:
    """Report whether stock allocation is making progress.

    Other checks miss a stall: allocation has no circuit breaker, and a claimed job is never reported as overdue.
    """
    if stalled := find_stall(diagnosis, live):
        fix = f"run `{stalled.fix}`" if stalled.is_command else stalled.fix
        yield Finding.warn("planning", stalled.why, fix=fix)
    else:
        yield Finding.ok("planning", "stock allocation is not stalled")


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
