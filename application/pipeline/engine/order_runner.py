"""Execute the jobs of one order in memory, and return the events and job queue changes to store.

This module performs no I/O. It runs steps until each needs an external service, must wait or has finished. A *claimed*
job has a row in the job queue that this worker owns. A *follow-up* job is one that the new events require. It has no row
yet, so the worker can start it at once and save a commit.

Each job gets one `JobOutcome`. `_disposition` turns the outcome of a claimed job into the next state of its row. A
follow-up job that is still required gets a new row, which is already claimed (*carried*) if this worker continues it.
Otherwise, the order's events alone determine when that row is due.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum, auto

from msgspec import Struct

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.engine.order_changes import OrderChanges
from orderwright.application.pipeline.engine.retry import GiveUp, Retry, RetryDecider
from orderwright.application.pipeline.ports.shipping_labels import LabelWithFiles
from orderwright.application.pipeline.ports.store import AppendRequest, JobDisposition, LeaseOwner, Meta
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain.errors import Poison, StepMissing
from orderwright.domain.outside import Answer, CallCustomStep, Request
from orderwright.domain.process import ServiceMessageReceived, steps
from orderwright.domain.process.core.job_meanings import CheckLabelAfterHold, RecheckLabel, decode
from orderwright.domain.process.core.jobs import DesiredJob, Job, JobKey, Step
from orderwright.domain.process.orders.notifications import needs_promise_date
from orderwright.domain.process.shipping.pick_refusals import repeats_message
from orderwright.domain.process.steps import Context, StepResult
from orderwright.domain.process.steps.provider_guard import explain_rejected_token


class Call(Struct, frozen=True):
    """An external request to send after the append commits.

    - `inquire`: an earlier attempt may have reached the service, so look up its result by idempotency key first.
    - `is_inquiry_optional`: the lookup is only a precaution, so send the request if the service has no lookups.
    - `may_send`: if false, only look it up. The service may have forgotten the key, and would execute it again.
    - `send_within`: the time after which the same is true.
    - `customer`: the pseudonym whose key encrypts free text in the response.
    """

    job: Job
    request: Request
    inquire: bool
    is_inquiry_optional: bool = False
    may_send: bool = True
    send_within: timedelta | None = None
    traceparent: str = ""
    customer: str = ""


@dataclass(frozen=True, slots=True)
class Wait:
    """The attempt succeeded, but the job must run again later, for example because its parcel is still in transit."""

    due_in: timedelta
    reason: str = ""


class Status(Enum):
    """The outcomes of a job that carry no data."""

    COMPLETED = auto()
    """The step has recorded its result."""
    OBSOLETE = auto()
    """The order did not require the job when its turn came."""
    DEFERRED = auto()
    """The follow-up job needs data that this batch has not loaded. This worker starts it in its next batch."""
    ENQUEUED = auto()
    """The follow-up job goes to the job queue, because this worker is full or lacks its code, or its step failed.

    Only a claimed job can use up attempts or become a dead letter, so that failure is not recorded.
    """


JobOutcome = Call | Wait | Retry | GiveUp | Status


@dataclass(slots=True)
class Inputs:
    """The jobs to start and the service responses to record for one order."""

    to_start: list[Job] = field(default_factory=list)
    responses: list[tuple[Job, Answer | Exception]] = field(default_factory=list)

    def jobs(self) -> list[Job]:
        """Return the jobs of all inputs."""
        return [*self.to_start, *(job for job, _ in self.responses)]

    def is_checkout(self) -> bool:
        """Return whether the jobs that follow these inputs are checkout jobs."""
        return any(job.is_checkout for job in self.jobs())


class AdvanceResult(Struct, frozen=True, kw_only=True):
    """An append request and the work that follows its commit: external calls, deferred jobs and wake-ups."""

    append_request: AppendRequest
    order: LoadedOrder
    calls: tuple[Call, ...]
    deferred: tuple[Job, ...]
    finished: tuple[JobKey, ...]
    """The claimed jobs whose attempts have ended, successfully or not."""
    wake_ups: tuple[tuple[Step, str], ...]
    follow_ups: Collection[JobKey]
    """The jobs that this worker started without claiming them from the job queue."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunnerOptions:
    """Worker options for advancing orders.

    The worker claims follow-up jobs of `steps` while it has capacity and queues the rest for other workers.
    If `carry` is false, it queues all of them. `can_call_step` says whether the worker has a custom step's code.
    """

    steps: frozenset[Step]
    owner: LeaseOwner
    actor: str
    retry_decider: RetryDecider
    carry: bool = True
    has_capacity: Callable[[DesiredJob], bool] = lambda _job: True
    can_call_step: Callable[[CallCustomStep], bool] = lambda _request: True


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


