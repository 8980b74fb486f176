"""Find the external services that are simulated or in test mode, and those that are live.

Invented payments and parcels must never reach real providers or shops, so a process classifies the services when it
starts. A service that is down at that time cannot be classified. `SimulationGuard` does that before the first call to
it, and workers mark their requests with a header that makes a simulator refuse them (see `adapter_selection.py`).

A mail server on another host counts as live beside a simulator, but not beside test keys, because a rehearsal with test
keys must check the real emails.
"""

import os
import time
from collections.abc import Callable, Collection, Iterator
from math import inf
from typing import Literal

from orderwright.application.pipeline.ports.health_queries import SimulatedServices
from orderwright.application.pipeline.ports.providers import Service
from orderwright.application.pipeline.settings.startup_settings import DEV_LOCK_FILE, Settings
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.loopback import is_loopback_url
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured, OrderwrightError, StoreUnavailable, Unavailable
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import auth_headers
from orderwright.infrastructure.gateways.health import HealthCheckForbidden, NoHealthCheck, health, mode

_Kind = Literal["simulated", "test", "live", "real", "unknown"]
"""A "live" service has reported that mode. `providers.live_connections` recognizes the keys of built-in providers."""
_KIND_BY_MODE: dict[str, _Kind] = {"live": "live", "test": "test"}
_IN_PROCESS_FAKES = f"{__package__}.inprocess"
ASK_AGAIN_S = 10.0


def find_simulated_services(settings: Settings) -> SimulatedServices:
    """Classify the services. This asks each custom service for its mode, but never a built-in provider or a shop."""
    kinds = list(_classify(settings))

    def of_kind(wanted: _Kind) -> tuple[str, ...]:
        return tuple(dict.fromkeys(service for service, kind in kinds if kind == wanted))

    reported = [f"the live {name} service" for name in of_kind("live") if name in providers.MOVES_MONEY_OR_GOODS]
    live = (*providers.live_connections(settings), *reported)
    mail = ("a real mail server",) if _has_remote_mail_server(settings) else ()
    not_real = dict.fromkeys((*of_kind("simulated"), *of_kind("test")))
    invented = tuple(name for name in not_real if providers.must_be_real(name, settings))
    return SimulatedServices(
        simulated=of_kind("simulated"),
        in_test_mode=of_kind("test"),
        unknown=of_kind("unknown"),
        invented=invented,
        forbidden=tuple(name for name in invented if live or (mail and name in of_kind("simulated"))),
        live_connections=live or mail,
        live_services=(*providers.live_keys(settings), *reported),
    )


def can_mix_live_and_simulated(settings: Settings) -> bool:
    """Return whether the settings alone can be a harmful mix. One service for everything is either live or simulated."""
    services = [
        (name, own) for name, own in providers.configured_services(settings) if name in providers.MOVES_MONEY_OR_GOODS
    ]
    if not any(providers.must_be_real(name, settings) and _may_be_simulated(name, own) for name, own in services):
        return False
    choices = {_choice(name, own) for name, own in services} - {"manual", "none"}
    return len(choices) > 1 or any(providers.live_connections(settings)) or _has_remote_mail_server(settings)


def is_for_tests(name: Service, settings: Settings) -> bool:
    """Return whether the service is known to reach no real money, goods or customer."""
    choice = _choice(name, settings)
    if choice in {"", "manual", "none", "rules"} or choice.startswith(_IN_PROCESS_FAKES):
        return True
    if provider := providers.selected(name, settings):  # a mail server has no test mode
        return name != "mail" and not provider.is_live(settings)
    try:
        if "://" not in choice:
            return mode(name, settings) == "test"
        reported = health(choice, headers=auth_headers(settings))
    except OrderwrightError:
        return False
    return reported.simulated or reported.mode == "test"


