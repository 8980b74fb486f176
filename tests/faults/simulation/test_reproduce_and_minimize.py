"""Tests for the tools that reproduce and minimize a failing simulation seed."""

from dataclasses import replace

import pytest

from tests.faults.simulation import __main__ as command
from tests.faults.simulation.minimize import describe, fails, minimize
from tests.faults.simulation.mutations import mutated
from tests.faults.simulation.parallel import run_seeds
from tests.faults.simulation.scenario import Scenario, scenario_for

pytestmark = pytest.mark.night

PASSING_SEED = 3


def test_minimize_keeps_only_the_cause_of_the_failure() -> None:
    def has_kill_and_order_2(scenario: Scenario) -> bool:
        return 2 in scenario.orders and any(fault.kind == "kill" for fault in scenario.plan)

    scenario = next(scenario for scenario in map(scenario_for, range(1, 500)) if has_kill_and_order_2(scenario))
    small = minimize(scenario, has_kill_and_order_2)
    assert small.orders == (2,)
    assert [fault.kind for fault in small.plan] == ["kill"]
    assert not small.rates
    assert small.workers == 1
    assert "kill" in describe(small)


def test_minimize_leaves_a_passing_scenario_unchanged() -> None:
    scenario = scenario_for(PASSING_SEED)
    assert minimize(scenario, lambda _: False) == scenario


def test_failing_seed_exits_with_1_and_prints_the_violation(capsys: pytest.CaptureFixture[str]) -> None:
    with mutated("unused authorization is not voided"):
        seed = next(seed for seed in range(1, 50) if fails(scenario_for(seed)))
        assert command.run(["--no-custom-steps", "--seed", str(seed)]) == 1
    assert "is open: stuck" in capsys.readouterr().out


def test_a_trace_shows_every_step(capsys: pytest.CaptureFixture[str]) -> None:
    assert command.run(["--seed", str(PASSING_SEED), "--trace"]) == 0
    output = capsys.readouterr().out
    assert "OrderPlaced" in output
    assert f"seed {PASSING_SEED}: " in output


def test_parallel_run_prints_a_summary(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_seeds(1, 4, jobs=2) == 0
    assert "4 passed, 0 failed" in capsys.readouterr().out


def test_scenario_is_determined_by_the_seed() -> None:
    assert scenario_for(7) == scenario_for(7)
    assert replace(scenario_for(7), seed=8) != scenario_for(8)
