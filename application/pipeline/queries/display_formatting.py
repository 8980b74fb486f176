"""Format values for the CLI and the dashboard: durations, amounts, pipeline step names and service names."""

from collections.abc import Mapping

from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.definitions import DEFINITIONS
from orderwright.domain.values import Money
from orderwright.domain.values import format_money as money

STEPS: Mapping[str, str] = {step.value: definition.description for step, definition in DEFINITIONS.items()}
"""A verb phrase that describes each step."""
SERVICES: Mapping[str, str] = {
    "risk": "the risk service",
    "payment": "the payment gateway",
    "carrier": "the carrier",
    "warehouse": "the warehouse service",
    "mail": "the mail service",
}

_UNITS = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))


def describe_service(dependency: str) -> str:
    """Return a noun phrase for the service behind a circuit breaker."""
    kind, _, name = dependency.partition(":")
    named = {"step": f"the custom step {name}", "shop": f"the shop {name}", "warehouse": f"the warehouse {name}"}
    return SERVICES.get(dependency) or named.get(kind, dependency)


def describe_step(step: str, dependency: str) -> str:
    """Return a verb phrase for a job. The dependency of a custom step's job names that step."""
    kind, _, name = dependency.partition(":")
    if kind == "step":
        return f"{'undo' if step == Step.UNDO else 'run'} the step {name}"
    return STEPS.get(step, f"run the job {step}")


def format_duration(seconds: float | None) -> str:
    """Format a duration in its two largest units, such as "2 h 5 min"."""
    total = int(seconds or 0)
    for index, (unit, size) in enumerate(_UNITS):
        if total >= size:
            rest = [f"{total % size // smaller} {name}" for name, smaller in _UNITS[index + 1 : index + 2]]
            return " ".join([f"{total // size} {unit}", *[part for part in rest if not part.startswith("0 ")]])
    return "0 s"


def counted(count: int, noun: str) -> str:
    """Format a count with a noun whose plural ends in "s", such as "1 order" or "2 orders"."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def spaced(name: str) -> str:
    """Replace the underscores in an identifier with spaces."""
    return name.replace("_", " ")


def in_words(text: str) -> str:
    """Spell a name such as `laser-engraving` as separate words."""
    return spaced(text).replace("-", " ")


def format_money(amount: int, currency: str) -> str:
    """Format an amount given in minor units."""
    return money(Money(amount=amount, currency=currency))
