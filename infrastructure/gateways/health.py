"""Check the health of the external services.

A check verifies that the service is reachable and accepts Orderwright's credentials. It also reports whether the
service is in test mode.
"""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing

from pydantic import ValidationError

from orderwright.application.ports.health_queries import ServiceHealth
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured, OrderwrightError, Transient
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import auth_headers, custom_adapter
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.provider import AdapterContext
from orderwright.infrastructure.gateways.responses import Health


def health(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> Health:
    """Call `GET /healthz`. Raise `Misconfigured` if authentication fails, or `Transient` on other failures."""
    with closing(ConnectionPool(url, threads=1, deadline_s=timeout_s, headers=headers)) as pool:
        response = pool.get("/healthz")
    if response.status in {401, 403}:
        raise Misconfigured(
            "the service rejected the token: check `service_token`"
            if headers
            else "the service requires a token: set `service_token`"
        )
    if response.status != 200:
        raise Transient(f"the health check returned status {response.status}")
    try:
        return Health.model_validate_json(response.body)
    except ValidationError:
        return Health()  # reachable, but the mode is unknown


def health_error(url: str, *, headers: Mapping[str, str] | None = None) -> str | None:
    """Return the reason why the service is unusable, or None if it is healthy."""
    try:
        health(url, headers=headers)
    except (Transient, Misconfigured) as error:
        return str(error)
    return None


def served_by_gateway(settings: Settings) -> list[str]:
    """Return the names of the services that use `gateway_url`."""
    return [name for name in ("payment", "carrier", "mail", "risk") if not getattr(settings, f"{name}_service")]


def check_services(settings: Settings) -> Iterator[ServiceHealth]:
    """Check that each individually configured service is reachable and accepts the credentials. Read-only."""
    for name in ("payment", "carrier", "mail", "risk", "warehouse"):
        choice = str(getattr(settings, f"{name}_service"))
        if choice:
            yield _check(name, choice, settings)
    for warehouse in settings.warehouses:
        if warehouse.has_external_service:
            own = _check("warehouse", warehouse.service, settings.of_warehouse(warehouse.id))
            yield own._replace(name=f"warehouse:{warehouse.id}")


def mode(name: str, settings: Settings) -> str:
    """Return the service's mode: "test", "live" or "" if unreported. Raises if the service is unusable."""
    if provider := providers.selected(name, settings):
        with ExitStack() as exit_stack:
            return provider.mode(AdapterContext(settings, exit_stack))
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if "://" in choice:
        return health(choice, headers=auth_headers(settings)).mode or ""
    if ":" in choice:
        get_mode = getattr(custom_adapter(f"{name}_service", choice), "mode", None)
        return str(get_mode()) if get_mode else ""
    return ""


def _check(name: str, choice: str, settings: Settings) -> ServiceHealth:
    try:
        service_mode = mode(name, settings)
        provider = providers.selected(name, settings)
        with ExitStack() as exit_stack:
            if provider and (problem := provider.check(AdapterContext(settings, exit_stack))):
                return ServiceHealth(name, choice, error=problem)
            warning = provider.warning(AdapterContext(settings, exit_stack)) if provider else ""
    except OrderwrightError as error:
        return ServiceHealth(name, choice, error=str(error))
    remark = f"{service_mode} mode" if service_mode else ""
    if provider and provider.is_simulated(settings):
        remark += ", simulated on this host"
    return ServiceHealth(name, choice, remark=remark, warning=warning)
