"""The invariants hold with random custom steps."""

import pytest

from tests.faults.simulation.parallel import run_chunk
from tests.faults.simulation.run import simulate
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


def test_invariants_hold_when_a_paused_worker_repeats_an_undo() -> None:
    outcome = simulate(scenario_with_steps(4998))
    entries = [line.split()[1:] for line in outcome.lines]
    assert ["undo", "o2:step:s1:2"] in entries[entries.index(["run", "o2:step:s1:3"]) :]
    assert not outcome.findings
