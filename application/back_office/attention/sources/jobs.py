"""The items of the job queue. An order's page describes its jobs in its status, so it does not list these items."""

from collections.abc import Iterator, Mapping

from orderwright.application.back_office.attention.source import AttentionItem, Source, damaged_order_advice
from orderwright.application.pipeline.engine import required_code
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.health_queries import Stall
from orderwright.application.pipeline.projections.attention_rows import DeadLetterRow, PageRequest
from orderwright.application.pipeline.queries.display_formatting import describe_step
from orderwright.application.pipeline.queries.job_descriptions import describe_key
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import (
    Action,
    ActionName,
    Advice,
    Kind,
)
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.custom_steps import progress


class DeadLetters(Source):
    """Failed jobs, rejected messages, and discarded jobs that block their order."""

    kinds = frozenset({Kind.DEAD_LETTER, Kind.DISCARDED})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.dead_letters().page(request):
            if row.step:
                job = describe_key(row.step, row.part, row.ordinal, row.dependency)
            else:
                job = f"process a message from {row.origin}"
            if row.kind == Kind.DISCARDED:
                problem = f"Could not {job}, and the failure was discarded"
                advice, actions = self._discarded_advice(row)
            else:
                problem = f"Could not {job}"
                advice, actions = _open_advice(row)
            yield AttentionItem(
                kind=Kind(row.kind),
                key=row.key,
                problem=problem,
                action=advice,
                actions=actions,
                command=actions[0].command,
                since=row.since,
                order_id=decode_id(row.order_id) or None,
                dead_letter_id=row.dead_letter_id,
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.dead_letters().counts()

    def _discarded_advice(self, row: DeadLetterRow) -> Advice:
        view = readable_views(self.context.store, [row.order_id]).get(row.order_id)
        if view is None:
            return damaged_order_advice(row.order_id)
        restore = Action(ActionName.RESTORE_DEAD_LETTER, number=row.dead_letter_id)
        if not view.can_cancel():
            return "Restore it.", (restore,)
        return "Restore it, or cancel the order.", (restore, Action(ActionName.CANCEL_ORDER, row.order_id))


class OverdueCalls(Source):
    """Calls to custom steps that are still running after their time limit."""

    kinds = frozenset({Kind.CUSTOM_STEP})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.overdue_calls().page(request):
            step = describe_step(row.step, row.dependency)
            show = Action(ActionName.SHOW_ORDER, row.order_id)
            yield AttentionItem(
                kind=Kind.CUSTOM_STEP,
                key=row.key,
                problem=f"The call to {step} has exceeded its time limit and is still running",
                action=f"If it does not end, restart the process {row.worker}. Until then, the step is neither "
                "repeated nor undone.",
                actions=(show,),
                command=show.command,
                since=row.since,
                order_id=decode_id(row.order_id),
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.overdue_calls().counts()


class MissingSteps(Source):
    """Jobs that have waited for longer than a deploy takes for a worker that has their custom step."""

    kinds = frozenset({Kind.CUSTOM_STEP})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.missing_steps().page(request):
            view = readable_views(self.context.store, [row.order_id]).get(row.order_id)
            task = progress.task_of(view, JobKey(row.order_id, Step(row.step), row.part, row.ordinal)) if view else None
            step_key = progress.step_key(view, task) if view and task else ""  # the run may have ended since the query
            name = row.dependency.partition(":")[2]
            skip = Action(ActionName.SKIP_STEP, row.order_id, step=name, parcel=row.part, item=step_key)
            yield AttentionItem(
                kind=Kind.CUSTOM_STEP,
                key=row.key,
                problem=f"The code to {describe_step(row.step, row.dependency)} is not deployed",
                action="Ask an administrator to deploy the step again; the order then continues automatically. "
                "Otherwise, do the work manually and skip the step.",
                actions=(skip,),
                command=skip.command,
                since=row.since,
                order_id=decode_id(row.order_id),
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.missing_steps().counts()


class MissingCode(Source):
    """The rules, steps and settings file that every running worker lacks. They stop all orders, so they come first."""

    kinds = frozenset({Kind.MISSING_CODE})
    is_pinned = True

    def page(self, _request: PageRequest) -> Iterator[AttentionItem]:
        doctor = Action(ActionName.RUN_DOCTOR)
        for name in self._names():
            yield AttentionItem(
                kind=Kind.MISSING_CODE,
                key=name,
                problem=f"Orders wait, because {required_code.title(name)} is not deployed",
                action=required_code.advice_for_staff([name]),
                actions=(doctor,),
                command=doctor.command,
                since=None,
            )

    def counts(self) -> Mapping[Kind, int]:
        return {Kind.MISSING_CODE: len(self._names())}

    def _names(self) -> list[str]:
        return sorted({name for names in self.context.blocked_steps().values() for name in names})


class StalledAllocations(Source):
    """The orders that wait while stock allocation has stalled."""

    kinds = frozenset({Kind.STALLED})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        stall = self._stall()
        if stall is None:
            return
        for row in self.context.rows.unallocated_orders().page(request):
            yield AttentionItem(
                kind=Kind.STALLED,
                key=row.key,
                problem=f"Stock is not allocated: {stall.why}",
                action="Get stock allocation running again.",
                actions=(Action(ActionName.RUN_DOCTOR),),
                command=stall.fix,  # it can be an SQL statement or an instruction
                since=row.since,
                order_id=decode_id(row.order_id),
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.unallocated_orders().counts() if self._stall() else {}

    def _stall(self) -> Stall | None:
        """Leave a stall to `MissingCode` if that has its cause."""
        stall = self.context.stall()
        return stall if stall and Step.ALLOCATE not in self.context.blocked_steps() else None


def _open_advice(row: DeadLetterRow) -> Advice:
    actions = (Action(ActionName.SHOW_DEAD_LETTER, number=row.dead_letter_id),)
    if row.step == Step.REFUND:
        return "Follow the order's item about this refund, because the customer may already have the money.", actions
    return "Fix the cause and retry it, or discard it.", actions