def advance_order(order: LoadedOrder, inputs: Inputs, context: Context, options: RunnerOptions) -> AdvanceResult:
    """Record the responses, start the claimed jobs, and then start every follow-up job that can run now."""
    reach("before_turn", order.view.order_id)
    return _OrderRunner(order, inputs, context, options).advance()


class _OrderRunner:
    def __init__(self, order: LoadedOrder, inputs: Inputs, context: Context, options: RunnerOptions) -> None:
        self._initial = order
        self._inputs = inputs
        self._context = context
        self._options = options
        self._claimed = {job.key: job for job in inputs.jobs()}
        self._outcomes: dict[JobKey, JobOutcome] = {}
        self._changes = OrderChanges(order, context)

    def advance(self) -> AdvanceResult:
        for job, response in self._inputs.responses:
            self._outcomes[job.key] = self._record_response(job, response)
        for job in self._inputs.to_start:
            if job is self._claimed[job.key]:  # after a lost database response, the inputs can have two claims of it
                self._outcomes[job.key] = self._start(job)
        unchanged = self._initial.desired_jobs.keys() & self._changes.order().desired_jobs.keys()
        while self._options.carry and (follow_ups := self._take_follow_ups()):
            for job in follow_ups:
                self._outcomes[job.key] = self._start(job) if self._has_data_for(job) else Status.DEFERRED
        required = self._changes.order().desired_jobs
        for key, job in self._claimed.items():
            if key in required:
                self._outcomes[key] = self._still_required(job, required[key], was_always_required=key in unchanged)
        return self._result(required)

    # --- the outcome of one job ---

    def _start(self, job: Job) -> JobOutcome:
        order = self._changes.order()
        if order.view.order.placed is None:
            return GiveUp(reason="there is no such order")  # no stream to record StepFailed in
        if job.key not in order.desired_jobs:
            return Status.OBSOLETE
        if decision := self._options.retry_decider.crashed(job):
            return self._give_up(job, decision)
        return self._run_step(job, lambda: steps.begin(order.view, job, self._context))

    def _record_response(self, job: Job, response: Answer | Exception) -> JobOutcome:
        if self._context.providers:
            response = explain_rejected_token(self._changes.view, job.key, response, self._context)
        if not isinstance(response, Exception):
            if job.message and not repeats_message(self._changes.view, job.key.part, response):
                self._record_message(job)
            return self._run_step(job, lambda: steps.conclude(self._changes.view, job, response, self._context))
        order = self._changes.order()
        if order.is_skipped_undo(job.key):
            return self._start(job)
        if job.key not in order.desired_jobs:
            return Status.OBSOLETE  # the order requires a job for as long as its call may have taken effect
        return self._fail(job, response)

    def _run_step(self, job: Job, step: Callable[[], StepResult]) -> JobOutcome:
        is_follow_up = job.key not in self._claimed
        savepoint = self._context.stock.savepoint()
        try:
            reach("in_turn", job.key.order_id)
            result = step()
        except Exception as error:  # noqa: BLE001 - every step failure becomes a retry or a dead letter here
            self._context.stock.roll_back(savepoint)
            return Status.ENQUEUED if is_follow_up else self._fail(job, error)
        if result.failed and is_follow_up:
            self._context.stock.roll_back(savepoint)
            return Status.ENQUEUED
        if isinstance(result.request, CallCustomStep) and not self._options.can_call_step(result.request):
            return self._leave_for_another_worker(job, result, result.request)
        self._changes.apply(result)
        if result.failed:
            return self._give_up(job, GiveUp(reason=result.failed, is_permanent=True))
        if result.request is None:
            return Status.COMPLETED if result.again_after is None else Wait(result.again_after, result.wait_reason)
        may_repeat = result.inquire or job.attempts > 1 or job.crashes > 0  # the step inquires if it finds an intent
        is_precaution = not may_repeat and self._may_come_from_snapshot()
        return Call(
            job=job,
            request=result.request,
            inquire=may_repeat or is_precaution,
            is_inquiry_optional=is_precaution,
            may_send=result.may_resend,
            send_within=result.resend_within,
            traceparent=self._initial.traceparent,
            customer=self._changes.view.placed.person.owner,
        )

    def _may_come_from_snapshot(self) -> bool:
        """Return whether a disk snapshot, which looks like a restart, can hide a call whose key has expired."""
        placed_at = self._changes.view.placed.placed_at
        started_at = self._options.owner.server_started_at
        is_older_than_server = started_at is not None and placed_at < started_at
        return is_older_than_server and self._context.policy.may_act_for(placed_at, self._context.now) <= timedelta(0)

    def _leave_for_another_worker(self, job: Job, result: StepResult, request: CallCustomStep) -> JobOutcome:
        """Return a job to the queue because this worker lacks its custom step.

        The worker decides this after claiming the job, because any worker must be able to end a skipped or cancelled
        step. It does not record the start of a run, which would begin the timeout and make a cancellation need the
        `undo`. It does record a withdrawal, so that an operator can skip the undo.
        """
        if job.key not in self._claimed:
            return Status.ENQUEUED
        if request.undo:
            self._changes.apply(result)
        return self._fail(job, StepMissing(request.name, request.function))

    def _still_required(self, job: Job, desired: DesiredJob, *, was_always_required: bool) -> JobOutcome:
        """Return the final outcome of a claimed job that the order requires after all steps have run."""
        outcome = self._outcomes[job.key]
        if not isinstance(outcome, Status):
            return outcome
        if outcome is Status.COMPLETED and was_always_required:
            return self._fail(job, Poison(f"{job.key} made no progress"))  # it would repeat forever
        now = self._context.now  # a later step has made the job required again
        return Wait(max(desired.due or now, now) - now)

    def _fail(self, job: Job, error: Exception) -> Retry | GiveUp:
        decision = self._options.retry_decider.decide(error, job, self._context.now)
        if isinstance(decision, GiveUp):
            self._record_message(job)
            return self._give_up(job, decision)
        # Attempts that do not count are unlimited, so only the first of them adds an event.
        if decision.keep_attempt or job.key.local not in self._changes.view.process.messages:
            self._record_message(job)
        if decision.unknown:
            self._record_unknown_outcome(job, decision.reason)
        return decision

    def _give_up(self, job: Job, decision: GiveUp) -> GiveUp:
        if decision.unknown:
            self._record_unknown_outcome(job, decision.reason)
        is_unknown = decision.unknown or steps.may_have_taken_effect(self._changes.view, job)
        failure = GiveUp(reason=decision.reason, unknown=is_unknown, is_permanent=decision.is_permanent)
        self._changes.add_process_event(failure.to_event(job, self._context.now))
        return decision

    def _record_unknown_outcome(self, job: Job, reason: str) -> None:
        self._changes.apply(steps.record_unknown_outcome(self._changes.view, job, reason, self._context.now))

    def _record_message(self, job: Job) -> None:
        """Store the encrypted free text of the service's response, if it had any."""
        if job.message:
            _, step, part, ordinal = job.key
            self._changes.add_process_event(
                ServiceMessageReceived(step=step, part=part, ordinal=ordinal, note=job.message, at=self._context.now)
            )

    # --- follow-up jobs ---

    def _take_follow_ups(self) -> list[Job]:
        """Return the newly required jobs that are due, have not run yet, and fit into this worker's capacity."""
        required = self._changes.order().desired_jobs
        jobs = []
        for key in sorted(required.keys() - self._initial.desired_jobs):
            if required[key].due is not None or key.step not in self._options.steps:
                continue
            match self._outcomes.get(key):
                case None if self._options.has_capacity(required[key]):
                    jobs.append(self._first_attempt(required[key]))
                case None:
                    self._outcomes[key] = Status.ENQUEUED
                case Status.OBSOLETE if key in self._claimed:
                    jobs.append(self._claimed[key])  # it is required again, and keeps its row
        return jobs

    def _first_attempt(self, desired: DesiredJob) -> Job:
        epoch = self._options.owner.epoch
        is_checkout = self._inputs.is_checkout()
        return Job(desired.key, attempts=1, epoch=epoch, dependency=desired.dependency, is_checkout=is_checkout)

    def _has_data_for(self, job: Job) -> bool:
        view = self._changes.view
        if needs_promise_date(view, job.key) and view.order_id not in self._context.expected_on:
            return False
        streams = steps.stock_to_begin(view, job.key, self._context.warehouses)
        return all(stream in self._context.stock for stream in streams)

    # --- from outcomes to job queue changes ---

    def _result(self, required: Mapping[JobKey, DesiredJob]) -> AdvanceResult:
        unfinished = {key: outcome for key, outcome in self._outcomes.items() if key in required}
        calls = [outcome for outcome in unfinished.values() if isinstance(outcome, Call)]
        deferred = [key for key, outcome in unfinished.items() if outcome is Status.DEFERRED]
        continued = frozenset([*deferred, *(call.job.key for call in calls)])
        request = self._append_request(required, carried=continued.difference(self._claimed))
        due = [job.key for job in request.new_jobs if job.due is None and job.key not in continued]
        wake_ups = [(key.step, key.order_id) for key in due]
        wake_ups += [(Step.ALLOCATE, order_id) for order_id in request.due_now]
        started = [key for key, outcome in self._outcomes.items() if outcome is not Status.ENQUEUED]
        return AdvanceResult(
            append_request=request,
            order=self._changes.order(),
            calls=tuple(calls),
            deferred=tuple(self._first_attempt(required[key]) for key in deferred),
            finished=tuple(key for key in self._claimed if key not in continued),
            wake_ups=tuple(wake_ups),
            follow_ups=[key for key in started if key not in self._claimed],
        )

    def _append_request(self, required: Mapping[JobKey, DesiredJob], *, carried: frozenset[JobKey]) -> AppendRequest:
        inputs = self._inputs
        claimed = self._claimed
        before = self._initial.desired_jobs
        queued: Collection[JobKey] = before
        if any(job.key not in before for job in inputs.to_start):
            # Release 0.5.0 queued a cancellation, a label refund or a pick without the recheck that now precedes it.
            queued = [key for key in before if not isinstance(decode(key), RecheckLabel | CheckLabelAfterHold)]
        labels = [response for _, response in inputs.responses if isinstance(response, LabelWithFiles)]
        return AppendRequest(
            lock=self._initial.view.order_id,
            expected=self._changes.expected_versions,
            events=self._changes.events,
            meta=_meta(inputs.jobs()[0], self._options.actor),
            settled=[_disposition(job, self._outcomes[key], required) for key, job in claimed.items()],
            new_jobs=sorted(job for key, job in required.items() if key not in queued and key not in claimed),
            carried=carried,
            dropped=sorted(key for key in before if key not in required and key not in claimed),
            due_now=self._changes.orders_to_allocate(),
            label_files={key: file for label in labels for key, file in label.files.items()},
        )


def _disposition(job: Job, outcome: JobOutcome, required: Collection[JobKey]) -> JobDisposition:
    """Return the next state of a claimed job's row."""
    match outcome:
        case Retry() | GiveUp():
            return failure_disposition(outcome, job)
        case Call() if job.key in required:
            return JobDisposition(key=job.key, epoch=job.epoch, state="running")
        case Wait(due_in=due_in, reason=reason) if job.key in required:
            # "answered" is the SQL functions' word for a job that waits with its attempt count reset.
            return JobDisposition(key=job.key, epoch=job.epoch, state="answered", due_in=due_in, error=reason)
        case _:
            return JobDisposition(key=job.key, epoch=job.epoch, state="done")


def _meta(cause: Job, actor: str) -> Meta:
    key = str(cause.key)
    return Meta(command_id=f"{key}@{cause.epoch}", causation_id=key, correlation_id=cause.key.order_id, actor=actor)
