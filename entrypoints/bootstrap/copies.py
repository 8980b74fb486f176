"""The rule that keeps a database that `orderwright resume --copy` has confirmed away from the shop and its customers.

A copy may use only what is known to be a test: a service that is simulated, reports test mode or makes no request.
Everything else counts as live, including a service that does not answer, a mail server, a shop and a custom step.

Workers and shop connectors apply the rule when they start and again after an outage, because the database can be
replaced while they run. The other readers of providers apply it once, except for `recover`, with which the operator
declares that the database is no copy. Webhook endpoints are not settings, so their query treats them as disabled.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from orderwright.application.back_office.recovery import gate
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways import providers

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.dependency_container import Runtime

REMEDY = f"change or remove these settings (docs/operations/staging.md); {gate.REMEDY_FOR_COPY}"


def refuse_live_settings(runtime: "Runtime") -> None:
    """Raise `Misconfigured` if the database is a copy, and the settings can reach anything live."""
    if runtime.is_dry_run or not runtime.storage.store().restores.is_copy():
        return
    if why := refusal(runtime.settings):
        raise Misconfigured(f"{why}; {REMEDY}")


def refusal(settings: Settings) -> str | None:
    """Return why a copy must not run with these settings, or None."""
    names = ", ".join(dict.fromkeys(_live_settings(settings)))
    return f"this database is a copy, and these settings are not known to be for tests: {names}" if names else None


def _live_settings(settings: Settings) -> Iterator[str]:
    from orderwright.infrastructure.gateways.simulated_services import is_for_tests

    for service, own in providers.configured_services(settings):
        if not is_for_tests(service, own):
            yield f"{service}_service" if getattr(own, f"{service}_service") else "gateway_url"
    if settings.shops:
        yield "shops"
    if settings.custom_steps:
        yield "custom_steps"
