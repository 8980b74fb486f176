"""Let operators inspect, retry, edit, discard and resolve dead letters (failed jobs and rejected messages).

Each action is one transaction that updates the dead letter, records an event and reschedules the job if needed. The
manager locks the order and the dead letter before writing. If another operator has already changed the dead letter, the
manager reports the conflict.

To retry a message, the manager validates the message, republishes it and then commits the transaction. If the process
crashes after publishing but before committing, the dead letter stays open. A second retry then publishes a duplicate
message, which consumers handle safely.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import groupby

from orderwright.application.pipeline.commands.result import EffectChanged
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.dead_letters import decisions
from orderwright.application.pipeline.dead_letters.decisions import Change, DecisionContext, Operator, Outcome, Plan
from orderwright.application.pipeline.dead_letters.dry_run import DryRunResult, dry_run_message, dry_run_step
from orderwright.application.pipeline.dead_letters.resolution_instructions import advice
from orderwright.application.pipeline.engine.append_requests import with_claims
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.engine.wakeups import SendWakeUps
from orderwright.application.pipeline.order_views import read_each, read_originals, view_of
from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterGroup,
    DeadLetterRecord,
    DeadLetterState,
    DeadLetterStore,
    DeadLetterTransaction,
    Filter,
    Resolution,
)
from orderwright.application.pipeline.ports.messaging import Outbound, Publisher
from orderwright.application.pipeline.ports.outgoing_webhooks import WEBHOOK_QUEUE
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.submission import parse_note
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.event import TimelineEvent, summary_text
from orderwright.domain.payment import Authorized
from orderwright.domain.personal import NoteEncryptor, plaintext_note
from orderwright.domain.process import Policy, StepDiscarded, StepFailed, StepRestored, StepRetried, steps
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.pending_calls import is_open
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.process.steps import Context, StockBook
from orderwright.domain.process.stock.backorders import claimed_stock
from orderwright.domain.streams import dead_letter_stream
from orderwright.domain.text import Text

MAX_ATTEMPTS = 10
_SAME_KEY = ("the request may still arrive, so a worker repeats it with the same idempotency key",)

Planner = Callable[[DeadLetterRecord, DecisionContext, Operator], Plan]
"""Plans the decision on one dead letter. The operator's reason is already encrypted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterManager:
    """Queries and operator actions on dead letters. The operator's reason is stored encrypted.

    Methods may raise `CommandRefused`, `StoreUnavailable` or `BrokerUnavailable`.
    """

    store: TransactionalStore
    dead_letters: DeadLetterStore
    publisher: Publisher
    send_wakeups: SendWakeUps
    policy: Policy
    warehouses: tuple[Warehouse, ...]
    messages: decisions.MessageRetrier
    encrypt_note: NoteEncryptor = plaintext_note
    resend_webhooks: Callable[[Sequence[int]], None] | None = None

    # --- queries ---

    def page(
        self, criteria: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        """Return a page of matching dead letters, without message bodies."""
        return self.dead_letters.page(criteria, after=after, limit=limit, newest=newest)

    def now(self) -> datetime:
        """Return the database's time, which dead letters are stamped with."""
        return self.store.now()

    def count(self, criteria: Filter) -> int:
        """Count the matching dead letters."""
        return self.dead_letters.count(criteria)

    def groups(self, criteria: Filter, *, limit: int = 100) -> Sequence[DeadLetterGroup]:
        """Group the matching dead letters by cause, largest group first."""
        return self.dead_letters.groups(criteria, limit=limit)

    def get(self, dead_letter_id: int) -> DeadLetterRecord:
        """Return a dead letter with its body. Raises `CommandRefused` if it does not exist."""
        records = self.dead_letters.get([dead_letter_id])
        if not records:
            raise NotFound(f"there is no dead letter {dead_letter_id}")
        return records[0]

    def history(self, record: DeadLetterRecord) -> list[RecordedEvent]:
        """Return the operator decisions on a dead letter, oldest first. Those on a job are in its order's stream."""
        events = list(self.store.read({dead_letter_stream(record.id): 0}))
        job = record.run
        if job is not None:
            events += [
                recorded
                for recorded in self.store.read({processes.process_stream(job.order_id): 0})
                if isinstance(recorded.event, (StepRetried, StepDiscarded, StepRestored))
                and (recorded.event.step, recorded.event.part, recorded.event.ordinal) == job[1:]
            ]
        return events

    def advice(self, record: DeadLetterRecord) -> str:
        """Return instructions for resolving a dead letter."""
        context = self._load_context([record])
        return context.read_error(record) or advice(record, context.orders)

    def possibly_repeated_refunds(self, records: Sequence[DeadLetterRecord]) -> set[int]:
        """Return the IDs of the refunds that wait for an operator to compare them with an earlier refund."""
        jobs = {record.id: record.run for record in records if record.run and record.run.step is Step.REFUND}
        views, _ = self._load_orders({job.order_id for job in jobs.values()})
        return {
            key for key, job in jobs.items() if job.order_id in views and awaits_decision(views[job.order_id], job[1:])
        }

    def dry_run(self, ids: Sequence[int]) -> list[DryRunResult]:
        """Predict the effect of retrying these dead letters, without changing anything."""
        records = self.dead_letters.get(ids)
        context = self._load_context(records)
        return [self._dry_run(record, context) for record in records]

    def preview_resolution(
        self, dead_letter_id: int, *, happened: bool, reference: str, taken: bool
    ) -> tuple[str, ...]:
        """Describe the order events that `resolve` would record, without changing anything."""
        record = self.get(dead_letter_id)
        context = self._load_context([record])
        if error := context.read_error(record):
            raise CommandRefused(error)
        job, changes, _ = self._resolution(record, context, reference, happened=happened, taken=taken)
        return _SAME_KEY if not happened and self._may_still_arrive(record, job, context) else _summaries(changes)

    # --- actions ---

    def retry(self, ids: Sequence[int], operator: Operator) -> list[Outcome]:
        """Reschedule failed jobs and republish failed messages to their original queues."""

        def plan(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
            if record.state is not DeadLetterState.OPEN:
                return Plan(rejection=_not_open_message(record))
            if record.run is None:
                return decisions.MessagePlanner(record, context, operator).retry(self.messages)
            return decisions.JobPlanner(record, record.run, context, self.policy, operator).retry()

        return self._decide(ids, plan, operator)

    def discard(self, ids: Sequence[int], operator: Operator) -> list[Outcome]:
        """Mark open dead letters as discarded."""

        def plan(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
            if record.state is not DeadLetterState.OPEN:
                return Plan(rejection=_not_open_message(record))
            if record.run is None or not context.has_order(record):
                return decisions.MessagePlanner(record, context, operator).discard()
            return decisions.JobPlanner(record, record.run, context, self.policy, operator).discard()

        return self._decide(ids, plan, operator)

    def restore(self, ids: Sequence[int], operator: Operator) -> list[Outcome]:
        """Reopen discarded dead letters."""

        def plan(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
            if record.state is not DeadLetterState.DISCARDED:
                return Plan(rejection=f"cannot restore the dead letter: it is {record.state.value}, not discarded")
            if record.run is None or not context.has_order(record):
                return decisions.MessagePlanner(record, context, operator).restore()
            return decisions.JobPlanner(record, record.run, context, self.policy, operator).restore()

        return self._decide(ids, plan, operator)

    def resolve(
        self,
        dead_letter_id: int,
        happened: bool,  # noqa: FBT001 - the outcome being recorded
        reference: str,
        operator: Operator,
        *,
        taken: bool = False,
        expect: tuple[str, ...] | None = None,
    ) -> Outcome:
        """Record the result of an operation whose outcome was unknown.

        `taken` means that the checkout captured the payment immediately. Raises `EffectChanged` if `expect`, a result
        of `preview_resolution`, is out of date. If the request may still arrive, `happened=False` retries the job.
        """

        def plan(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
            try:
                job, changes, versions = self._resolution(record, context, reference, happened=happened, taken=taken)
            except CommandRefused as error:
                return Plan(rejection=str(error))
            keeps_key = not happened and self._may_still_arrive(record, job, context)
            if expect is not None and expect != (_SAME_KEY if keeps_key else _summaries(changes)):
                raise EffectChanged
            planner = decisions.JobPlanner(record, job, context, self.policy, operator)
            return planner.retry() if keeps_key else planner.resolve(changes, versions)

        return self._decide([dead_letter_id], plan, operator)[0]

    def edit(self, dead_letter_id: int, body: bytes, operator: Operator) -> int:
        """Copy a message with a new body and return the copy's ID. The consumer's validation must accept the body."""
        _validate_reason(operator)
        record = self.get(dead_letter_id)
        if record.run is not None:
            raise CommandRefused(
                "this dead letter cannot be edited, because it is a failed job and not a queue message; fix the "
                "cause of the failure, then retry the dead letter"
            )
        if record.state is not DeadLetterState.OPEN:
            raise CommandRefused(_not_open_message(record))
        self.messages.validate(replace(record, body=body, size=len(body), original_of=record.id))
        context = self._load_context([record])
        operator = self._encrypt_reason(operator, record, context)
        note = _note(record.id, DeadLetterState.EDITED, operator)
        with self.dead_letters.transaction() as decision:
            current = decision.get_for_update([record.id])[record.id]
            if current.state is not DeadLetterState.OPEN:
                raise CommandRefused(_not_open_message(current))
            copy = decision.copy(record, body, hashlib.sha256(body).hexdigest(), note)
            request = decisions.MessagePlanner(record, context, operator).edit_request(copy)
            result = decision.append([request])[0]
            if result.outcome != "appended":
                raise CommandRefused(
                    "another operator has just changed this dead letter; check its state with `orderwright dlq show`"
                )
            decision.resolve([note])
        return copy

    # --- shared write path ---

    def _decide(self, ids: Sequence[int], plan: Planner, operator: Operator) -> list[Outcome]:
        _validate_reason(operator)
        unique_ids = list(dict.fromkeys(ids))
        outcomes: dict[int, Outcome] = {}
        pending = unique_ids
        for _ in range(MAX_ATTEMPTS + len(unique_ids)):
            if not pending:
                break
            records = self.dead_letters.get(pending)
            context = self._load_context(records)
            operators = {record.id: self._encrypt_reason(operator, record, context) for record in records}
            plans = {}
            for record in records:
                rejection = context.read_error(record)
                planned = Plan(rejection=rejection) if rejection else plan(record, context, operators[record.id])
                plans[record.id] = (record, planned)
            pending = self._write(plans, operators, outcomes, context)
        for dead_letter_id in unique_ids:
            busy = dead_letter_id in pending
            message = "the order was modified concurrently; try again" if busy else "there is no such dead letter"
            outcomes.setdefault(dead_letter_id, Outcome(letter=dead_letter_id, done=False, message=message))
        return [outcomes[dead_letter_id] for dead_letter_id in unique_ids]

    def _write(
        self,
        plans: Mapping[int, tuple[DeadLetterRecord, Plan]],
        operators: Mapping[int, Operator],
        outcomes: dict[int, Outcome],
        context: DecisionContext,
    ) -> list[int]:
        """Apply the plans. Return the IDs that had a version conflict and must be planned again."""
        wake_ups: list[tuple[str, str]] = []
        order_ids = sorted({record.run.order_id for record, _ in plans.values() if record.run})
        streams = set().union(*(claimed_stock(order.view) for order in context.orders.values()))
        cache = StockCache(self.store.stock, self.store.now)
        cache.read(streams)
        with self.dead_letters.transaction() as decision:
            book = cache.locked_book(decision, streams, order_ids)
            current = decision.get_for_update(list(plans))
            for dead_letter_id, (record, _) in plans.items():
                if (current[dead_letter_id].state, current[dead_letter_id].deaths) != (record.state, record.deaths):
                    outcomes[dead_letter_id] = Outcome(
                        letter=dead_letter_id, done=False, message=_conflict_message(current[dead_letter_id])
                    )
            applicable = {key: plan for key, (_, plan) in plans.items() if key not in outcomes}
            step_context = self._step_context(context, book)
            for key, plan in applicable.items():
                order = context.orders.get(plan.request.lock) if plan.request else None
                if plan.request and order:
                    applicable[key] = replace(plan, request=with_claims(plan.request, order.view, step_context))
            self._publish([plan.message for plan in applicable.values() if plan.message])
            conflicts = _append(decision, applicable)
            applied = {key: plan for key, plan in applicable.items() if key not in conflicts}
            decision.resolve([_note(key, plan.state, operators[key]) for key, plan in applied.items() if plan.state])
        for key, plan in applied.items():
            outcomes[key] = Outcome(letter=key, done=not plan.rejection, message=plan.rejection or plan.summary)
            wake_ups += plan.wakeups
        if wake_ups:
            self.send_wakeups(wake_ups)
        return conflicts

    def _resolution(
        self, record: DeadLetterRecord, context: DecisionContext, reference: str, *, happened: bool, taken: bool
    ) -> tuple[JobKey, list[Change], dict[str, int]]:
        """Return the job, the events that resolve it, and the versions of the stock that they depend on."""
        if record.run is None:
            raise CommandRefused(
                "this dead letter is a queue message, and `resolve` applies only to failed jobs; retry, edit or "
                "discard the dead letter instead"
            )
        if record.state not in (DeadLetterState.OPEN, DeadLetterState.DISCARDED):
            raise CommandRefused(_not_open_message(record))
        view = context.orders[record.run.order_id].view
        book = self._load_stock(steps.stock_to_conclude(view, record.run))
        step_context = self._step_context(context, book)
        versions = {stream: version for stream, (_, version) in book.entries().items()}
        result = steps.resolve_manually(
            view, record.run, happened, reference, step_context, taken=taken, encrypt_note=self.encrypt_note
        )
        return record.run, [(stream, event) for stream, events in result.changes for event in events], versions

    def _may_still_arrive(self, record: DeadLetterRecord, job: JobKey, context: DecisionContext) -> bool:
        """Return whether the job's request may only be delayed, so that a new idempotency key could repeat it.

        An operator cannot see such a request at the service. The worker therefore keeps its key until the key expires
        or, if it never does, until no request has been sent for as long as the key window.
        """
        is_recent = self.policy.may_act_for(record.died_at, context.now) > timedelta(0)
        if not (is_recent and is_open(context.orders[job.order_id].view, job)):
            return False
        events = [recorded.event for recorded in self.store.read({processes.process_stream(job.order_id): 0})]
        failures = [
            each for each in events if isinstance(each, StepFailed) and (each.step, each.part, each.ordinal) == job[1:]
        ]
        if failures and failures[-1].is_permanent:
            return False
        retry = self._dry_run(record, context)
        return retry.would_run and retry.acts

    def _encrypt_reason(self, operator: Operator, record: DeadLetterRecord, context: DecisionContext) -> Operator:
        return replace(operator, reason=self.encrypt_note(context.key_owner(record), _validate_reason(operator)))

    def _publish(self, messages: Sequence[Outbound]) -> None:
        """Return outgoing webhooks to the webhook sender, and other messages to the broker."""
        deliveries = [int(message.message_id or 0) for message in messages if message.queue == WEBHOOK_QUEUE]
        if deliveries and self.resend_webhooks:
            self.resend_webhooks(deliveries)
        if others := [message for message in messages if message.queue != WEBHOOK_QUEUE]:
            self.publisher.publish(others)

    def _load_context(self, records: Sequence[DeadLetterRecord]) -> DecisionContext:
        orders = sorted({record.run.order_id for record in records if record.run})
        views, unreadable = self._load_orders(orders)
        loaded = {order_id: LoadedOrder.of(view, self.policy) for order_id, view in views.items()}
        streams = {dead_letter_stream(record.id): 0 for record in records}
        versions = {recorded.stream: recorded.version for recorded in self.store.read(streams)} if streams else {}
        return DecisionContext(now=self.store.now(), orders=loaded, versions=versions, unreadable=unreadable)

    def _load_orders(self, orders: Iterable[str]) -> tuple[dict[str, processes.OrderView], dict[str, str]]:
        """Return the readable orders, and an error for each damaged one."""
        found = read_each(self.store, orders, lambda name, events: read_originals(self.store, view_of(name, events)))
        views = {order_id: view for order_id, view in found.items() if not isinstance(view, DamagedOrder)}
        return views, {order_id: str(found[order_id]) for order_id in found.keys() - views}

    def _dry_run(self, record: DeadLetterRecord, context: DecisionContext) -> DryRunResult:
        if record.run is None:
            return dry_run_message(record, self.messages)
        if reason := context.read_error(record):
            return DryRunResult(letter=record.id, subject=str(record.run), outlook=reason, would_run=False)
        view = context.orders[record.run.order_id].view
        needed = steps.stock_to_begin(view, record.run, self.warehouses) if view.order.placed else set()
        return dry_run_step(record, record.run, view, self._step_context(context, self._load_stock(needed)))

    def _step_context(self, context: DecisionContext, stock: StockBook) -> Context:
        return Context(now=context.now, policy=self.policy, warehouses=self.warehouses, stock=stock)

    def _load_stock(self, streams: set[str]) -> StockBook:
        loaded = {stream: (stocks.Stock(), 0) for stream in streams}
        history = self.store.read(dict.fromkeys(streams, 0))
        for stream, stream_events in groupby(history, key=lambda recorded: recorded.stream):
            events = [recorded.event for recorded in stream_events]
            loaded[stream] = (stocks.fold(events), len(events))
        return StockBook(loaded)


def _summaries(changes: Sequence[Change]) -> tuple[str, ...]:
    """Describe the events. Omit an authorization's expiry time, which would differ between preview and action."""
    return tuple(
        Text(event.amount, f" {'captured' if event.taken else 'authorized'}")
        if isinstance(event, Authorized)
        else summary_text(event)
        for _, event in changes
        if isinstance(event, TimelineEvent)
    )


def _note(dead_letter_id: int, state: DeadLetterState, operator: Operator) -> Resolution:
    return Resolution(dead_letter_id=dead_letter_id, state=state, by=operator.by, reason=operator.reason)


def _append(decision: DeadLetterTransaction, applicable: Mapping[int, Plan]) -> list[int]:
    """Append the planned events. Return the IDs of the dead letters that had a version conflict."""
    requests = [(key, plan.request) for key, plan in applicable.items() if plan.request]
    results = decision.append([request for _, request in requests]) if requests else []
    return [key for (key, _), result in zip(requests, results, strict=True) if result.outcome != "appended"]


def _validate_reason(operator: Operator) -> str:
    """Return the plaintext reason. Raises `CommandRefused` if it cannot be stored verbatim."""
    reason = operator.reason
    if not isinstance(reason, str):
        raise TypeError("reason must be plaintext; the manager encrypts it for each dead letter")
    if not reason.strip():
        raise CommandRefused(
            "a reason is required for the audit log; say why you are changing this dead letter", field="reason"
        )
    if parse_note(reason, "reason") != reason:
        raise CommandRefused("must be one line of text, without line breaks", field="reason")
    return reason


def _not_open_message(record: DeadLetterRecord) -> str:
    actor = f" by {record.noted_by}" if record.noted_by else ""
    return f"the dead letter is no longer open: {record.state.value}{actor}"


def _conflict_message(record: DeadLetterRecord) -> str:
    if record.noted_by:
        return f"the dead letter was changed concurrently: {record.state.value} by {record.noted_by}"
    return "the job or message failed again while this command was running; review the new error"
