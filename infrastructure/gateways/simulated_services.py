"""Find the external services that are simulated.

Invented payments and parcels must never reach real providers or shops, so a process looks for simulated services
once, when it starts. A simulator that is down at that time cannot be recognized, so workers also mark their requests
with a header that makes the simulator refuse them (see `adapter_selection.py`).
"""

import os
from collections.abc import Iterator
from typing import Literal

from orderwright.application.ports.health_queries import SimulatedServices
from orderwright.application.settings.startup_settings import DEV_LOCK_FILE, Settings
from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import auth_headers
from orderwright.infrastructure.gateways.health import (
    health,
)

_Kind = Literal["simulated", "real", "unknown"]
_IN_PROCESS_FAKES = f"{__package__}.inprocess"


def find_simulated_services(settings: Settings) -> SimulatedServices:
    """Classify the services. This calls `GET /healthz` of each service URL, but never a built-in provider or a shop."""
    kinds = list(_classify(settings))
    simulated = tuple(dict.fromkeys(service for service, kind in kinds if kind == "simulated"))
    return SimulatedServices(
        simulated=simulated,
        unknown=tuple(dict.fromkeys(service for service, kind in kinds if kind == "unknown")),
        forbidden=tuple(service for service in simulated if providers.forbids_simulator(service, settings)),
        live_connections=tuple(providers.live_connections(settings)),
    )


def _classify(settings: Settings) -> Iterator[tuple[str, _Kind]]:
    services = [(name, settings) for name in ("payment", "carrier", "mail", "risk")]
    warehouses = [settings.of_warehouse(warehouse.id) for warehouse in settings.warehouses]
    services += [("warehouse", own) for own in warehouses if own.warehouse_service]
    by_url: dict[str, _Kind] = {}
    for name, own in services:
        choice = str(getattr(own, f"{name}_service")) or own.gateway_url
        if provider := providers.selected(name, own):
            yield name, "simulated" if provider.is_simulated(own) else "real"
        elif not choice:
            # Without a URL, only `dev` can run workers, and it starts a simulator for them.
            yield name, "simulated" if os.path.exists(own.data_dir / DEV_LOCK_FILE) else "unknown"  # noqa: PTH110 - it never raises
        elif "://" in choice:
            if choice not in by_url:
                by_url[choice] = _kind_at(choice, own)
            yield name, by_url[choice]
        else:
            yield name, "simulated" if choice.startswith(_IN_PROCESS_FAKES) else "real"


def _kind_at(url: str, settings: Settings) -> _Kind:
    try:
        return "simulated" if health(url, headers=auth_headers(settings)).simulated else "real"
    except (Transient, Misconfigured):
        return "unknown"
