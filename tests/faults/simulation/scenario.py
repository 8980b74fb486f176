"""Derive a simulation scenario from a seed: its orders, processes and faults.

Each seed enables a random subset of the faults (swarm testing), because enabling all of them hides interactions between
two. Faults in `rates` occur randomly at statements, messages and calls. Faults in `plan` occur at fixed times.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import Literal

from orderwright.domain.custom_steps.events import PlannedStep
from tests.faults.simulation.seeded_random import seeded_rng

MAX_RATES: Mapping[str, float] = {
    "connection refused": 0.05,
    "commit response lost": 0.06,
    "late commit": 0.04,
    "store slow": 0.03,
    "killed before commit": 0.01,
    "killed after commit": 0.015,
    "killed at failpoint": 0.01,
    "interleaving": 0.15,
    "message lost": 0.3,
    "message duplicated": 0.4,
    "message delayed": 0.3,
    "service unreachable": 0.15,
    "service error": 0.15,
    "response lost": 0.2,
    "request late": 0.1,
    "response late": 0.15,
    "rate limited": 0.1,
    "killed in call": 0.02,
    "submitted again": 0.5,
}
"""The maximum probability of each fault kind at each injection point."""

MAX_OCCURRENCES: Mapping[str, int] = {
    "kill": 6,
    "freeze": 4,
    "store outage": 3,
    "broker outage": 3,
    "broker purged": 3,
    "service outage": 3,
    "everything killed": 1,
    "cancel": 5,
    "hold": 4,
    "release": 4,
    "delivery": 6,
    "cancel a line": 4,
    "loss": 4,
    "pick": 8,
    "short pick": 3,
    "refund": 6,
    "withdrawal": 2,
    "bounce": 3,
    "retry dead letters": 3,
    "second relay": 1,
}
"""The maximum number of occurrences of each fault kind in one run."""

TERM_ACTIONS: Mapping[str, int] = {"retry payment": 6, "stop retries": 2}
"""The same for the actions that only scenarios with payment terms have."""

LONG_WINDOW_S, SHORT_WINDOW_S = 86_400.0, 15.0
LONG_DELAYS = {"store slow", "freeze"}


@dataclass(frozen=True, slots=True)
class ScheduledFault:
    """A fault that occurs once, `at` seconds after the start. `target`, in [0, 1), selects what it affects."""

    at: float
    kind: str
    duration_s: float
    target: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """The parameters of one simulation run.

    `orders`: order numbers. An order's content is derived from its number and the seed.
    `fault_phase_s`: how long faults are injected.
    `persistent_error_share`: the share of requests that always fail while the service handles all others.
    `key_window_s`: how long services keep idempotency keys. The pipeline assumes a fifth, to allow for late requests.
    `edit_share`: the share of orders that support staff edit.
    `sender`: what ships the parcels; see `domain.process.Policy`.
    `one_capture`: whether the first capture releases the rest of the authorization, and how the pipeline learns this.
        With a single-use token, a second authorization is not possible either.
    `prepaid_share`: the share of orders charged at checkout. A manual resolution cannot record such a charge.
    `pending_share`: the share of operations that complete asynchronously.
    `refund_share`: the share of customers who request a refund after their order closes.
    `own_services`: only the first warehouse uses `sender`. The second has its own service, and a third is a supplier.
    `custom_steps`: the shop's own steps; see `step_scenarios`.
    `bundle_share`: the share of order lines that name a bundle.
    `reports_boxes`: the warehouse services ship in several boxes, and may stop after accepting; see `box_reports`.
    `terms_share`: the share of orders with an immediate capture, and also of those with retries; see `term_scenarios`.
    """

    seed: int
    orders: tuple[int, ...]
    workers: int
    rates: Mapping[str, float]
    plan: tuple[ScheduledFault, ...]
    fault_phase_s: float
    stock: int
    declines: float
    poison: float
    transit_s: float
    key_window_s: float
    passive_staff: bool
    persistent_error_share: float
    edit_share: float
    sender: Literal["carrier", "service", "person"]
    one_capture: Literal["", "in the settings", "in the response", "single-use token"]
    prepaid_share: float
    pending_share: float
    refund_share: float
    own_services: bool
    custom_steps: tuple[PlannedStep, ...] = ()
    bundle_share: float = 0.0
    reports_boxes: bool = False
    terms_share: float = 0.0

    def kinds(self) -> list[str]:
        """Return the enabled fault kinds."""
        return sorted({*self.rates, *(fault.kind for fault in self.plan)})


def scenario_for(seed: int) -> Scenario:
    """Generate the scenario for a seed."""
    rng = seeded_rng(seed, "shape")
    fault_phase_s = rng.choice([5.0, 15.0, 15.0, 40.0, 90.0])
    window_s = rng.choice([LONG_WINDOW_S, LONG_WINDOW_S, SHORT_WINDOW_S])
    terms = seeded_rng(seed, "payment terms")
    scenario = Scenario(
        seed=seed,
        orders=tuple(range(1, rng.choice([2, 4, 5, 6, 8, 10, 12, 15]) + 1)),
        workers=rng.choice([1, 2, 2, 3, 3, 4]),
        rates=_random_rates(rng, window_s),
        plan=_random_plan(rng, fault_phase_s, window_s),
        fault_phase_s=fault_phase_s,
        stock=rng.choice([2, 6, 15, 40, 40]),
        declines=rng.choice([0.0, 0.0, 0.1, 0.4]),
        poison=rng.choice([0.0, 0.0, 0.0, 0.1]),
        transit_s=rng.choice([0.0, 0.0, 0.0, 0.3, 0.6, 1.0, 6.0, 4000.0]),
        key_window_s=window_s,
        passive_staff=rng.random() < 0.3,
        persistent_error_share=rng.choice([0.0, 0.0, 0.0, 0.1, 0.3]),
        edit_share=seeded_rng(seed, "edit share").choice([0.0, 0.0, 0.3, 1.0]),
        sender=rng.choice(["carrier", "service", "service", "person"]),
        one_capture=rng.choice(["", "", "", "in the settings", "in the response", "single-use token"]),
        prepaid_share=rng.choice([0.0, 0.0, 0.4]) if window_s > SHORT_WINDOW_S else 0.0,
        pending_share=rng.choice([0.0, 0.0, 0.1, 0.4]),
        refund_share=rng.choice([0.0, 0.3, 1.0]),
        own_services=rng.random() < 0.3,
        bundle_share=seeded_rng(seed, "bundles").choice([0.0, 0.0, 0.5]),
        reports_boxes=seeded_rng(seed, "boxes").random() < 0.5,
        terms_share=terms.choice([0.0, 0.0, 0.0, 0.5, 0.8]),
    )
    actions = plan_of(terms, fault_phase_s, TERM_ACTIONS) if scenario.terms_share else ()
    return replace(scenario, plan=tuple(sorted((*scenario.plan, *actions), key=lambda fault: fault.at)))


def _random_rates(rng: Random, window_s: float) -> dict[str, float]:
    share = rng.choice([0.0, 0.15, 0.3, 0.5])
    rates = {kind: maximum * rng.choice([0.2, 0.5, 1.0]) for kind, maximum in MAX_RATES.items()}
    enabled = {kind: rate for kind, rate in rates.items() if rng.random() < share}
    return {kind: rate for kind, rate in enabled.items() if _is_compatible(kind, window_s)}


def _is_compatible(kind: str, window_s: float) -> bool:
    """Exclude long pauses when keys expire quickly: a process that outsleeps its key cannot avoid a duplicate call."""
    return window_s > SHORT_WINDOW_S or kind not in LONG_DELAYS


def _random_plan(rng: Random, fault_phase_s: float, window_s: float) -> tuple[ScheduledFault, ...]:
    share = rng.choice([0.2, 0.4, 0.6])
    enabled = {
        kind: maximum
        for kind, maximum in MAX_OCCURRENCES.items()
        if rng.random() < share and _is_compatible(kind, window_s)
    }
    return plan_of(rng, fault_phase_s, enabled)


def plan_of(rng: Random, fault_phase_s: float, kinds: Mapping[str, int]) -> tuple[ScheduledFault, ...]:
    """Schedule each fault kind between once and its maximum number of times."""
    plan = [
        ScheduledFault(rng.uniform(0, fault_phase_s), kind, rng.choice([0.5, 3.0, 12.0, 25.0]), rng.random())
        for kind, maximum in kinds.items()
        for _ in range(rng.randint(1, maximum))
    ]
    return tuple(sorted(plan, key=lambda fault: fault.at))
