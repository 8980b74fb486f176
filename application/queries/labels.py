"""Plain words for what the program has names for, in commands and on pages."""

from collections.abc import Mapping

from orderwright.domain.amounts import money
from orderwright.domain.process.steps.definitions import DEFINITIONS
from orderwright.domain.values import Money

STEPS: Mapping[str, str] = {step.value: definition.description for step, definition in DEFINITIONS.items()}
"""What a step does."""
SERVICES: Mapping[str, str] = {
    "risk": "the risk service",
    "payment": "the payment gateway",
    "carrier": "the carrier",
    "warehouse": "the warehouse service",
    "mail": "the mail service",
}

_UNITS = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))


def format_duration(seconds: float | None) -> str:
    """A duration in its greatest unit and the next one: nobody counts the seconds of hours."""
    left = int(seconds or 0)
    for place, (unit, size) in enumerate(_UNITS):
        if left >= size:
            rest = [f"{left % size // smaller} {name}" for name, smaller in _UNITS[place + 1 : place + 2]]
            return " ".join([f"{left // size} {unit}", *[one for one in rest if not one.startswith("0 ")]])
    return "0 s"


def spaced(name: str) -> str:
    """A name of the program as people write it."""
    return name.replace("_", " ")


def format_money(amount: int, currency: str) -> str:
    """Format an amount given in minor units."""
    return money(Money(amount=amount, currency=currency))
