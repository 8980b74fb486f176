"""Dependencies injected into the worker loop, including all I/O, time and randomness.

This lets the same loop run in production and in a single-threaded simulation with a fake clock.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Protocol

from orderwright.application.breakers.interfaces import Breakers, Grants
from orderwright.application.engine.batch import Store
from orderwright.application.engine.order_runner import Call
from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.store import WorkList
from orderwright.application.support.randomness import chance
from orderwright.domain.outside import Request
from orderwright.domain.process.runs import RunKey
from orderwright.workers.step_worker.lease import Holders, WorkerLease
from orderwright.workers.step_worker.mailbox import Mailbox
from orderwright.workers.step_worker.wakeup_queues import UnfilteredWakeUps, WakeUpSource


class WorkerStore(Store, WorkList, Holders, Protocol):
    """The store operations that a step worker uses."""

    def disown(self, holder: int, held: Iterable[tuple[RunKey, int]]) -> int: ...


class Calls(Protocol):
    """Executor of external calls. Responses are delivered to the worker's mailbox."""

    def make(self, call: Call) -> None: ...

    def look_after(self) -> None:
        """Abandon calls that have exceeded the timeout."""
        ...

    def cancel(self) -> list[Call]:
        """Remove and return the calls that have not started."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Dependencies:
    """The collaborators of `WorkerLoop`.

    `prepare` receives requests before they are sent. `grants` is either `breakers` or a rate limiter that wraps it.
    `clock` returns monotonic seconds, and `random` returns a value in [0, 1).
    """

    store: WorkerStore
    calls: Calls
    announce: SendWakeUps
    mailbox: Mailbox
    holding: WorkerLease
    breakers: Breakers
    grants: Grants
    frames: WakeUpSource = field(default_factory=UnfilteredWakeUps)
    prepare: Callable[[Iterable[Request]], object] = lambda _requests: None
    clock: Callable[[], float] = time.monotonic
    random: Callable[[], float] = chance.random
