"""What a decision about a run writes: its event on the order's process stream, and what the process manager makes of it.

A run of an order that does not exist has no process to write to; what is decided about it goes to the letter's own stream, and it can
only be discarded. A dead run that has no row any more (the work list was derived again) is wanted anew by the same unit that revives it.
"""

from collections.abc import Sequence
from typing import Any

from orderwright.application.dead_letters.decision import DecisionContext, Operator, Plan, meta
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.store import AppendRequest
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.process import Policy, StepDiscarded, StepRestored, StepRetried
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.steps.manual_resolution import refused_refund

Change = tuple[str, Any]


def retried(letter: DeadLetterRecord, run: RunKey, sight: DecisionContext, policy: Policy, person: Operator) -> Plan:
    """Make the run due again, its attempts and crashes forgotten."""
    known = sight.orders[run.order_id]
    if known.view.order.placed is None:
        return Plan(refused=f"there is no order {decode_id(run.order_id)}; it can only be discarded")
    event = StepRetried(
        step=run.step, part=run.part, ordinal=run.ordinal, by=person.by, note=person.reason, at=sight.now
    )
    unit, after = changed(letter, known, [_on_process(run, event)], "retry", policy, person, revived=run)
    if run not in after.wants and not refused_refund(after.view, run):  # which waits for its turn
        return Plan(
            state=DeadLetterState.OBSOLETE,
            refused="the order does not want this any more (it went on, or is being cancelled); the letter is obsolete now",
        )
    return Plan(unit=unit, state=DeadLetterState.RETRIED, announce=_due(unit, run), words=f"{run} is due again")


def discarded(letter: DeadLetterRecord, run: RunKey, sight: DecisionContext, policy: Policy, person: Operator) -> Plan:
    """Nobody will try the run again; its order stays stopped until somebody decides about that."""
    event = StepDiscarded(
        step=run.step, part=run.part, ordinal=run.ordinal, by=person.by, note=person.reason, at=sight.now
    )
    unit, _ = changed(letter, sight.orders[run.order_id], [_on_process(run, event)], "discard", policy, person)
    return Plan(
        unit=unit,
        state=DeadLetterState.DISCARDED,
        words=f"{run} will not be tried again; cancel the order, or restore the letter",
    )


def restored(letter: DeadLetterRecord, run: RunKey, sight: DecisionContext, policy: Policy, person: Operator) -> Plan:
    """The discard is taken back."""
    event = StepRestored(
        step=run.step, part=run.part, ordinal=run.ordinal, by=person.by, note=person.reason, at=sight.now
    )
    unit, _ = changed(letter, sight.orders[run.order_id], [_on_process(run, event)], "restore", policy, person)
    return Plan(unit=unit, state=DeadLetterState.OPEN, words=f"{run} is a dead letter again")


def concluded(
    letter: DeadLetterRecord,
    run: RunKey,
    sight: DecisionContext,
    policy: Policy,
    person: Operator,
    changes: Sequence[Change],
) -> Plan:
    """`changes` record what a person found out; the discard beside them says who it was, and why."""
    known = sight.orders[run.order_id]
    if known.view.order.placed is None:
        raise CommandRefused(f"there is no order {decode_id(run.order_id)}")
    event = StepDiscarded(
        step=run.step, part=run.part, ordinal=run.ordinal, by=person.by, note=person.reason, at=sight.now
    )
    unit, after = changed(letter, known, [*changes, _on_process(run, event)], "conclude", policy, person)
    next_steps = ", ".join(sorted(key.step.value for key in after.wants)) or "nothing"
    return Plan(
        unit=unit,
        state=DeadLetterState.CONCLUDED,
        announce=_due(unit),
        words=f"{run} is concluded; the order wants next: {next_steps}",
    )


def exists(letter: DeadLetterRecord, sight: DecisionContext) -> bool:
    """The letter is of a run, and of an order that was placed."""
    return letter.run is not None and sight.orders[letter.run.order_id].view.order.placed is not None


def changed(  # noqa: PLR0913 - the parts of a unit
    letter: DeadLetterRecord,
    known: LoadedOrder,
    changes: Sequence[Change],
    verb: str,
    policy: Policy,
    person: Operator,
    *,
    revived: RunKey | None = None,
) -> tuple[AppendRequest, LoadedOrder]:
    """The unit with these events, and the order after it."""
    view = known.view
    for stream, event in changes:
        if not stream.startswith("stock-"):
            view = processes.extend(view, stream, [event])
    after = LoadedOrder.of(view, policy)
    unit = AppendRequest(
        lock=view.order_id,
        expected={stream: 0 for stream, _ in changes} | dict(known.view.versions),
        events=changes,
        meta=meta(letter, verb, person),
        wanted=sorted(want for key, want in after.wants.items() if key not in known.wants or key == revived),
        dropped=sorted(known.wants.keys() - after.wants.keys()),
        revived=[revived] if revived and revived in after.wants else [],
    )
    return unit, after


def _on_process(run: RunKey, event: StepRetried | StepDiscarded | StepRestored) -> Change:
    return processes.process_stream(run.order_id), event


def _due(unit: AppendRequest, run: RunKey | None = None) -> list[tuple[str, str]]:
    due = [(want.key.step.value, want.key.order_id) for want in unit.wanted if want.due is None]
    return due if run is None else [*due, (run.step.value, run.order_id)]
