"""Decisions about dead letters. Each is written in one transaction: the letter, its event, the run that is due again.

Read first, then decide, then write under the locks of the orders and the rows of the letters; whoever was faster is seen there, and the
other one is told. A message is sent inside the transaction, after everything that could refuse it and before the commit: a crash in
between leaves the letter open, and sending twice is harmless, since messages are wake-ups and orders have ids.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import groupby

from msgspec import structs

from orderwright.application.dead_letters import message_decisions, run_decisions
from orderwright.application.dead_letters.advice import advice, history_of
from orderwright.application.dead_letters.decision import DecisionContext, Operator, Outcome, Plan
from orderwright.application.dead_letters.dry_run import DryRunResult, foresee_message, foresee_run
from orderwright.application.dead_letters.message_decisions import Messages
from orderwright.application.engine.batch import Store
from orderwright.application.engine.job_queue_repair import read_views
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.dead_letters import (
    DeadLetterRecord,
    DeadLetterState,
    Decision,
    Filter,
    Group,
    Letters,
    Note,
)
from orderwright.application.ports.messaging import Outbound, Publisher
from orderwright.application.ports.store import RecordedEvent
from orderwright.application.submission import parse_note
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.dead_letters import letter_stream
from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.personal import Seal, as_typed
from orderwright.domain.process import Policy, steps
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.steps import Context, StockBook

TRIES = 10

Planner = Callable[[DeadLetterRecord, DecisionContext, Operator], Plan]
"""The person's reason is closed for this letter."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterManager:
    """One person's work on dead letters, whose words are closed by `seal`. Errors: `CommandRefused`, `StoreUnavailable`, `BrokerUnavailable`."""

    store: Store
    letters: Letters
    publisher: Publisher
    announce: SendWakeUps
    policy: Policy
    warehouses: tuple[Warehouse, ...]
    messages: Messages
    seal: Seal = as_typed

    # --- to look ---

    def page(
        self, wanted: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        """Letters without bodies."""
        return self.letters.page(wanted, after=after, limit=limit, newest=newest)

    def now(self) -> datetime:
        """Return the database's time, which dead letters are stamped with."""
        return self.store.now()

    def count(self, wanted: Filter) -> int:
        """How many match."""
        return self.letters.count(wanted)

    def groups(self, wanted: Filter, *, limit: int = 100) -> Sequence[Group]:
        """Letters by cause, the largest group first."""
        return self.letters.groups(wanted, limit=limit)

    def letter(self, letter_id: int) -> DeadLetterRecord:
        """One letter with its body. Raises `CommandRefused` if there is none."""
        found = self.letters.get([letter_id])
        if not found:
            raise CommandRefused(f"there is no dead letter {letter_id}")
        return found[0]

    def history(self, letter: DeadLetterRecord) -> list[RecordedEvent]:
        """The decisions about a letter, oldest first."""
        return history_of(self.store, letter)

    def advice(self, letter: DeadLetterRecord) -> str:
        """What to do about it, in plain words; empty if a retry is all there is to say."""
        sight = self._look([letter])
        return sight.refusal(letter) or advice(letter, sight)

    def foresee(self, ids: Sequence[int]) -> list[DryRunResult]:
        """What a retry of these would do."""
        found = self.letters.get(ids)
        sight = self._look(found)
        return [self._foreseen(letter, sight) for letter in found]

    # --- to decide ---

    def retry(self, ids: Sequence[int], person: Operator) -> list[Outcome]:
        """Give runs back to their orders, and messages to their queues."""

        def plan(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
            if letter.state is not DeadLetterState.OPEN:
                return Plan(refused=_not_open(letter))
            if letter.run is None:
                return self.messages.retried(letter, sight, person)
            return run_decisions.retried(letter, letter.run, sight, self.policy, person)

        return self._decide(ids, plan, person)

    def discard(self, ids: Sequence[int], person: Operator) -> list[Outcome]:
        """Say that nothing will be done about these."""

        def plan(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
            if letter.state is not DeadLetterState.OPEN:
                return Plan(refused=_not_open(letter))
            if letter.run is None or not run_decisions.exists(letter, sight):
                return message_decisions.discarded(letter, sight, person)
            return run_decisions.discarded(letter, letter.run, sight, self.policy, person)

        return self._decide(ids, plan, person)

    def restore(self, ids: Sequence[int], person: Operator) -> list[Outcome]:
        """Take a discard back."""

        def plan(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
            if letter.state is not DeadLetterState.DISCARDED:
                return Plan(refused=f"it is {letter.state.value}, not discarded")
            if letter.run is None or not run_decisions.exists(letter, sight):
                return message_decisions.restored(letter, sight, person)
            return run_decisions.restored(letter, letter.run, sight, self.policy, person)

        return self._decide(ids, plan, person)

    def conclude(
        self,
        letter_id: int,
        happened: bool,  # noqa: FBT001 - the one question
        reference: str,
        person: Operator,
        *,
        taken: bool = False,
    ) -> Outcome:
        """Record what a person found out about an operation whose outcome nobody knew. `taken`: see `steps.by_hand`."""

        def plan(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
            if letter.run is None:
                return Plan(refused="a message has no outcome to conclude")
            if letter.state not in (DeadLetterState.OPEN, DeadLetterState.DISCARDED):
                return Plan(refused=_not_open(letter))
            view = sight.orders[letter.run.order_id].view
            book = self._stock(steps.stock_to_conclude(view, letter.run))
            context = Context(now=sight.now, policy=self.policy, warehouses=self.warehouses, stock=book)
            versions = {stream: version for stream, (_, version) in book.entries().items()}
            try:
                turn = steps.by_hand(view, letter.run, happened, reference, context, taken=taken)
            except CommandRefused as refused:
                return Plan(refused=str(refused))
            changes = [(stream, event) for stream, events in turn.changes for event in events]
            done = run_decisions.concluded(letter, letter.run, sight, self.policy, person, changes)
            assert done.unit is not None  # noqa: S101 - a conclusion always writes
            return replace(done, unit=structs.replace(done.unit, expected={**done.unit.expected, **versions}))

        return self._decide([letter_id], plan, person)[0]

    def edit(self, letter_id: int, body: bytes, person: Operator) -> int:
        """Make a copy of a message with another body, if its consumer would take it; returns the copy's id."""
        _check(person)
        letter = self.letter(letter_id)
        if letter.run is not None:
            raise CommandRefused("a run has no message to edit; correct the order, then retry the letter")
        if letter.state is not DeadLetterState.OPEN:
            raise CommandRefused(_not_open(letter))
        self.messages.judged(replace(letter, body=body, size=len(body), original_of=letter.id))
        sight = self._look([letter])
        person = self._sealed(person, letter, sight)
        note = _note(letter.id, DeadLetterState.EDITED, person)
        with self.letters.deciding() as decision:
            current = decision.take([letter.id])[letter.id]
            if current.state is not DeadLetterState.OPEN:
                raise CommandRefused(_not_open(current))
            copy = decision.copy(letter, body, hashlib.sha256(body).hexdigest(), note)
            unit = message_decisions.edited(letter, copy, sight, person)
            verdict = decision.append([unit])[0]
            if verdict.outcome != "appended":
                raise CommandRefused("somebody else decided about it just now; look again")
            decision.note([note])
        return copy

    # --- the one way in which anything is written ---

    def _decide(self, ids: Sequence[int], plan: Planner, person: Operator) -> list[Outcome]:
        _check(person)
        wanted = list(dict.fromkeys(ids))
        outcomes: dict[int, Outcome] = {}
        pending = wanted
        for _ in range(TRIES + len(wanted)):
            if not pending:
                break
            found = self.letters.get(pending)
            sight = self._look(found)
            people = {letter.id: self._sealed(person, letter, sight) for letter in found}
            plans = {
                letter.id: (letter, _refused(letter, sight) or plan(letter, sight, people[letter.id]))
                for letter in found
            }
            pending = self._write(plans, people, outcomes)
        for letter_id in wanted:
            busy = letter_id in pending
            words = "its order changes too fast; try again" if busy else "there is no such dead letter"
            outcomes.setdefault(letter_id, Outcome(letter=letter_id, done=False, words=words))
        return [outcomes[letter_id] for letter_id in wanted]

    def _write(
        self,
        plans: Mapping[int, tuple[DeadLetterRecord, Plan]],
        people: Mapping[int, Operator],
        outcomes: dict[int, Outcome],
    ) -> list[int]:
        """Write what can be written; returns those that have to be planned anew."""
        announce: list[tuple[str, str]] = []
        with self.letters.deciding() as decision:
            decision.lock(sorted({letter.run.order_id for letter, _ in plans.values() if letter.run}))
            current = decision.take(list(plans))
            for letter_id, (letter, _) in plans.items():
                if (current[letter_id].state, current[letter_id].deaths) != (letter.state, letter.deaths):
                    outcomes[letter_id] = Outcome(letter=letter_id, done=False, words=_faster(current[letter_id]))
            live = {key: plan for key, (_, plan) in plans.items() if key not in outcomes}
            self._send([plan.message for plan in live.values() if plan.message])
            again = _append(decision, live)
            kept = {key: plan for key, plan in live.items() if key not in again}
            notes = {key: plan.state for key, plan in kept.items() if plan.state}
            decision.note([_note(key, state, people[key]) for key, state in notes.items()])
        for key, plan in kept.items():
            outcomes[key] = Outcome(letter=key, done=not plan.refused, words=plan.refused or plan.words)
            announce += plan.announce
        if announce:
            self.announce(announce)
        return again

    def _sealed(self, person: Operator, letter: DeadLetterRecord, sight: DecisionContext) -> Operator:
        return replace(person, reason=self.seal(sight.owner(letter), _check(person)))

    def _send(self, some: Sequence[Outbound]) -> None:
        if some:
            self.publisher.publish(some)

    def _look(self, found: Sequence[DeadLetterRecord]) -> DecisionContext:
        orders = sorted({letter.run.order_id for letter in found if letter.run})
        views, unreadable = self._views(orders)
        known = {view.order_id: LoadedOrder.of(view, self.policy) for view in views}
        streams = {letter_stream(letter.id): 0 for letter in found}
        versions = {recorded.stream: recorded.version for recorded in self.store.read(streams)} if streams else {}
        return DecisionContext(now=self.store.now(), orders=known, versions=versions, unreadable=unreadable)

    def _views(self, orders: Sequence[str]) -> tuple[list[processes.OrderView], dict[str, str]]:
        """The orders, and why some cannot be read: those must not stand in the way of the others."""
        try:
            return (read_views(self.store, orders) if orders else []), {}
        except Poison as error:
            if len(orders) == 1:
                return [], {orders[0]: str(error)}
        parts = [self._views([order_id]) for order_id in orders]
        return [view for views, _ in parts for view in views], {
            key: why for _, some in parts for key, why in some.items()
        }

    def _foreseen(self, letter: DeadLetterRecord, sight: DecisionContext) -> DryRunResult:
        if letter.run is None:
            return foresee_message(letter, self.messages)
        if why := sight.refusal(letter):
            return DryRunResult(letter=letter.id, subject=str(letter.run), outlook=why, would_run=False)
        known = sight.orders[letter.run.order_id]
        needed = self._needed(known.view, letter.run)
        context = Context(now=sight.now, policy=self.policy, warehouses=self.warehouses, stock=self._stock(needed))
        return foresee_run(letter, letter.run, known.view, context)

    def _needed(self, view: processes.OrderView, run: RunKey) -> set[str]:
        return steps.stock_to_begin(view, run, self.warehouses) if view.order.placed else set()

    def _stock(self, streams: set[str]) -> StockBook:
        loaded = {stream: (stocks.Stock(), 0) for stream in streams}
        for stream, some in groupby(self.store.read(dict.fromkeys(streams, 0)), key=lambda recorded: recorded.stream):
            events = [recorded.event for recorded in some]
            loaded[stream] = (stocks.fold(events), len(events))
        return StockBook(loaded)


def _note(letter_id: int, state: DeadLetterState, person: Operator) -> Note:
    return Note(letter_id=letter_id, state=state, by=person.by, reason=person.reason)


def _refused(letter: DeadLetterRecord, sight: DecisionContext) -> Plan | None:
    why = sight.refusal(letter)
    return Plan(refused=why) if why else None


def _append(decision: Decision, live: Mapping[int, Plan]) -> list[int]:
    """Append the units; the ids of those that met a conflict."""
    units = [(key, plan.unit) for key, plan in live.items() if plan.unit]
    verdicts = decision.append([unit for _, unit in units]) if units else []
    return [key for (key, _), verdict in zip(units, verdicts, strict=True) if verdict.outcome != "appended"]


def _check(person: Operator) -> str:
    """The reason as it was typed. Raises `CommandRefused` if it is not fit to be kept as it is."""
    reason = person.reason
    if not isinstance(reason, str):
        raise TypeError("a reason is sealed here, for the letter that it is about")
    if not reason.strip():
        raise CommandRefused("say why; it is kept with the decision", field="reason")
    if parse_note(reason, "reason") != reason:
        raise CommandRefused("must be one line", field="reason")
    return reason


def _not_open(letter: DeadLetterRecord) -> str:
    who = f" by {letter.noted_by}" if letter.noted_by else ""
    return f"it is not open any more: {letter.state.value}{who}"


def _faster(letter: DeadLetterRecord) -> str:
    return f"somebody was faster: {letter.state.value} by {letter.noted_by}" if letter.noted_by else "it died again"
