"""The rule that keeps simulated and test services away from a database with real orders. `copies.py` has the reverse.

A worker records that its database is live, and nothing removes that record. A worker is live if a payment, carrier or
warehouse service has a live key or reports live mode. Outside development, it is also live if none of them is simulated,
in test mode or not answering. That covers a shop whose staff buy the labels, and whose own gateway reports no mode.

A worker applies the rule before it takes a lease, and when a service that was down first answers. Each claim also
returns the record, so a test worker that was already running starts no job after the first live worker has registered.
"""

from typing import TYPE_CHECKING

from orderwright.application.pipeline.ports.health_queries import SimulatedServices
from orderwright.application.pipeline.settings.development import is_development
from orderwright.application.pipeline.settings.startup_settings import DEMO_LOCK_FILE
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways import providers

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.dependency_container import Runtime

log = get_logger()

_ON_A_COPY = "To test on a copy of it, follow docs/operations/staging.md"


def is_live(runtime: "Runtime") -> bool:
    """Return whether a live worker has used the database, and no operator has confirmed that this is a copy."""
    store = runtime.storage.store()
    return store.read_live() and not store.restores.is_copy()


def refuse_development(runtime: "Runtime") -> None:
    """Raise `Misconfigured` if the database is live, or the workers of `dev` would make it so."""
    if live := runtime.gateway.simulated_services().live_services:
        raise Misconfigured(f"`dev` does not run with {' and '.join(live)}: use test services, or `orderwright run`")
    if is_live(runtime):
        raise Misconfigured(
            "this database is live, and `dev` would invent payments and parcels for its orders: unset DATABASE_URL or "
            f"choose another --data-dir. {_ON_A_COPY}"
        )


class LiveRule:
    """Applies the rule to the services of one process. With `records`, that process can make the database live."""

    def __init__(self, runtime: "Runtime", *, records: bool) -> None:
        self._runtime = runtime
        self._records = records
        self._services: SimulatedServices | None = None
        self._is_copy = False

    def admit(self, services: SimulatedServices) -> bool:
        """Raise `Misconfigured` if the services must not use the database. Return whether it is live."""
        self._services = services
        if services.live_services:
            self._require_production_storage(" and ".join(services.live_services))
        if self._runtime.is_dry_run:  # the record may need a pending migration
            return False
        store = self._runtime.storage.store()
        if self._records and self._are_live(services) and store.record_live():
            log.info("the database is now live, so it refuses `dev` and simulated or test services")
        self._is_copy = store.restores.is_copy()
        is_live = store.read_live() and not self._is_copy
        if is_live:
            refuse_invented(services)
        return is_live

    def repeat(self) -> None:
        """Apply the rule again, because the database may have been restored or become live."""
        if self._services:
            self.admit(self._services)

    def excludes_worker(self) -> bool:
        """Return whether the latest claim has shown that `repeat` will raise."""
        has_invented = self._services is not None and bool(self._services.invented)
        return has_invented and self._runtime.storage.store().was_live and not self._is_copy

    def _are_live(self, services: SimulatedServices) -> bool:
        unproven = {*services.simulated, *services.in_test_mode, *services.unknown} & providers.MOVES_MONEY_OR_GOODS
        return bool(services.live_services) or not (unproven or is_development(self._runtime.settings))

    def _require_production_storage(self, live: str) -> None:
        settings = self._runtime.settings
        if not (settings.master_key or settings.previous_master_key):
            raise Misconfigured(
                f"`master_key` is required with {live}, because everyone knows the key for development. Create one with "
                "`orderwright customers master-key`, and set ORDERWRIGHT_MASTER_KEY or `master_key_file` to it. If the "
                "database has orders, then run `orderwright customers rewrap`"
            )
        if settings.database_url is None and (settings.data_dir / DEMO_LOCK_FILE).exists():
            raise Misconfigured(
                f"{live} must not use the demo's database, which the next demo deletes: set DATABASE_URL, or choose "
                "another --data-dir"
            )


def refuse_invented(services: SimulatedServices) -> None:
    """Raise `Misconfigured` if the services would invent payments or parcels for the orders of a live database."""
    if names := ", ".join(services.invented):
        raise Misconfigured(
            f"this database is live, but these services are simulated or in test mode: {names}. Use the shop's live "
            f"settings, or accept the risk and add {names} to `allow_simulated`. {_ON_A_COPY}"
        )
