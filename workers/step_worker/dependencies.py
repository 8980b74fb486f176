"""What a conductor works with. Everything that waits, knows the time or leaves things to chance comes from outside.

So a worker of the program and a worker of a simulation, with its own clock and without threads, are the same code.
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
    """What a worker needs of the store."""

    def disown(self, holder: int, held: Iterable[tuple[RunKey, int]]) -> int: ...


class Calls(Protocol):
    """Makes calls; each answer comes as mail."""

    def make(self, call: Call) -> None: ...

    def look_after(self) -> None:
        """Write off the calls that do not come back."""
        ...

    def cancel(self) -> list[Call]:
        """Take back the calls that nobody has begun."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Dependencies:
    """`prepare` hears of the calls that follow. `grants` are those of the `breakers`, or what a rate leaves of them. `clock` is monotonic, in seconds; `random` gives [0, 1)."""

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
