"""What is to be done: whether it is done, and what it waits for."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from orderwright.application.breakers.interfaces import steps_of
from orderwright.application.breakers.model import State
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.diagnosis import JobDiagnosis
from orderwright.application.settings.live import Effective
from orderwright.domain.process.runs import Step

if TYPE_CHECKING:
    from orderwright.application.breakers.control import BreakerControl, BreakerView

LONG_DUE_S = 60.0
NAMED = 10
STEPS = frozenset(Step)


def examine(diagnosis: JobDiagnosis, control: "BreakerControl", live: Callable[[], Effective]) -> Iterator[Finding]:
    """The breakers first: what waits for one of them, or for a paused step, is no reason to start more workers."""
    yield _processes(diagnosis.processes())
    views = control.view()
    yield from _breakers(control, views)
    waited_for = [step for one in views if one.state is not State.CLOSED for step in steps_of(one.dependency, STEPS)]
    yield from _runs(diagnosis, {*waited_for, *live().paused})


def _processes(names: Sequence[str]) -> Finding:
    """Workers, relays and projectors."""
    more = f" and {len(names) - NAMED} more" if len(names) > NAMED else ""
    return Finding(check="processes", state="ok", why=f"{', '.join(names[:NAMED]) or 'none is at work'}{more}")


def _breakers(control: "BreakerControl", views: "Iterable[BreakerView]") -> Iterator[Finding]:
    limited = [one for one in views if one.forced or one.state is not State.CLOSED]
    if not limited:
        yield Finding(check="breakers", state="ok", why="every outside service is called")
    for one in limited:
        who = next((change.who for change in control.history(one.dependency, 1)), "")
        fix = (
            f"orderwright breakers auto {one.dependency} --reason ..."
            if one.forced
            else f"look at the {one.dependency} service; the breaker closes by itself once it answers well"
        )
        yield Finding(check=f"breaker {one.dependency}", state="warn", why=_told(one, who), fix=fix)


def _told(breaker: "BreakerView", who: str) -> str:
    """In which state since when and until when, by whom and why, and what that means for orders."""
    state = f"{'forced ' if breaker.forced else ''}{breaker.state.value.replace('_', '-')}"
    since = f" since {breaker.since:%Y-%m-%d %H:%M} UTC" if breaker.since else ""
    until = f" until {breaker.forced_until:%Y-%m-%d %H:%M} UTC" if breaker.forced_until else ""
    by = f" by {who}" if who else ""
    return f"{state}{since}{until}{by}: {breaker.why}; {breaker.waiting} runs wait for it"


def _runs(diagnosis: JobDiagnosis, resting: Iterable[Step]) -> Iterator[Finding]:
    work, letters = diagnosis.work(resting=resting), diagnosis.dead_letters()
    why = f"{work.due} due, {work.later} later, {work.running} running, {work.dead} dead"
    yield Finding(check="work list", state="ok", why=why)
    if work.oldest_due_s > LONG_DUE_S:
        why = f"the oldest run has been due for {work.oldest_due_s:.0f} s"
        yield Finding(check="oldest run", state="warn", why=why, fix="orderwright worker")
    if work.orphans:
        why = f"{work.orphans} runs belong to workers that are gone"
        yield Finding(check="orphans", state="warn", why=why, fix="orderwright relay")
    if letters:
        yield Finding(check="dead letters", state="warn", why=str(letters), fix="orderwright dlq list")
    else:
        yield Finding(check="dead letters", state="ok", why="0")
