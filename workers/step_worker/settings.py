"""Defines a step worker's settings and the counters that track its activity. A step worker executes order jobs."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta

from orderwright.application.pipeline.engine.retry import RetryTable
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse

DEFAULT_THREADS = 16
UNLIMITED = sys.maxsize


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceLimit:
    """One service's maximum number of concurrent calls, and the time after which a call is abandoned as hung."""

    threads: int | None  # None keeps the worker's general limit
    timeout_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerSettings:
    """Step worker configuration, supplied at startup and whenever live settings change.

    - `paused`: steps whose jobs are not started.
    - `batch`: the maximum number of orders per append.
    - `in_flight`: the maximum number of jobs claimed at a time.
    - `threads`: the maximum number of concurrent calls to each external service.
    - `adaptive`: whether `threads` is only the initial limit, for adapters that support adaptive concurrency.
    - `max_latency`: the latency above which an adaptive limit does not grow.
    - `sweep`: how often to poll for due jobs whose wake-up did not arrive.
    - `resync_interval`: how often to release jobs that are claimed in the store but not tracked by the worker.
    - `retry_share`, `retry_floor`: the retry budget per service, as a fraction of calls plus a number per minute.
    - `call_limit`: the time after which a call is abandoned as hung.
    - `service_limits`: overrides of `threads` and `call_limit` by service.
    - `stuck_after`: the time after which a loop iteration is considered stuck.
    """

    name: str
    steps: frozenset[Step] = frozenset(Step)
    paused: frozenset[Step] = frozenset()
    batch: int = 200
    in_flight: int = 1000
    threads: int = DEFAULT_THREADS
    adaptive: bool = False
    max_latency: timedelta = timedelta(seconds=2.5)
    lease: timedelta = timedelta(seconds=10)
    sweep: timedelta = timedelta(seconds=2)
    resync_interval: timedelta = timedelta(seconds=30)
    grace: timedelta = timedelta(seconds=25)
    policy: Policy = field(default_factory=Policy)
    retry: RetryTable = field(default_factory=RetryTable)
    retry_share: float = 0.1
    retry_floor: int = 60
    call_limit: timedelta = timedelta(seconds=30)
    service_limits: Mapping[str, ServiceLimit] = field(default_factory=dict)
    stuck_after: timedelta = timedelta(seconds=120)
    warehouses: tuple[Warehouse, ...] = ()


@dataclass(slots=True)
class Counters:
    """Totals since the worker started."""

    runs: int = 0
    events: int = 0
    batches: int = 0
    conflicts: int = 0
    fenced: int = 0
    dead: int = 0
    swept: int = 0
