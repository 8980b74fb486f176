"""Execute the jobs of one order in memory, and return the events and job queue changes to store.

This module performs no I/O. It executes pipeline steps until a step needs to call an external service. The result then
includes an event that marks the start of the call, and the request for the service. The worker stores the events and
sends the request.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import groupby
from typing import Any, Self

from msgspec import Struct

from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.retry import GiveUp, Retry, RetryDecider
from orderwright.application.ports.shipping_labels import LabelWithFiles
from orderwright.application.ports.store import AppendRequest, JobDisposition, LeaseOwner, Meta, RecordedEvent
from orderwright.domain import process as processes
from orderwright.domain.errors import Poison
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process import OrderView, Policy, ServiceMessageReceived, steps
from orderwright.domain.process.core.jobs import DesiredJob, Job, JobKey, Step
from orderwright.domain.process.custom_steps.progress import task_of
from orderwright.domain.process.orders.notifications import needs_promise_date
from orderwright.domain.process.steps import Context, StepResult
from orderwright.domain.process.stock.allocation import update_reservations
from orderwright.domain.streams import is_stock_stream


@dataclass(frozen=True, slots=True)
class Call:
    """An external request to send after the append commits.

    If `may_send` is false, only look up the status of an earlier attempt. `send_within` limits how late it may be sent.
    `customer` is the pseudonym whose key encrypts free text in the response.
    """

    job: Job
    request: Request
    inquire: bool
    may_send: bool = True
    send_within: timedelta | None = None
    traceparent: str = ""
    customer: str = ""


@dataclass(slots=True)
class Inputs:
    """The jobs to start and the service responses to record for one order."""

    to_start: list[Job] = field(default_factory=list)
    responses: list[tuple[Job, Answer | Exception]] = field(default_factory=list)

    def jobs(self) -> list[Job]:
        """Return the jobs of all inputs."""
        return [*self.to_start, *(job for job, _ in self.responses)]


class LoadedOrder(Struct, frozen=True, kw_only=True):
    """An order's state and the jobs that the process manager requires for it."""

    view: OrderView
    desired_jobs: Mapping[JobKey, DesiredJob]
    traceparent: str = ""

    @classmethod
    def of(cls, view: OrderView, policy: Policy, traceparent: str = "") -> Self:
        """Derive the required jobs from the view."""
        desired_jobs = {desired.key: desired for desired in processes.react(view, policy)}
        return cls(view=view, desired_jobs=desired_jobs, traceparent=traceparent)

    def is_skipped_undo(self, key: JobKey) -> bool:
        """Return whether the job only remains to wait for the end of an undo that an operator has skipped."""
        task = task_of(self.view, key.part, key.ordinal) if key.step is Step.UNDO else None
        return task is not None and task.run.undo_skipped

    def expedited(self, before: Self) -> list[str]:
        """Return this order's ID in a list if its `allocate` job must run now, whenever its row says it is due.

        A waiting order looks at the stock again after it has changed, and after any time in which it had no such job,
        because it then missed the stock that arrived.
        """
        order = self.view.order
        key = JobKey(self.view.order_id, Step.ALLOCATE, 0, before.view.order.plans + 1)
        job, earlier = self.desired_jobs.get(key), before.desired_jobs.get(key)
        if job is None or self.view is before.view:
            return []
        if earlier is None:
            is_due = bool(order.backorders and job.due)
        elif order.backorders:
            is_due = job.due is None or order != before.view.order
        else:
            is_due = job.due is None and earlier.due is not None
        return [self.view.order_id] if is_due else []


