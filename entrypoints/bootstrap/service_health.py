"""Whether each service can be used, and whether what it does is real."""

from collections.abc import Iterator
from contextlib import ExitStack

from orderwright.application.ports.diagnosis import Checked
from orderwright.application.settings.model import Settings
from orderwright.domain.errors import OrderwrightError
from orderwright.entrypoints.bootstrap.services import Services, made_by, proof
from orderwright.infrastructure.gateways.health import health


def served_by_gateway(settings: Settings) -> list[str]:
    """The services that `gateway_url` stands for."""
    return [name for name in ("payment", "carrier", "mail", "risk") if not getattr(settings, f"{name}_service")]


def checked(settings: Settings) -> Iterator[Checked]:
    """Ask each of the others whether it is there, and takes us; nothing is changed there."""
    for name in ("payment", "carrier", "mail", "risk", "warehouse"):
        choice = str(getattr(settings, f"{name}_service"))
        if choice:
            yield _check(name, choice, settings)


def mode(name: str, settings: Settings) -> str:
    """`test` or `live`, or nothing if it does not say so. Raises what keeps it from being used."""
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if choice.startswith("smtp"):
        return ""
    if "://" in choice:
        return health(choice, headers=proof(settings)).mode or ""
    if ":" in choice:
        tell = getattr(made_by(f"{name}_service", choice), "mode", None)
        return str(tell()) if tell else ""
    with ExitStack() as opened:
        return Services(settings, opened).stripe().check() if choice == "stripe" else ""


def _check(name: str, choice: str, settings: Settings) -> Checked:
    try:
        if choice.startswith("smtp"):
            with ExitStack() as opened:
                return Checked(name, choice, trouble=Services(settings, opened).mail().check() or "")
        told = mode(name, settings)
    except OrderwrightError as error:
        return Checked(name, choice, trouble=str(error))
    return Checked(name, choice, remark=f"{told} mode" if told else "")
