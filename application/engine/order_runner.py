"""One order's turn: from what came in for it (runs to begin, answers to conclude) to one unit to append. No I/O.

A turn goes as far as it can: whatever the process manager wants next and needs nothing from outside is done in the same unit, and
where the outside has to be asked, the intent is recorded and the call handed back. The worker carries such runs itself, claimed by
the rows that the unit inserts. A run that needs stock which is not at hand is carried, too, but begun in the next batch, which locks
that stock first.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import groupby
from typing import Any, Self

from msgspec import Struct

from orderwright.application.engine.retry import GiveUp, Retry, RetryDecider
from orderwright.application.ports.store import AppendRequest, Holder, Meta, RecordedEvent, RunDisposition
from orderwright.application.support.failpoints import reach
from orderwright.domain import process as processes
from orderwright.domain.errors import Poison
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process import OrderView, Policy, StepFailed, steps
from orderwright.domain.process.runs import DesiredRun, Run, RunKey, Step
from orderwright.domain.process.steps import Context, StepResult


@dataclass(frozen=True, slots=True)
class Call:
    """A request to be made once the unit is committed; `act` False: only ask what became of it. `act_within`: not later, None: at any time."""

    run: Run
    request: Request
    inquire: bool
    act: bool = True
    act_within: timedelta | None = None


@dataclass(slots=True)
class Inputs:
    """What came in for one order."""

    begin: list[Run] = field(default_factory=list)
    answers: list[tuple[Run, Answer | Exception]] = field(default_factory=list)

    def runs(self) -> list[Run]:
        """All runs that are concerned."""
        return [*self.begin, *(run for run, _ in self.answers)]


class LoadedOrder(Struct, frozen=True, kw_only=True):
    """An order's view with what the process manager wants of it, by run."""

    view: OrderView
    wants: Mapping[RunKey, DesiredRun]

    @classmethod
    def of(cls, view: OrderView, policy: Policy) -> Self:
        """What follows from the view."""
        return cls(view=view, wants={want.key: want for want in processes.react(view, policy)})

    def hastened(self, before: Mapping[RunKey, DesiredRun]) -> list[str]:
        """The order itself, if something that was to wait is wanted at once."""
        soon = any(want.due is None and key in before and before[key].due for key, want in self.wants.items())
        return [self.view.order_id] if soon else []


class Result(Struct, frozen=True, kw_only=True):
    """The unit to append, and what to do when it is: calls to make, runs to begin next, rows to announce."""

    unit: AppendRequest
    known: LoadedOrder
    calls: tuple[Call, ...]
    deferred: tuple[Run, ...]
    finished: tuple[RunKey, ...]
    announce: tuple[tuple[Step, str], ...]


def always(step: Step) -> bool:
    """There is a place for a run of any step."""
    del step
    return True


@dataclass(frozen=True, slots=True, kw_only=True)
class Rules:
    """How this worker takes turns: which steps it carries on itself, if `room` has a place; what else it leaves to the woken.

    `carry` False leaves every next step to them.
    """

    steps: frozenset[Step]
    holder: Holder
    actor: str
    judge: RetryDecider
    carry: bool = True
    room: Callable[[Step], bool] = always


def settled_by(fate: Retry | GiveUp, run: Run) -> RunDisposition:
    """What becomes of a run that failed."""
    if isinstance(fate, GiveUp):
        return RunDisposition(key=run.key, epoch=run.epoch, state="dead", error=fate.reason)
    return RunDisposition(
        key=run.key,
        epoch=run.epoch,
        state="ready",
        due_in=fate.due_in,
        keep_attempt=fate.keep_attempt,
        error=fate.reason,
        parked_on=fate.parked_on,
    )


def empty_view(order_id: str) -> OrderView:
    """A view that has seen nothing; it still expects the order's own streams not to exist."""
    streams = (processes.order_stream, processes.payment_stream, processes.process_stream)
    return OrderView(order_id=order_id, versions={stream(order_id): 0 for stream in streams})


def view_of(order_id: str, events: Iterable[RecordedEvent]) -> OrderView:
    """What all events of an order come to."""
    view = empty_view(order_id)
    for stream, some in groupby(events, key=lambda recorded: recorded.stream):
        view = processes.extend(view, stream, [recorded.event for recorded in some])
    return view