class AdvanceResult(Struct, frozen=True, kw_only=True):
    """An append request and the work that follows its commit: external calls, deferred jobs and wake-ups."""

    append_request: AppendRequest
    order: LoadedOrder
    calls: tuple[Call, ...]
    deferred: tuple[Job, ...]
    finished: tuple[JobKey, ...]
    wake_ups: tuple[tuple[Step, str], ...]
    follow_ups: Collection[JobKey]
    """The jobs that this worker started without claiming them from the job queue."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunnerOptions:
    """Worker options for advancing orders.

    The worker claims follow-up jobs of `steps` while it has capacity and queues the rest for other workers.
    If `carry` is false, it queues all of them.
    """

    steps: frozenset[Step]
    owner: LeaseOwner
    actor: str
    retry_decider: RetryDecider
    carry: bool = True
    has_capacity: Callable[[DesiredJob], bool] = lambda _job: True


def failure_disposition(decision: Retry | GiveUp, job: Job) -> JobDisposition:
    """Convert a retry decision to the job queue update for the failed job."""
    if isinstance(decision, GiveUp):
        return JobDisposition(key=job.key, epoch=job.epoch, state="dead", error=decision.reason)
    return JobDisposition(
        key=job.key,
        epoch=job.epoch,
        state="ready",
        due_in=decision.due_in,
        keep_attempt=decision.keep_attempt,
        error=decision.reason,
        parked_on=decision.parked_on,
    )


def empty_view(order_id: str) -> OrderView:
    """Return a view without events, which expects the order's streams not to exist."""
    streams = (processes.order_stream, processes.payment_stream, processes.process_stream)
    return OrderView(order_id=order_id, versions={stream(order_id): 0 for stream in streams})


def view_of(order_id: str, events: Iterable[RecordedEvent]) -> OrderView:
    """Fold an order's events into its view."""
    view = empty_view(order_id)
    for stream, stream_events in groupby(events, key=lambda recorded: recorded.stream):
        view = processes.extend(view, stream, [recorded.event for recorded in stream_events])
    return view


def advance_order(order: LoadedOrder, inputs: Inputs, context: Context, options: RunnerOptions) -> AdvanceResult:
    """Apply the inputs to the order and run every follow-up step that can run now.

    A follow-up job that this worker will execute itself is stored as already claimed; the code calls it "carried". A
    job whose stock or promise date is not loaded yet is also stored this way, and starts in the next batch.
    """
    reach("before_turn", order.view.order_id)
    runner = _OrderRunner(order, context, options)
    for job, response in inputs.responses:
        runner.conclude(job, response)
    for job in inputs.to_start:
        runner.begin(job)
    if options.carry:
        runner.start_next_jobs()
    return runner.result(inputs)


