"""Reference model of the event store and job queue, used by the stateful property test.

Time is measured in hours. The model does not predict append results; it checks that each result is valid and then
applies it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from orderwright.application.pipeline.ports.store import AppendRequest, AppendResult, JobDisposition, LeaseOwner
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.contracts.store_helpers import HOUR, Store, texts

POISON_CRASH_THRESHOLD = 2
WAKEUP_DELAY = 0.01  # hours; longer than the store's wake-up delays, shorter than any clock advance


@dataclass(frozen=True, kw_only=True)
class Row:
    """The expected state of a run, including the interval in which its wake-up becomes due."""

    state: str
    due: float
    earliest_wake: float
    latest_wake: float
    attempts: int = 0
    holder: int | None = None
    epoch: int | None = None
    crashes: int = 0


@dataclass(kw_only=True)
class StoreModel:
    """The expected state of a store and the effect of each operation on it."""

    now: float = 0.0
    streams: dict[str, list[str]] = field(default_factory=dict)
    log: list[str] = field(default_factory=list)
    commands: set[str] = field(default_factory=set)
    rows: dict[JobKey, Row] = field(default_factory=dict)
    leases: dict[int, float] = field(default_factory=dict)
    dead_letters: set[JobKey] = field(default_factory=set)

    def version(self, stream: str) -> int:
        return len(self.streams.get(stream, []))

    def has_valid_token(self, settled: JobDisposition) -> bool:
        row = self.rows.get(settled.key)
        return row is not None and row.state == "running" and row.epoch == settled.epoch

    def append(
        self,
        requests: Sequence[AppendRequest],
        results: Sequence[AppendResult],
        holder: LeaseOwner,
        due_times: dict[JobKey, float],
    ) -> None:
        """Validate each result, then apply the accepted requests. `due_times` gives each timer's due hour."""
        assert len(results) == len(requests)
        before = set(self.commands)
        valid_tokens = [all(map(self.has_valid_token, request.settled)) for request in requests]
        for index in range(len(requests)):
            self._check(requests, results, index, valid_tokens[index], before)
        accepted = [request for request, result in zip(requests, results, strict=True) if result.outcome == "appended"]
        self._settle([settled for request in accepted for settled in request.settled])
        for key in [key for request in accepted for key in request.dropped]:
            if key in self.rows and self.rows[key].state != "running":
                del self.rows[key]
        for key in [key for request in accepted for key in request.revived]:
            if key in self.rows and self.rows[key].state == "dead":
                self.rows[key] = Row(state="ready", due=self.now, earliest_wake=self.now, latest_wake=self.now)
        for request in accepted:
            self._enqueue(request, holder, due_times)
        for order_id in [order_id for request in accepted for order_id in request.due_now]:
            self._expedite(order_id)

    def _check(
        self,
        requests: Sequence[AppendRequest],
        results: Sequence[AppendResult],
        index: int,
        valid_token: bool,
        before: set[str],
    ) -> None:
        request, result = requests[index], results[index]
        match result.outcome:
            case "appended":
                assert valid_token
                assert request.settled or request.meta.command_id not in self.commands
                assert {stream: self.version(stream) for stream in request.expected} == dict(request.expected)
                for stream, event in request.events:
                    self.streams.setdefault(stream, []).append(event.note)
                    self.log.append(event.note)
                if not request.settled:
                    self.commands.add(request.meta.command_id)
            case "fenced":
                assert not valid_token
            case "repeated":
                assert not request.settled
                assert request.meta.command_id in self.commands
            case "conflict":
                assert valid_token
                assert request.settled or request.meta.command_id not in before
                assert self._is_stale(result) or _depends_on_rejected(requests, results, index)

    def _is_stale(self, result: AppendResult) -> bool:
        return result.stream != "" and result.current != result.expected

    def _settle(self, settlements: Iterable[JobDisposition]) -> None:
        for settled in settlements:
            row = self.rows[settled.key]
            if settled.state == "done":
                del self.rows[settled.key]
            elif settled.state != "running":
                due = self.now + settled.due_in / HOUR
                attempts = row.attempts - (0 if settled.keep_attempt else 1)
                attempts = 0 if settled.state == "answered" else attempts
                state = "dead" if settled.state == "dead" else "ready"
                self.rows[settled.key] = Row(
                    state=state, due=due, earliest_wake=due, latest_wake=due, attempts=attempts
                )
                self.dead_letters |= {settled.key} if settled.state == "dead" else set()

    def _enqueue(self, request: AppendRequest, holder: LeaseOwner, due_times: dict[JobKey, float]) -> None:
        for desired in request.new_jobs:
            if desired.key in self.rows:
                continue
            due = self.now if desired.due is None else due_times[desired.key]
            row = Row(
                state="ready",
                due=due,
                earliest_wake=due,
                latest_wake=due + (WAKEUP_DELAY if desired.due is None else 0),
            )
            if desired.key in request.carried:
                row = replace(row, state="running", attempts=1, holder=holder.id, epoch=holder.epoch)
            self.rows[desired.key] = row

    def _expedite(self, order_id: str) -> None:
        for key, row in self.rows.items():
            if (key.order_id, key.step, row.state) == (order_id, Step.ALLOCATE, "ready") and row.due > self.now:
                self.rows[key] = replace(row, due=self.now, earliest_wake=self.now, latest_wake=self.now)

    def due(self, steps: Sequence[Step]) -> set[JobKey]:
        return {k for k in self.ready(steps) if self.rows[k].crashes < POISON_CRASH_THRESHOLD}

    def suspects(self, steps: Sequence[Step]) -> set[JobKey]:
        return {k for k in self.ready(steps) if self.rows[k].crashes >= POISON_CRASH_THRESHOLD}

    def ready(self, steps: Sequence[Step]) -> set[JobKey]:
        return {k for k, row in self.rows.items() if row.state == "ready" and row.due <= self.now and k.step in steps}

    def overdue(self, steps: Sequence[Step]) -> tuple[set[JobKey], set[JobKey]]:
        """Return the runs that must be overdue and those that may be."""
        due = self.due(steps)
        return {k for k in due if self.rows[k].latest_wake <= self.now}, {
            k for k in due if self.rows[k].earliest_wake <= self.now
        }

    def claimed(self, runs: Sequence[Job], holder: LeaseOwner) -> None:
        epochs = {row.epoch for row in self.rows.values()}
        for run in runs:
            row = self.rows[run.key]
            assert (run.attempts, run.crashes) == (row.attempts + 1, row.crashes)
            assert run.epoch not in epochs
            self.rows[run.key] = replace(row, state="running", attempts=run.attempts, holder=holder.id, epoch=run.epoch)

    def record_wakeups(self, keys: Iterable[JobKey]) -> None:
        for key in keys:
            self.rows[key] = replace(self.rows[key], earliest_wake=self.now, latest_wake=self.now + WAKEUP_DELAY)

    def requeue(self, holders: Iterable[int], *, crashed: bool) -> int:
        lost = {k: r for k, r in self.rows.items() if r.state == "running" and r.holder in set(holders)}
        for key, row in lost.items():
            crashes, attempts = row.crashes + crashed, row.attempts - 1
            self.rows[key] = Row(
                state="ready",
                due=self.now,
                earliest_wake=self.now,
                latest_wake=self.now,
                attempts=attempts,
                crashes=crashes,
            )
        return len(lost)

    def check(self, store: Store, after: int) -> None:
        """Assert that the store's runs, and its events after the given position, match the model."""
        actual = {r.key: (r.state, r.attempts, r.holder, r.epoch, r.crashes) for r in store.runs()}
        assert actual == {k: (r.state, r.attempts, r.holder, r.epoch, r.crashes) for k, r in self.rows.items()}
        assert texts(store.read_all(after=after)) == self.log
        for stream, expected in self.streams.items():
            events = store.read({stream: 0})
            assert texts(events) == expected
            assert [event.version for event in events] == list(range(1, len(expected) + 1))


def _depends_on_rejected(requests: Sequence[AppendRequest], results: Sequence[AppendResult], index: int) -> bool:
    """Return whether another rejected request shares a stream or a command ID with this one."""
    request = requests[index]
    return any(
        result.outcome != "appended"
        and other is not request
        and (set(other.expected) & set(request.expected) or other.meta.command_id == request.meta.command_id)
        for other, result in zip(requests, results, strict=True)
    )
