"""The simulation detects each deliberate bug within a bounded number of seeds."""

import pytest

from tests.faults.simulation.mutations import MUTATIONS, find_failure, targeted_scenario
from tests.faults.simulation.run import simulate

MAX_SEEDS = 150  # only about one seed in 30 finds the missing fencing


@pytest.mark.parametrize("name", MUTATIONS)
@pytest.mark.night
def test_simulation_detects_mutation(name: str) -> None:
    outcome = find_failure(name, range(1, MAX_SEEDS))
    assert outcome is not None, f"{name} is not found within {MAX_SEEDS} seeds"
    scenario = targeted_scenario(outcome.seed, MUTATIONS[name])
    assert not simulate(scenario).findings, "the scenario also fails without the mutation"
