"""The invariants hold with random custom steps."""

from dataclasses import make_dataclass
from types import SimpleNamespace

import pytest

from tests.faults.simulation.parallel import run_chunk
from tests.faults.simulation.step_checks import StepChecker
from tests.faults.simulation.step_scenarios import scenario_with_steps
from tests.kit.plugins.seeds import run_seed

SEEDS_PER_PART, PARTS = 5, 6


@pytest.mark.parametrize("part", [0, *(pytest.param(part, marks=pytest.mark.night) for part in range(1, PARTS))])
def test_invariants_hold_with_random_custom_steps(part: int) -> None:
    outcomes = run_chunk((run_seed() * PARTS + part) * SEEDS_PER_PART, SEEDS_PER_PART, scenario_with_steps)
    failures = [
        f"{subject}: {description}\n    python -m tests.faults.simulation --custom-steps --seed {outcome.seed} --trace"
        for outcome in outcomes
        for subject, description in outcome.findings[:1]
    ]
    assert not failures, "\n" + "\n".join(failures)


@pytest.mark.parametrize("has_lease", [True, False])
@pytest.mark.parametrize("is_repeat", [True, False])
def test_only_a_worker_without_its_lease_may_repeat_the_undo_of_an_earlier_run(
    has_lease: bool, is_repeat: bool
) -> None:
    """Fewer than one in a thousand seeds reach this, and each change to the claims selects other ones."""
    checker = StepChecker(None)
    next_run = SimpleNamespace(started={"key": "o1:step:s1:2"}, state="running")
    checker.orders["o1"] = SimpleNamespace(run=lambda _name, _parcel: next_run)
    if is_repeat:
        checker._called.add(("undo", "o1:step:s1:1"))
    order = make_dataclass("Order", ["order_id", "parcel", "results"])("o1", None, {})
    problems = list(checker._call_problems("s1", "undo", order, "o1:step:s1:1", has_lease=has_lease))
    assert bool(problems) is (has_lease or not is_repeat)
