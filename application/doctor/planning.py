"""Do orders that could be planned get their plan? If none does, who or what is in the way.

Planning asks nobody outside, so no breaker tells of it; and a run that a worker holds is not overdue for anybody else. It shows only
in this: orders have wanted a plan for a while, and nobody has got one.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.diagnosis import JobDiagnosis
from orderwright.application.settings.live import Effective
from orderwright.domain.process.runs import Step

PATIENCE_S = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Stall:
    """`orders` wait for a plan, at most the thousand that have waited longest are named; `why` nobody gets one, and what to do about it."""

    orders: tuple[str, ...]
    why: str
    fix: str


def examine(diagnosis: JobDiagnosis, live: Callable[[], Effective]) -> Iterator[Finding]:
    """One finding: whether planning gets on."""
    if found := stall(diagnosis, live):
        yield Finding(check="planning", state="warn", why=found.why, fix=found.fix)
    else:
        yield Finding(check="planning", state="ok", why="orders whose turn it is get their plan")


def stall(diagnosis: JobDiagnosis, live: Callable[[], Effective]) -> Stall | None:
    """What keeps all orders from being planned; None if some are, or none has waited for long."""
    found = diagnosis.unplanned()
    if found.waited_s <= PATIENCE_S or (found.planned_s is not None and found.planned_s <= PATIENCE_S):
        return None
    why, fix = f"no worker has taken on any of them ({found.orders})", "orderwright worker"
    if Step.ALLOCATE in live().paused:
        why, fix = "the step allocate is paused", "orderwright settings unset paused --reason ..."
    elif blocker := diagnosis.blocker():
        pid, application = blocker
        why = f"{application or 'a session'} (process {pid}) keeps the lock of a stock or an order that they need"
        fix = f"SELECT pg_terminate_backend({pid});"
    elif found.held:
        why = f"worker {found.holder} has {found.held} of them and does not get done"
        fix = f"look into the log of {found.holder}, then restart it"
    told = f"{found.orders} orders have waited to be planned for up to {found.waited_s:.0f} s, and none is: {why}"
    return Stall(orders=tuple(found.long), why=told, fix=fix)
