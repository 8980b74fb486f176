"""Add random custom steps to a seed's scenario, with the actions that end, repeat or change them."""

from dataclasses import replace
from random import Random
from typing import get_args

from msgspec import structs

from orderwright.domain.custom_steps.events import PlannedStep, Point, TimeoutAction
from tests.faults.simulation.scenario import Scenario, plan_of, scenario_for
from tests.faults.simulation.seeded_random import seeded_rng

MAX_ORDERS = 5
MAX_OCCURRENCES = {"step action": 30, "address change": 6, "step outage": 2, "cancel": 3, "cancel a line": 3, "loss": 4}


def mixed_scenario(seed: int) -> Scenario:
    """Return a scenario with custom steps for every third seed. The others keep their larger number of orders."""
    return scenario_for(seed) if seed % 3 else scenario_with_steps(seed)


def scenario_with_steps(seed: int) -> Scenario:
    """Return the seed's scenario with one to four custom steps. It has fewer orders, so more actions hit each."""
    scenario, rng = scenario_for(seed), seeded_rng(seed, "custom steps")
    kinds = {kind: maximum for kind, maximum in MAX_OCCURRENCES.items() if rng.random() < 0.7}
    if scenario.sender == "person":  # the simulated packers cannot tell a replaced label from the current one
        kinds.pop("address change", None)
    plan = sorted((*scenario.plan, *plan_of(rng, scenario.fault_phase_s, kinds)), key=lambda fault: fault.at)
    steps = tuple(_random_step(f"s{number}", rng) for number in range(rng.randint(1, 4)))
    steps = tuple(_with_notices(step, seeded_rng(seed, "notices", step.name)) for step in steps)
    return replace(scenario, orders=scenario.orders[:MAX_ORDERS], plan=tuple(plan), custom_steps=steps)


def _with_notices(step: PlannedStep, rng: Random) -> PlannedStep:
    """Give some steps reminders, and let the refusal of some cancel the order."""
    delays = tuple(delay for delay in rng.choice([(), (), (1,), (2, 4, 30)]) if delay < (step.timeout_s or 3600))
    cancels = step.before != "close" and rng.random() < 0.3
    return structs.replace(step, remind_after_s=delays, on_refused="cancel" if cancels else "hold")


def _random_step(name: str, rng: Random) -> PlannedStep:
    before, has_run = rng.choice(get_args(Point)), rng.random() < 0.75
    timeout_s = rng.choice([1, 5, 60, 86_400]) if not has_run or rng.random() < 0.5 else None
    actions = [action for action in get_args(TimeoutAction) if (before, action) != ("close", "cancel")]
    return PlannedStep(
        name=name,
        before=before,
        has_run=has_run,
        has_undo=rng.random() < 0.7,
        personal_data=rng.random() < 0.4,
        timeout_s=timeout_s,
        on_timeout=rng.choice(actions) if timeout_s else "hold",
    )
