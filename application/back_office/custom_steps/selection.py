"""Select one custom step on many open orders, so that an operator can add, repeat, retry or skip it.

Each match becomes an ordinary command, with an idempotency key made of the operator's key, the step and the parcel. A
step that was changed under that key no longer matches. The status alone could not ensure that: a repeated step is soon
`done` again, and a skipped undo is followed by a run that nobody wants to skip.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, tzinfo
from typing import Any, NamedTuple, Self

from orderwright.application.back_office.custom_steps.commands import AddStep, RepeatStep, RetryStep, SkipStep
from orderwright.application.back_office.custom_steps.definition import CustomStep
from orderwright.application.back_office.custom_steps.queries import (
    PAGE_SIZE,
    FindOrders,
    lacks_step,
    listed_status,
    with_prefetched_keys,
)
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.commands.handler import find_earlier
from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.dead_letters.filters import SHARED_FIELDS, BadFilter, one_of, parse_terms
from orderwright.application.pipeline.order_views import History, readable
from orderwright.application.pipeline.ports.dead_letters import FilterTerm
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.domain.errors import ConditionFailed
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.custom_steps import progress
from orderwright.domain.redaction import redact_repr

RunCommand = type[RepeatStep | RetryStep | SkipStep]


@dataclass(frozen=True, slots=True)
class StepFilter:
    """A step's name, and conditions in the syntax of the filters for dead letters."""

    name: str
    terms: Sequence[FilterTerm]

    @classmethod
    def parse(
        cls, text: str, *, statuses: Collection[str], on_request: Collection[str], now: datetime, zone: tzinfo
    ) -> Self:
        """Parse a filter that selects `statuses`, and those of `on_request` that it names. Raises `BadFilter`."""
        fields = {"step": str, "status": one_of(*statuses, *on_request), **SHARED_FIELDS}
        terms = parse_terms(text, fields, now=now, zone=zone)
        names = [name for term in terms if term.field == "step" and not term.negated for name in term.values]
        if len(names) != 1:
            raise BadFilter("name exactly one step, as in step=approval", field="filter")
        if not any(term.field == "status" and not term.negated for term in terms):
            terms.append(FilterTerm("status", tuple(statuses)))
        return cls(str(names[0]), terms)

    def accepts(self, view: OrderView, *, status: str, started_at: datetime | None = None) -> bool:
        """Return whether all terms hold. A step that has not started has the time at which its order was placed."""
        time = started_at or view.placed.placed_at
        values = {"step": self.name, "order": view.order_id, "status": status, "since": time, "until": time}
        return all(_holds(term, values) for term in self.terms)


class Match(NamedTuple):
    """The command for one order or parcel, and the status of the step there."""

    command: OrderCommand
    status: str
    parcel: int = 0

    @property
    def location(self) -> str:
        return self.command.order_id + (f" parcel {self.parcel}" if self.parcel else "")


@redact_repr("note")
@dataclass(frozen=True, slots=True, kw_only=True)
class StepSelection:
    """Finds the commands of one bulk action. `action` is the step to add, or the command for the step's runs."""

    store: EventReader
    find_orders: FindOrders
    keys: Callable[[], KeyStore]
    criteria: StepFilter
    action: CustomStep | RunCommand
    note: str
    key: str

    def matches(self) -> Iterator[Match]:
        """Yield the matches by order ID, reading one page of orders at a time."""
        after = ""
        while order_ids := self.find_orders(after, PAGE_SIZE):
            yield from self._matches_among(order_ids)
            after = order_ids[-1]

    def still_has(self, match: Match) -> bool:
        """Return whether the step still has the run and the status for which it was selected."""
        return match in self._matches_among([encode_id(match.command.order_id)])

    def key_of(self, match: Match) -> str:
        return f"{self.key}:{self.criteria.name}:{match.parcel}" if self.key else ""

    def _matches_among(self, order_ids: Sequence[str]) -> Iterator[Match]:
        action = self.action
        histories = readable(self.store, order_ids, History.of)
        views = (history.view for history in histories.values())
        new_steps = [action] if isinstance(action, CustomStep) else []
        for view in with_prefetched_keys((view for view in views if not view.order.closed), new_steps, self.keys):
            history = histories[view.order_id].events
            found = self._additions(view, action) if isinstance(action, CustomStep) else self._runs(view, action)
            with omitting_damaged_key(view.order_id):
                yield from (match for match in found if not find_earlier(match.command, self.key_of(match), history))

    def _additions(self, view: OrderView, step: CustomStep) -> Iterator[Match]:
        try:
            is_selected = self.criteria.accepts(view, status="missing") and lacks_step(view, step, self.keys)
        except ConditionFailed:
            is_selected = True  # the command reports the error for this order
        if is_selected:
            yield Match(AddStep(decode_id(view.order_id), step=step, note=self.note), "missing")

    def _runs(self, view: OrderView, kind: RunCommand) -> Iterator[Match]:
        name = self.criteria.name
        for task in progress.tasks(view):
            status = listed_status(view, task)
            started_at = task.run.started.at if task.run.started else None
            if task.step.name == name and self.criteria.accepts(view, status=status, started_at=started_at):
                step_key = progress.step_key(view, task)
                command = kind(decode_id(view.order_id), name=name, step_key=step_key, note=self.note)
                yield Match(command, status, task.parcel)


def _holds(term: FilterTerm, values: Mapping[str, Any]) -> bool:
    value = values[term.field]
    if term.field == "since":
        return bool(value >= term.values[0])
    if term.field == "until":
        return bool(value <= term.values[0])
    if term.within:
        return any(str(part).lower() in value.lower() for part in term.values) != term.negated
    return (value in term.values) != term.negated
