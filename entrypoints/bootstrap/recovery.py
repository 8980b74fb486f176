"""Build what `orderwright recover` needs, and what a worker needs to repeat erasures after a detected restore."""

import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import chain

import structlog

from orderwright.application.dead_letters.action_types import Operator
from orderwright.application.engine.job_queue_repair import Progress
from orderwright.application.recovery.orders import OrderRecovery
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.outside import Answer, FindLostCalls, ListedCall
from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.entrypoints.bootstrap.process_config import warehouses
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.in_memory_shipment_ids import MemoryShipments
from orderwright.infrastructure.gateways.lost_calls import LabelHistory, PaymentHistory, services_without_history
from orderwright.infrastructure.gateways.payment_ledger import NoLedger
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.restored_database import Credentials, advance_counters, list_credentials
from orderwright.infrastructure.postgres.restores import PostgresRestores
from orderwright.infrastructure.postgres.web_users import WebUsers

__all__ = ["Credentials", "order_recovery", "reset_access", "restore_log", "start_repeating_erasures"]

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class ProviderRecords:
    """Implements `Providers` with the configured adapters."""

    runtime: Runtime
    router: GatewayRouter
    gateway: DecryptingGateway

    def list_payments(self, since: datetime) -> Iterable[ListedCall] | None:
        if isinstance(self.router.payments, PaymentHistory):
            return self.router.payments.list_calls(since)
        if not self.runtime.gateway.statement_url:
            return None
        pages = self.runtime.gateway.statement(None)
        try:
            first = next(pages)
        except NoLedger:
            return None
        return (
            ListedCall(
                key=entry.key, operation=entry.operation, reference=entry.reference, amount=entry.amount, at=entry.at
            )
            for entry in chain(first, chain.from_iterable(pages))
            if entry.at >= since
        )

    def list_labels(self, since: datetime) -> Iterable[ListedCall]:
        return self.router.carrier.list_calls(since) if isinstance(self.router.carrier, LabelHistory) else ()

    def find(self, request: FindLostCalls) -> Answer:
        return self.gateway.call(request, inquire_first=False, before_acting=lambda: None)

    def without_history(self, controls: Mapping[str, str]) -> Iterator[str]:
        return services_without_history(self.router, controls)


def order_recovery(runtime: Runtime, actor: str, on_progress: Progress, *, dry_run: bool) -> OrderRecovery:
    """Build the comparison of all orders. A dry run stores neither label files nor the carrier's shipment IDs."""
    storage, store = runtime.storage, runtime.storage.store()
    store.records_new_timelines = not dry_run
    router = runtime.gateway.router(store.payment_bindings, MemoryShipments() if dry_run else store.carrier_shipments)
    handler = runtime.handler(dry_run=dry_run)
    key_store = storage.unchecked_key_store() if dry_run else storage.key_store()
    gateway = DecryptingGateway(router, key_store, None if dry_run else storage.label_files())
    return OrderRecovery(
        handler=handler,
        providers=ProviderRecords(runtime, router, gateway),
        warehouses=warehouses(runtime.settings),
        actor=actor,
        dry_run=dry_run,
        on_progress=on_progress,
    )


def restore_log(runtime: Runtime) -> PostgresRestores:
    """Return the database's record of restores and failovers."""
    return runtime.storage.store().restores


def reset_access(runtime: Runtime, *, dry_run: bool) -> Credentials:
    """End all logins and advance the counters, unless `dry_run`. Return who has access to the restored database."""
    database = Database(runtime.storage.migrated_dsn(), application="orderwright recover", size=1)
    runtime.on_close(database.close)
    if not dry_run:
        advance_counters(database)
        WebUsers(database).delete_all_sessions()
    return list_credentials(database)


def start_repeating_erasures(runtime: Runtime) -> None:
    """Repeat the erasures in a background thread, if a restore or failover that nobody has handled may have undone one."""
    restores = restore_log(runtime)

    def repeat(since: datetime, at: datetime) -> None:
        try:
            if any(since <= entry.at <= at for entry in runtime.customers.erasure_log().entries()):
                result = runtime.customers.repeat_erasures(Operator(by="recovery", reason="database restored"))
                log.warning("repeated erasures after a restore", count=result.customers, advice=[*result.warnings()])
                restores.mark_erasures_repeated(at)
        except (OrderwrightError, OSError) as error:
            log.warning("cannot repeat erasures after a restore; run `orderwright recover`", reason=str(error))

    if period := restores.erasures_to_repeat():
        threading.Thread(target=repeat, args=period, name="repeat-erasures", daemon=True).start()
