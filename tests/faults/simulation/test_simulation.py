"""The invariants hold for a range of seeds, and a seed gives the same run in every process."""

import os
import subprocess
import sys
from datetime import timedelta

import pytest

from tests.faults.simulation import order_model
from tests.faults.simulation.database import START
from tests.faults.simulation.parallel import Summary, run_chunk
from tests.faults.simulation.run import Run, simulate
from tests.faults.simulation.scenario import scenario_for
from tests.faults.simulation.world import World
from tests.kit.plugins.seeds import run_seed

SEEDS_PER_PART = 5
PARTS = [0, *(pytest.param(part, marks=pytest.mark.night) for part in range(1, 16))]
SEEDS = (3, 15, 44)
FINGERPRINTS = f"""
from tests.faults.simulation.scenario import scenario_for
from tests.faults.simulation.run import simulate
for seed in {SEEDS}:
    print(simulate(scenario_for(seed)).fingerprint)
"""


@pytest.mark.parametrize("part", PARTS)
def test_invariants_hold_under_random_faults(part: int) -> None:
    first = (run_seed() * len(PARTS) + part) * SEEDS_PER_PART
    outcomes = run_chunk(first, SEEDS_PER_PART)
    failures = [
        f"{subject}: {description}\n    python -m tests.faults.simulation --no-custom-steps --seed {outcome.seed} --trace"
        for outcome in outcomes
        for subject, description in outcome.findings[:1]
    ]
    assert not failures, "\n" + "\n".join(failures)


def test_invariants_hold_when_a_shipment_report_dismisses_a_stock_check() -> None:
    outcome = simulate(scenario_for(1193))
    assert any(line.endswith("AttentionDismissed") for line in outcome.lines)
    assert not outcome.findings


def test_oracle_rejects_a_dismissal_after_a_write_off() -> None:
    world = World(scenario_for(1193), None)
    world.oracle.stocks["stock-south+tea"].write_offs.append(START + timedelta(days=1))
    assert Run(world).run().findings == (("o3", "check-1-1 was dismissed although a count may have missed its units"),)


def test_error_in_the_oracle_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(order_model._HANDLERS, "Authorized")
    assert ("oracle", "a check raised KeyError('Authorized')") in simulate(scenario_for(3)).findings


@pytest.mark.night
def test_runs_inject_faults_and_produce_events() -> None:
    summary = Summary()
    for outcome in run_chunk(1, 30):
        summary.add(outcome)
    assert summary.faults.total() > 500
    assert len(summary.faults) > 20
    assert summary.events > 2_000


@pytest.mark.night
def test_seed_gives_the_same_trace_in_every_process() -> None:
    expected = [simulate(scenario_for(seed)).fingerprint for seed in SEEDS]
    for hash_seed in ("0", "1"):
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
        command = [sys.executable, "-c", FINGERPRINTS]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=True, timeout=120)
        assert result.stdout.split() == expected


def test_different_seeds_give_different_traces() -> None:
    assert len({simulate(scenario_for(seed)).fingerprint for seed in SEEDS}) == len(SEEDS)
