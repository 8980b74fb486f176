"""Room on the desk: slow dependencies leave some to the others, whatever their number."""

from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.engine.order_runner import Inputs
from orderwright.domain.errors import Transient
from orderwright.domain.process.runs import Run, RunKey, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.workers.step_worker.bulkhead import Bulkhead
from orderwright.workers.step_worker.in_flight import InFlightRuns

ONE_OF_EACH = (Step.RISK, Step.CAPTURE, Step.LABEL, Step.NOTIFY)


def fill(desk: InFlightRuns, steps: tuple[Step, ...], in_flight: int) -> None:
    """Hold as many runs of these steps as there is room for."""
    numbers = count()
    while True:
        room = Bulkhead(desk, in_flight)
        takable = [step for step in steps if room.take(step)]
        if not takable:
            return
        desk.hold(Run(RunKey(f"o{next(numbers)}", takable[0]), 1, 1))


@pytest.mark.parametrize(("slow", "left"), [(1, 333), (2, 111), (3, 37), (4, 12)])
def test_however_many_dependencies_are_slow_there_is_room_left(slow: int, left: int) -> None:
    desk = InFlightRuns()
    for step in ONE_OF_EACH[:slow]:
        fill(desk, (step,), 1000)
    assert Bulkhead(desk, 1000).free == left
    assert Bulkhead(desk, 1000).full() <= {DEPENDENCY[step] for step in ONE_OF_EACH[:slow]}


def test_steps_that_call_nobody_need_no_room() -> None:
    desk = InFlightRuns()
    fill(desk, ONE_OF_EACH, 10)
    assert Bulkhead(desk, 10).take(Step.ALLOCATE)


def test_what_is_about_to_be_settled_makes_room_for_what_follows() -> None:
    desk = InFlightRuns()
    run = Run(RunKey("o1", Step.LABEL), 1, 1)
    desk.hold(run)
    assert not Bulkhead(desk, 1).take(Step.CAPTURE)
    assert Bulkhead(desk, 1, {"o1": Inputs(answers=[(run, Transient("x"))])}).take(Step.CAPTURE)


@given(st.lists(st.sampled_from(ONE_OF_EACH), max_size=40), st.integers(1, 20))
def test_no_more_is_taken_than_there_is_room_for(steps: list[Step], in_flight: int) -> None:
    room = Bulkhead(InFlightRuns(), in_flight)
    assert sum(map(room.take, steps)) <= in_flight