class _OrderRunner:
    def __init__(self, order: LoadedOrder, context: Context, options: RunnerOptions) -> None:
        self._initial = order
        self._view = order.view
        self._traceparent = order.traceparent
        self._loaded: LoadedOrder | None = order
        self._context = context
        self._options = options
        self._events: list[tuple[str, Any]] = []
        self._expected = dict(order.view.versions)
        self._calls: dict[JobKey, Call] = {}
        self._rescheduled: dict[JobKey, timedelta] = {}
        self._failures: dict[JobKey, Retry | GiveUp] = {}
        self._carried: dict[JobKey, Job] = {}
        self._deferred: list[Job] = []
        self._left_for_others: set[JobKey] = set()
        self._skipped: set[JobKey] = set()
        self._woken: list[str] = []
        self._stock_before = context.stock.savepoint()

    def conclude(self, job: Job, response: Answer | Exception) -> None:
        if isinstance(response, Exception):
            # Ignore errors of obsolete jobs. A job whose call may have taken effect never becomes obsolete.
            if self._current().is_skipped_undo(job.key):
                self.begin(job)
            elif job.key in self._current().desired_jobs:
                self._handle_error(job, response)
            else:
                self._skipped.add(job.key)
            return
        self._record_message(job)
        self._attempt(job, lambda: steps.conclude(self._view, job, response, self._context))

    def begin(self, job: Job) -> None:
        if self._view.order.placed is None:
            self._failures[job.key] = GiveUp(reason="there is no such order")  # no stream to record StepFailed in
        elif job.key not in (required := self._current().desired_jobs):
            self._skipped.add(job.key)
        elif (decision := self._options.retry_decider.crashed(job)) is not None:
            self._give_up(job, decision)
        else:
            self._attempt(job, lambda: steps.begin(self._view, job, self._context))
            is_only_job = required == {job.key: DesiredJob(job.key, None, job.dependency)}
            if job.key in self._calls and is_only_job and job.key.step is not Step.CUSTOM:
                # Starting a call changes no required job, except for the timer of a custom step.
                self._loaded = LoadedOrder(view=self._view, desired_jobs=required, traceparent=self._traceparent)

    def start_next_jobs(self) -> None:
        """Start newly required jobs until no more appear."""
        while True:
            required = self._current().desired_jobs
            claimable = [
                key
                for key in sorted(required.keys() - self._initial.desired_jobs)
                if required[key].due is None and self._can_claim(required[key])
            ]
            if not claimable:
                return
            for key in claimable:
                job = Job(key, 1, self._options.owner.epoch, dependency=required[key].dependency)
                self._carried[key] = job
                stock = steps.stock_to_begin(self._view, key, self._context.warehouses)
                lacks_date = needs_promise_date(self._view, key) and key.order_id not in self._context.expected_on
                if lacks_date or any(stream not in self._context.stock for stream in stock):
                    self._deferred.append(job)
                else:
                    self.begin(job)

    def _can_claim(self, job: DesiredJob) -> bool:
        key = job.key
        claimable = key.step in self._options.steps and key not in self._carried and key not in self._left_for_others
        if claimable and not self._options.has_capacity(job):
            self._left_for_others.add(key)
            return False
        return claimable

    def result(self, inputs: Inputs) -> AdvanceResult:
        required, jobs = self._current().desired_jobs, inputs.jobs()
        touched = {job.key: job for job in jobs}
        self._requeue_skipped_jobs(required)
        self._fail_jobs_without_progress(touched, required)
        settled = [self._disposition(job, required) for job in touched.values()]
        waiting = [*self._current().expedited(self._initial), *self._waiting_for_freed_stock()]
        before = self._initial.desired_jobs
        deferred = {job.key for job in self._deferred}
        carried = {key for key in self._carried if key in required and (key in self._calls or key in deferred)}
        new_jobs = sorted(desired for key, desired in required.items() if key not in before and key not in touched)
        owned = {*touched, *carried}
        labels = [response for _, response in inputs.responses if isinstance(response, LabelWithFiles)]
        unit = AppendRequest(
            lock=self._view.order_id,
            expected=self._expected,
            events=self._events,
            meta=self._meta(jobs[0]),
            settled=settled,
            new_jobs=new_jobs,
            carried=frozenset(carried),
            dropped=sorted(key for key in before if key not in required and key not in touched),
            due_now=waiting,
            label_files={key: file for label in labels for key, file in label.files.items()},
        )
        wake_ups = [(job.key.step, job.key.order_id) for job in new_jobs if job.key not in carried and job.due is None]
        wake_ups += [(Step.ALLOCATE, order_id) for order_id in waiting]
        return AdvanceResult(
            append_request=unit,
            order=self._current(),
            follow_ups=self._carried,
            calls=tuple(call for key, call in self._calls.items() if key in required and key in owned),
            deferred=tuple(job for job in self._deferred if job.key in carried),
            finished=tuple(job.key for job in settled if job.state != "running"),
            wake_ups=tuple(wake_ups),
        )

    def _requeue_skipped_jobs(self, required: Mapping[JobKey, DesiredJob]) -> None:
        """Requeue jobs that were obsolete when their turn came, but that a later step made required again."""
        now = self._context.now
        for key in self._skipped & required.keys():
            self._rescheduled[key] = max(required[key].due or now, now) - now

    def _fail_jobs_without_progress(self, touched: Mapping[JobKey, Job], required: Collection[JobKey]) -> None:
        """Fail jobs that did nothing but are still required, because they would repeat forever."""
        for key, job in touched.items():
            if key in required and not (key in self._calls or key in self._rescheduled or key in self._failures):
                self._handle_error(job, Poison(f"{key} made no progress"))

    def _waiting_for_freed_stock(self) -> list[str]:
        """Return other orders that can use the stock just released, longest waiting first."""
        waiting = self._context.stock.newly_fillable_orders(self._stock_before)
        return [order_id for order_id in dict.fromkeys(waiting + self._woken) if order_id != self._view.order_id]

    def _current(self) -> LoadedOrder:
        """Return the order with all events decided so far applied."""
        if self._loaded is None:
            self._loaded = LoadedOrder.of(self._view, self._context.policy, self._traceparent)
        return self._loaded

    def _attempt(self, job: Job, step: Callable[[], StepResult]) -> None:
        stock = self._context.stock.savepoint()
        try:
            reach("in_turn", job.key.order_id)
            step_result = step()
        except Exception as error:  # noqa: BLE001 - every step failure becomes a retry or a dead letter here
            self._context.stock.roll_back(stock)
            self._handle_error(job, error)
            return
        if step_result.failed and job.key in self._carried:
            return  # it runs again from its queue row, which can become a dead letter
        self._apply(step_result)
        self._woken += step_result.wakes
        if step_result.failed:
            self._give_up(job, GiveUp(reason=step_result.failed))
            return
        if step_result.request is not None:
            inquire = step_result.inquire or job.attempts > 1 or job.crashes > 0
            self._calls[job.key] = Call(
                job,
                step_result.request,
                inquire,
                step_result.may_resend,
                step_result.resend_within,
                self._traceparent,
                self._view.placed.person.owner,
            )
        elif step_result.again_after is not None:
            self._rescheduled[job.key] = step_result.again_after

    def _apply(self, step_result: StepResult) -> None:
        before = self._view
        written: dict[str, int] = {}
        for stream, events in step_result.changes:
            written[stream] = written.get(stream, 0) + len(events)
        for stream, events in step_result.changes:
            self._events += [(stream, event) for event in events]
            if is_stock_stream(stream):
                if stream not in self._expected:
                    self._expected[stream] = self._context.stock.version(stream) - written[stream]
            else:
                self._expected.setdefault(stream, 0)
                self._view = processes.extend(self._view, stream, events)  # type: ignore[arg-type]
        if step_result.changes:
            self._loaded = None
        if self._view is not before and (reservations := update_reservations(before, self._view, self._context)):
            self._apply(StepResult(changes=reservations))

    def _handle_error(self, job: Job, error: Exception) -> None:
        if job.key in self._carried:
            return  # its row is inserted as ready; the failure counts once a worker claims it
        decision = self._options.retry_decider.decide(error, job, self._context.now)
        # Attempts that do not count are unlimited, so only the first of them adds an event.
        if isinstance(decision, GiveUp) or decision.keep_attempt or job.key[1:] not in self._view.process.messages:
            self._record_message(job)
        if isinstance(decision, GiveUp):
            self._give_up(job, decision)
            return
        if decision.unknown:
            self._apply(steps.record_unknown_outcome(self._view, job, decision.reason, self._context.now))
        self._failures[job.key] = decision

    def _record_message(self, job: Job) -> None:
        if not job.message:
            return
        order_id, step, part, ordinal = job.key
        received = ServiceMessageReceived(step=step, part=part, ordinal=ordinal, note=job.message, at=self._context.now)
        self._apply(StepResult(changes=((processes.process_stream(order_id), (received,)),)))

    def _give_up(self, job: Job, decision: GiveUp) -> None:
        if decision.unknown:
            self._apply(steps.record_unknown_outcome(self._view, job, decision.reason, self._context.now))
        is_unknown = decision.unknown or steps.may_have_taken_effect(self._view, job)
        failed = GiveUp(reason=decision.reason, unknown=is_unknown).to_event(job, self._context.now)
        self._apply(StepResult(changes=((processes.process_stream(job.key.order_id), (failed,)),)))
        self._failures[job.key] = decision

    def _disposition(self, job: Job, required: Collection[JobKey]) -> JobDisposition:
        key, epoch = job.key, job.epoch
        decision = self._failures.get(key)
        if decision is not None:
            return failure_disposition(decision, job)
        if key not in required:
            return JobDisposition(key=key, epoch=epoch, state="done")
        if key in self._calls:
            return JobDisposition(key=key, epoch=epoch, state="running")
        if key in self._rescheduled:
            return JobDisposition(key=key, epoch=epoch, state="answered", due_in=self._rescheduled[key])
        raise AssertionError(f"{key} has no disposition")

    def _meta(self, cause: Job) -> Meta:
        key = str(cause.key)
        return Meta(
            command_id=f"{key}@{cause.epoch}",
            causation_id=key,
            correlation_id=self._view.order_id,
            actor=self._options.actor,
        )
