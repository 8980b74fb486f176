"""Check the health of the external services.

A check verifies that the service is reachable and accepts Orderwright's credentials. It also reports whether the
service is in test mode.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial

from orderwright.application.pipeline.ports.health_queries import ServiceHealth
from orderwright.application.pipeline.ports.providers import Service
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured, OrderwrightError, Transient
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import (
    SYNC_REQUIRED,
    auth_headers,
    require_parcel_sender,
    require_payment_sync,
)
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.http_endpoints import NO_HEALTH_CHECK
from orderwright.infrastructure.gateways.provider import AdapterContext, ProviderDescription
from orderwright.infrastructure.gateways.responses import Health


class NoHealthCheck(Transient):
    """The service responds, but does not implement `GET /healthz`."""


class HealthCheckForbidden(Misconfigured):
    """The service answers `GET /healthz` with status 403, because it rejects either the token or only that path."""


def health(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> Health:
    """Call `GET /healthz`. Raise `Misconfigured` if authentication fails, or `Transient` on other failures."""
    with closing(ConnectionPool(url, threads=1, deadline_s=timeout_s, headers=headers)) as pool:
        response = pool.get("/healthz")
    if response.status in {401, 403}:
        rejection = HealthCheckForbidden if response.status == 403 else Misconfigured
        raise rejection(
            "the service rejected the token: check `service_token`"
            if headers
            else "the service requires a token: set `service_token`"
        )
    if response.status != 200:
        error = NoHealthCheck if response.status in NO_HEALTH_CHECK else Transient
        raise error(f"the health check returned status {response.status}")
    return Health.parse(response.body)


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


def service_checks(settings: Settings, *, permissions: bool = True) -> dict[str, Callable[[], ServiceHealth]]:
    """Return a read-only check for each individually configured service, by name.

    It verifies that the service is reachable and accepts the credentials. `permissions` can add many requests.
    """
    checks: dict[str, Callable[[], ServiceHealth]] = {}
    for name in providers.SERVICES:
        if choice := str(getattr(settings, f"{name}_service")):
            checks[name] = partial(_check, name, choice, settings, permissions=permissions)
    for warehouse in settings.warehouses:
        if warehouse.has_external_service:
            checks[f"warehouse:{warehouse.id}"] = partial(_check_warehouse, warehouse.id, warehouse.service, settings)
    return checks


def mode(name: Service, settings: Settings) -> str:
    """Return the service's mode: "test", "live" or "" if unreported. Raises if the service is unusable."""
    if provider := providers.load(name, settings):
        with _temporary_adapter(provider, settings) as adapter:
            return mode_of(adapter)
    return _health_of(name, settings).mode or ""


def mode_of(adapter: object) -> str:
    """Return the mode that an adapter reports, or "" if it reports none."""
    try:
        return str(adapter.mode()) if hasattr(adapter, "mode") else ""
    except OrderwrightError:
        raise
    except Exception as error:  # third-party code can raise anything
        raise Transient(f"the adapter's `mode` raised {type(error).__name__}") from error


def lacks_payment_sync(settings: Settings) -> bool:
    """Return whether an HTTP payment service responds and declares checkout tokens, although `sync_payments` is off."""
    try:
        return not settings.sync_payments and bool(_health_of("payment", settings).checkout_prefixes)
    except (Transient, Misconfigured):
        return False


def _health_of(name: str, settings: Settings) -> Health:
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    return health(choice, headers=auth_headers(settings)) if "://" in choice else Health()


@contextmanager
def _temporary_adapter(provider: ProviderDescription, settings: Settings) -> Iterator[object]:
    with ExitStack() as exit_stack:
        context = AdapterContext(settings, exit_stack)
        yield provider.build(context) if provider.may_share_adapter else provider.open(context)


def _check_warehouse(warehouse_id: str, choice: str, settings: Settings) -> ServiceHealth:
    result = _check("warehouse", choice, settings.of_warehouse(warehouse_id), permissions=False)
    return result._replace(name=f"warehouse:{warehouse_id}")


def _check(name: Service, choice: str, settings: Settings, *, permissions: bool) -> ServiceHealth:
    try:
        if provider := providers.load(name, settings):
            return _check_provider(provider, choice, settings, permissions=permissions)
        reported = _health_of(name, settings)
    except OrderwrightError as error:
        return ServiceHealth(name, choice, error=str(error))
    if name == "payment" and reported.checkout_prefixes and not settings.sync_payments:
        return ServiceHealth(name, choice, error=SYNC_REQUIRED)
    return ServiceHealth(name, choice, remark=f"{reported.mode} mode" if reported.mode else "")


def _check_provider(
    provider: ProviderDescription, choice: str, settings: Settings, *, permissions: bool
) -> ServiceHealth:
    with _temporary_adapter(provider, settings) as adapter:
        service_mode = mode_of(adapter)
        require_payment_sync(provider, adapter, settings)
        require_parcel_sender(provider, adapter, settings)
        if problem := provider.check(adapter, settings):
            return ServiceHealth(provider.service, choice, error=problem)
        warning = provider.permissions(adapter) if permissions and provider.permissions else ""
    remark = f"{service_mode} mode" if service_mode else ""
    if provider.is_simulated(settings):
        remark += ", simulated on this host"
    can_read = provider.service == "payment" and hasattr(adapter, "read_payment")
    is_unread = can_read and provider.checkout_prefixes is None and not settings.sync_payments
    return ServiceHealth(provider.service, choice, remark=remark, warning=warning, has_unread_payments=is_unread)