class SimulationGuard:
    """Classifies the `unknown` services when they are called. `refuse` raises `Misconfigured` for a harmful result.

    With `may_mix`, a service that still fails its health check gets no call while another one could be its opposite.
    """

    def __init__(
        self,
        settings: Settings,
        unknown: Collection[str],
        refuse: Callable[[SimulatedServices], object],
        *,
        may_mix: bool,
    ) -> None:
        self._settings = settings
        self._unknown = unknown
        self._cleared_until: dict[tuple[str, str], float] = {}
        self._may_mix = may_mix
        self._refuse = refuse

    def __call__(self, request: outside.Request) -> None:
        """Raise `Unavailable` if the request would combine a live service with a simulated one."""
        service = _service_of(request)
        if service is None or service not in self._unknown:
            return
        warehouse = request.service_name if isinstance(request, outside.PickRequest) else ""
        if time.monotonic() >= self._cleared_until.get((service, warehouse), -inf):
            kind = run_blocking(lambda: self._check(service, warehouse))
            self._cleared_until[service, warehouse] = time.monotonic() + ASK_AGAIN_S if kind == "unknown" else inf

    def _check(self, service: Service, warehouse: str) -> _Kind:
        """Check only the called warehouse's health, so that the outage of another one does not stop it."""
        is_configured = any(item.id == warehouse for item in self._settings.warehouses)
        own = self._settings.of_warehouse(warehouse) if is_configured else self._settings
        kind = _kind(service, _choice(service, own), own)
        if kind == "unknown" and not self._may_mix:
            return kind
        found = find_simulated_services(self._settings)
        same_server = {name for name in ("payment", "carrier") if _choice(name, own) == _choice(service, own)}
        suspects = {*found.simulated, *found.in_test_mode, *(set(found.unknown) - same_server - {service})}
        has_counterpart = found.live_connections or any(providers.must_be_real(name, own) for name in suspects)
        if kind == "unknown" and has_counterpart:
            raise Unavailable(
                f"the {service} service fails its health check, so its mode is unknown, and live and simulated "
                "services must not be combined; make its `GET /healthz` (or its adapter's `mode`) succeed, and check "
                "it with `orderwright doctor`"
            )
        try:
            self._refuse(found)
        except (Misconfigured, StoreUnavailable) as error:
            raise Unavailable(str(error)) from None
        return kind


def _service_of(request: outside.Request) -> Service | None:
    if isinstance(request, outside.PaymentRequest):
        return "payment"
    if isinstance(request, outside.ParcelRequest):
        return "carrier"
    return "warehouse" if isinstance(request, outside.PickRequest) else None


def _choice(name: str, settings: Settings) -> str:
    return str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""


def _may_be_simulated(name: str, settings: Settings) -> bool:
    if provider := providers.selected(name, settings):
        return provider.is_simulated(settings) or provider.is_test(settings)
    return _choice(name, settings) not in {"manual", "none"}


def _has_remote_mail_server(settings: Settings) -> bool:
    return providers.selected("mail", settings) is not None and not is_loopback_url(settings.mail_service)


def _classify(settings: Settings) -> Iterator[tuple[str, _Kind]]:
    by_choice: dict[str, _Kind] = {}
    for name, own in providers.configured_services(settings):
        choice = _choice(name, own)
        if choice not in by_choice:
            by_choice[choice] = _kind(name, choice, own)
        yield name, by_choice[choice]


def _kind(name: Service, choice: str, settings: Settings) -> _Kind:
    if provider := providers.selected(name, settings):
        if provider.is_simulated(settings):
            return "simulated"
        return "test" if provider.is_test(settings) else "real"
    if not choice:
        # Without a URL, only `dev` can run workers, and it starts a simulator for them.
        return "simulated" if os.path.exists(settings.data_dir / DEV_LOCK_FILE) else "unknown"  # noqa: PTH110 - it never raises
    try:
        return _reported_kind(name, choice, settings)
    except (NoHealthCheck, HealthCheckForbidden):
        return "real"
    except OrderwrightError:
        return "unknown"


def _reported_kind(name: Service, choice: str, settings: Settings) -> _Kind:
    if choice.startswith(_IN_PROCESS_FAKES):
        return "simulated"
    if "://" not in choice:
        return _KIND_BY_MODE.get(mode(name, settings), "real") if name in providers.MOVES_MONEY_OR_GOODS else "real"
    reported = health(choice, headers=auth_headers(settings))
    if reported.simulated:
        return "simulated"
    return _KIND_BY_MODE.get(reported.mode or "", "real")
