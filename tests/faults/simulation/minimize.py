"""Shrink a failing scenario by delta debugging: remove orders, faults and processes while it still fails."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from tests.faults.simulation.run import simulate
from tests.faults.simulation.scenario import Scenario

T = TypeVar("T")
Fails = Callable[[Scenario], bool]
SIMPLIFICATIONS: tuple[Mapping[str, Any], ...] = (
    {"poison": 0.0, "declines": 0.0, "persistent_error_share": 0.0},
    {"transit_s": 0.0},
    {"pending_share": 0.0, "refund_share": 0.0},
    {"one_capture": ""},
    {"edit_share": 0.0},
    {"prepaid_share": 0.0},
    {"reports_boxes": False},
    {"sender": "carrier"},
    {"own_services": False},
)


def fails(scenario: Scenario) -> bool:
    """Return whether the scenario violates an invariant."""
    return bool(simulate(scenario).findings)


def minimize(scenario: Scenario, fails: Fails = fails) -> Scenario:
    """Return the smallest failing scenario found, or the original if it passes or cannot be reduced."""
    if not fails(scenario):
        return scenario
    while (smaller := next(filter(fails, _reductions(scenario)), None)) is not None:
        scenario = smaller
    return scenario


def _reductions(scenario: Scenario) -> Iterator[Scenario]:
    """Yield reduced scenarios, largest reduction first."""
    for orders in _subsets(scenario.orders):
        if orders:
            yield replace(scenario, orders=tuple(orders))
    for kinds in _subsets(sorted(scenario.rates)):
        yield replace(scenario, rates={kind: scenario.rates[kind] for kind in kinds})
    for plan in _subsets(scenario.plan):
        yield replace(scenario, plan=tuple(plan))
    yield from (replace(scenario, custom_steps=tuple(steps)) for steps in _subsets(scenario.custom_steps) if steps)
    if scenario.workers > 1:
        yield replace(scenario, workers=scenario.workers - 1)
    for simpler in SIMPLIFICATIONS:
        if (smaller := replace(scenario, **simpler)) != scenario:
            yield smaller


def _subsets(items: Sequence[T]) -> Iterator[list[T]]:
    """Yield the items with each half removed, then each quarter, and so on down to single items."""
    size = len(items) // 2
    while size >= 1:
        for start in range(0, len(items), size):
            yield [*items[:start], *items[start + size :]]
        size //= 2
    if len(items) == 1:
        yield []


def describe(scenario: Scenario) -> str:
    """Format a scenario for display."""
    rates = ", ".join(f"{kind} {rate:.2%}" for kind, rate in sorted(scenario.rates.items())) or "none"
    plan = "\n".join(
        f"    {fault.at:8.3f} s  {fault.kind} ({fault.duration_s:g} s, {fault.target:.3f})" for fault in scenario.plan
    )
    steps = "".join(f"  {step}\n" for step in scenario.custom_steps)
    return (
        f"orders {scenario.orders}, {scenario.workers} workers, stock {scenario.stock}, "
        f"poison {scenario.poison}, persistent errors {scenario.persistent_error_share}, "
        f"declines {scenario.declines}, pending {scenario.pending_share}, "
        f"refunds {scenario.refund_share}, sent by {scenario.sender}, own services {scenario.own_services}"
        f", boxes {scenario.reports_boxes}"
        f", edits {scenario.edit_share}, prepaid {scenario.prepaid_share}, one capture: {scenario.one_capture or 'no'}\n"
        f"{steps}  random: {rates}\n  planned:\n{plan or '    nothing'}"
    )
