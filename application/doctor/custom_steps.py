"""The health check that finds open orders whose custom steps no longer exist in the code."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from orderwright.application.custom_steps.definition import CustomStep, load_steps
from orderwright.application.custom_steps.queries import open_orders
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import OrderDiagnosis
from orderwright.application.ports.store import EventReader
from orderwright.domain.errors import Misconfigured
from orderwright.domain.process import OrderView

CHECK = "custom steps"


def examine(store: EventReader, diagnosis: OrderDiagnosis, paths: Sequence[str]) -> Iterator[Finding]:
    """Compare the steps of open orders with those that `paths`, the setting `custom_steps`, names."""
    try:
        steps = load_steps(paths)
    except Misconfigured as error:
        fix = "correct the setting, or run this command where the workers' code is installed"
        yield Finding.warn(CHECK, str(error), fix=fix)
        return
    orders = open_orders(store, diagnosis.orders_with_custom_steps)
    missing = Counter(name for view in orders for name in _missing_functions(view, steps))
    if missing:
        listed = ", ".join(f"{name} ({count} open order(s))" for name, count in sorted(missing.items()))
        fix = (
            "keep a step in the setting custom_steps until its orders are closed; `when=lambda order: False` retires it"
        )
        yield Finding.warn(CHECK, f"orders may need code that no longer exists: {listed}", fix=fix)
    elif steps:
        yield Finding.ok(CHECK, ", ".join(steps))


def _missing_functions(view: OrderView, steps: Mapping[str, CustomStep]) -> Iterator[str]:
    """Yield finished steps too, because a cancellation undoes them and an address change may repeat them."""
    for planned in view.process.custom_steps.planned:
        step = steps.get(planned.name)
        if (planned.has_run and not (step and step.run)) or (planned.has_undo and not (step and step.undo)):
            yield planned.name
