"""Check whether each external service is usable and whether it is in test or live mode."""

from collections.abc import Iterator
from contextlib import ExitStack

from orderwright.application.ports.health_queries import ServiceHealth
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import OrderwrightError
from orderwright.infrastructure.gateways.adapter_selection import Services, auth_headers, load_custom_adapter
from orderwright.infrastructure.gateways.health import health


def served_by_gateway(settings: Settings) -> list[str]:
    """Return the names of the services that use `gateway_url`."""
    return [name for name in ("payment", "carrier", "mail", "risk") if not getattr(settings, f"{name}_service")]


def check_services(settings: Settings) -> Iterator[ServiceHealth]:
    """Check that each individually configured service is reachable and accepts the credentials. Read-only."""
    for name in ("payment", "carrier", "mail", "risk", "warehouse"):
        choice = str(getattr(settings, f"{name}_service"))
        if choice:
            yield _check(name, choice, settings)


def mode(name: str, settings: Settings) -> str:
    """Return the service's mode: "test", "live" or "" if unreported. Raises if the service is unusable."""
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if choice.startswith("smtp"):
        return ""
    if "://" in choice:
        return health(choice, headers=auth_headers(settings)).mode or ""
    if ":" in choice:
        get_mode = getattr(load_custom_adapter(f"{name}_service", choice), "mode", None)
        return str(get_mode()) if get_mode else ""
    with ExitStack() as exit_stack:
        if choice == "easypost":
            return Services(settings, exit_stack).easypost().client.check()
        return Services(settings, exit_stack).stripe().check() if choice == "stripe" else ""


def _check(name: str, choice: str, settings: Settings) -> ServiceHealth:
    try:
        if choice.startswith("smtp"):
            with ExitStack() as exit_stack:
                return ServiceHealth(name, choice, error=Services(settings, exit_stack).mail().check() or "")
        service_mode = mode(name, settings)
        missing = [warehouse.id for warehouse in settings.warehouses if warehouse.id not in settings.ship_from]
        if choice == "easypost" and missing:
            return ServiceHealth(name, choice, error=f"ship_from has no address for warehouse {', '.join(missing)}")
        if choice == "stripe":
            with ExitStack() as exit_stack:
                Services(settings, exit_stack).stripe().check_permissions()
    except OrderwrightError as error:
        return ServiceHealth(name, choice, error=str(error))
    return ServiceHealth(name, choice, remark=f"{service_mode} mode" if service_mode else "")