def take_turn(known: LoadedOrder, inputs: Inputs, context: Context, rules: Rules) -> Result:
    """Decide everything that can be decided now for one order."""
    reach("before_turn", known.view.order_id)
    turn = _Turn(known, context, rules)
    for run, answer in inputs.answers:
        turn.conclude(run, answer)
    for run in inputs.begin:
        turn.begin(run)
    if rules.carry:
        turn.carry_on()
    return turn.result(inputs)


class _Turn:
    def __init__(self, known: LoadedOrder, context: Context, rules: Rules) -> None:
        self._before = known.wants
        self._view = known.view
        self._known: LoadedOrder | None = known
        self._context = context
        self._rules = rules
        self._events: list[tuple[str, Any]] = []
        self._expected = dict(known.view.versions)
        self._calls: dict[RunKey, Call] = {}
        self._later: dict[RunKey, StepResult] = {}
        self._troubles: dict[RunKey, Retry | GiveUp] = {}
        self._carried: dict[RunKey, Run] = {}
        self._deferred: list[Run] = []
        self._left: set[RunKey] = set()
        self._stock_before = context.stock.mark()

    def conclude(self, run: Run, answer: Answer | Exception) -> None:
        if isinstance(answer, Exception):
            if run.key in self._now().wants:  # else it is nobody's any more: what may have happened is always wanted
                self._trouble(run, answer)
            return
        self._attempt(run, lambda: steps.conclude(self._view, run, answer, self._context))

    def begin(self, run: Run) -> None:
        if self._view.order.placed is None:
            self._troubles[run.key] = GiveUp(reason="there is no such order")  # and nothing to record it in
        elif run.key not in (wants := self._now().wants):
            return
        elif (fate := self._rules.judge.crashed(run)) is not None:
            self._give_up(run, fate)
        else:
            self._attempt(run, lambda: steps.begin(self._view, run, self._context))
            if run.key in self._calls and wants == {run.key: DesiredRun(run.key)}:
                # What is asked for stays wanted, and to ask for it makes nothing else so.
                self._known = LoadedOrder(view=self._view, wants=wants)

    def carry_on(self) -> None:
        """Begin whatever became wanted by this turn, again and again until nothing new does."""
        while True:
            wants = self._now().wants
            mine = [key for key in sorted(wants.keys() - self._before) if wants[key].due is None and self._carries(key)]
            if not mine:
                return
            for key in mine:
                run = Run(key, 1, self._rules.holder.epoch)
                self._carried[key] = run
                stock = steps.stock_to_begin(self._view, key, self._context.warehouses)
                if any(stream not in self._context.stock for stream in stock):
                    self._deferred.append(run)
                else:
                    self.begin(run)

    def _carries(self, key: RunKey) -> bool:
        mine = key.step in self._rules.steps and key not in self._carried and key not in self._left
        if mine and not self._rules.room(key.step):
            self._left.add(key)
            return False
        return mine

    def result(self, inputs: Inputs) -> Result:
        wanted, runs = self._now().wants, inputs.runs()
        touched = {run.key: run for run in runs}
        self._give_up_circles(touched, wanted)
        settled = [self._settle(run, wanted) for run in touched.values()]
        waiting = [*self._now().hastened(self._before), *self._waiting_for_freed_stock()]
        before = self._before
        deferred = {run.key for run in self._deferred}
        carried = {key for key in self._carried if key in wanted and (key in self._calls or key in deferred)}
        fresh = sorted(want for key, want in wanted.items() if key not in before and key not in touched)
        ours = {*touched, *carried}
        unit = AppendRequest(
            lock=self._view.order_id,
            expected=self._expected,
            events=self._events,
            meta=self._meta(runs[0]),
            settled=settled,
            wanted=fresh,
            carried=frozenset(carried),
            dropped=sorted(key for key in before if key not in wanted and key not in touched),
            due_now=waiting,
        )
        return Result(
            unit=unit,
            known=self._now(),
            calls=tuple(call for key, call in self._calls.items() if key in wanted and key in ours),
            deferred=tuple(run for run in self._deferred if run.key in carried),
            finished=tuple(run.key for run in settled if run.state != "running"),
            announce=(
                *((want.key.step, want.key.order_id) for want in fresh if want.key not in carried and want.due is None),
                *((Step.ALLOCATE, order_id) for order_id in waiting),
            ),
        )

    def _give_up_circles(self, touched: Mapping[RunKey, Run], wanted: Collection[RunKey]) -> None:
        """A run that did nothing and is still wanted would come again for ever."""
        for key, run in touched.items():
            if key in wanted and not (key in self._calls or key in self._later or key in self._troubles):
                self._trouble(run, Poison(f"{key} made no progress"))

    def _waiting_for_freed_stock(self) -> list[str]:
        """Other orders that can have more than before this turn, the longest waiting of each stock first."""
        waiting = self._context.stock.gainers(self._stock_before)
        return [order_id for order_id in waiting if order_id != self._view.order_id]

    def _now(self) -> LoadedOrder:
        """The order after all that was decided so far."""
        if self._known is None:
            self._known = LoadedOrder.of(self._view, self._context.policy)
        return self._known

    def _attempt(self, run: Run, step: Callable[[], StepResult]) -> None:
        stock = self._context.stock.mark()
        try:
            reach("in_turn", run.key.order_id)
            turn = step()
        except Exception as error:  # noqa: BLE001 - the one place where any failure of a step becomes its run's fate
            self._context.stock.go_back(stock)
            self._trouble(run, error)
            return
        if turn.failed and run.key in self._carried:
            return  # begun again from its row, which can become a dead letter
        self._apply(turn)
        if turn.failed:
            self._give_up(run, GiveUp(reason=turn.failed))
            return
        if turn.request is not None:
            inquire = turn.inquire or run.attempts > 1 or run.crashes > 0
            self._calls[run.key] = Call(run, turn.request, inquire, turn.act, turn.act_within)
        elif turn.again_after is not None:
            self._later[run.key] = turn

    def _apply(self, turn: StepResult) -> None:
        written: dict[str, int] = {}
        for stream, events in turn.changes:
            written[stream] = written.get(stream, 0) + len(events)
        for stream, events in turn.changes:
            self._events += [(stream, event) for event in events]
            if stream.startswith("stock-"):
                if stream not in self._expected:
                    self._expected[stream] = self._context.stock.version(stream) - written[stream]
            else:
                self._expected.setdefault(stream, 0)
                self._view = processes.extend(self._view, stream, events)  # type: ignore[arg-type]
        if turn.changes:
            self._known = None

    def _trouble(self, run: Run, error: Exception) -> None:
        if run.key in self._carried:
            return  # its row is inserted as ready, and the trouble counted when it is claimed
        fate = self._rules.judge.fate(error, run, self._context.now)
        if isinstance(fate, GiveUp):
            self._give_up(run, fate)
            return
        if fate.unknown:
            self._apply(steps.unknown(self._view, run, fate.reason, self._context.now))
        self._troubles[run.key] = fate

    def _give_up(self, run: Run, fate: GiveUp) -> None:
        if fate.unknown:
            self._apply(steps.unknown(self._view, run, fate.reason, self._context.now))
        self._apply(self._failed(run, fate))
        self._troubles[run.key] = fate

    def _failed(self, run: Run, fate: GiveUp) -> StepResult:
        key = run.key
        failed = StepFailed(
            step=key.step,
            part=key.part,
            ordinal=key.ordinal,
            attempts=run.attempts,
            reason=fate.reason,
            at=self._context.now,
            unknown=fate.unknown or steps.doubtful(self._view, run),
        )
        return StepResult(changes=((processes.process_stream(key.order_id), (failed,)),))

    def _settle(self, run: Run, wanted: Collection[RunKey]) -> RunDisposition:
        key, epoch = run.key, run.epoch
        fate = self._troubles.get(key)
        if fate is not None:
            return settled_by(fate, run)
        if key not in wanted:
            return RunDisposition(key=key, epoch=epoch, state="done")
        if key in self._calls:
            return RunDisposition(key=key, epoch=epoch, state="running")
        if key in self._later:
            again_after = self._later[key].again_after
            assert again_after is not None  # noqa: S101 - only such turns are put there
            return RunDisposition(key=key, epoch=epoch, state="answered", due_in=again_after)
        raise AssertionError(f"{key} has no fate")

    def _meta(self, cause: Run) -> Meta:
        key = str(cause.key)
        return Meta(
            command_id=f"{key}@{cause.epoch}",
            causation_id=key,
            correlation_id=self._view.order_id,
            actor=self._rules.actor,
        )
