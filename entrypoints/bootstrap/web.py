"""Build the backend of the HTTP API and of `Client`, and the application that serves Prometheus metrics."""

from collections.abc import Callable, Sequence
from functools import partial
from threading import RLock
from typing import TYPE_CHECKING, TypeVar

from orderwright.application.api.context import Backend
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.entrypoints.bootstrap.processes import intake
from orderwright.infrastructure.postgres.api_tokens import ApiTokens
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.idempotency_keys import PostgresIdempotencyKeys
from orderwright.infrastructure.postgres.web_users import WebUsers

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

    from orderwright.application.shipping.label_and_slip_batches import PrintBatchBuilder

__all__ = ["ApiTokens", "api_backend", "api_tokens"]

T = TypeVar("T")


def api_backend(runtime: Runtime, *, has_pipeline_settings: bool = True) -> Backend:
    """Connect to the database and return a thread-safe backend that closes with the runtime.

    An application may have only the database URL. The backend then ignores the default value of `warehouses`, which may
    differ from the setting that the workers use.
    """
    knows_warehouses = has_pipeline_settings or "warehouses" in runtime.settings.model_fields_set
    storage, lock = runtime.storage, RLock()
    keys, database = _once(lock, storage.key_store), _once(lock, partial(_database, runtime))

    def pseudonyms(customer_id: str) -> list[str]:
        lookup = keys().lookup(CustomerIdentity(customer_id=customer_id))
        return sorted(row.owner for row in storage.person_keys().of_person(lookup))

    def log_data_access(actor: str, subjects: Sequence[str]) -> None:
        WebUsers(database()).log_data_access(actor, subjects)

    def print_batches() -> "PrintBatchBuilder":
        from orderwright.application.shipping.label_and_slip_batches import PrintBatchBuilder

        return PrintBatchBuilder(runtime.queries.pick_list, storage.label_documents(), log_data_access)

    return Backend(
        store=storage.store(),
        models=storage.read_models(),
        tracking_url=runtime.queries.tracking_url(),
        warehouses=[warehouse.id for warehouse in runtime.settings.warehouses] if knows_warehouses else (),
        open_feed=runtime.open_feed,
        keys=keys,
        pseudonyms=pseudonyms,
        intake=_once(lock, partial(intake, runtime)),
        handler=_once(lock, runtime.handler),
        dead_letters=_once(lock, runtime.dead_letter_manager),
        labels=_once(lock, storage.label_documents),
        idempotency_keys=lambda: PostgresIdempotencyKeys(database()),
        log_data_access=log_data_access,
        print_batches=_once(lock, print_batches),
    )


def api_tokens(runtime: Runtime) -> ApiTokens:
    """Open the token store, which closes with the runtime."""
    return ApiTokens(_database(runtime))


def _database(runtime: Runtime) -> Database:
    database = Database(runtime.storage.migrated_dsn(), application="orderwright api", size=2)
    runtime.on_close(database.close)
    return database


def _once(lock: RLock, build: Callable[..., T]) -> Callable[..., T]:
    """Cache a factory's results. Builds hold the lock, because the factories of `Runtime` are not thread-safe."""
    built: dict[tuple[str, ...], T] = {}

    def get(*arguments: str) -> T:
        if arguments not in built:
            with lock:
                if arguments not in built:
                    built[arguments] = build(*arguments)
        return built[arguments]

    return get


def metrics_application(runtime: Runtime) -> "WSGIApplication":
    """The application only reads the database. It needs neither the broker nor the master key."""
    from prometheus_client import CollectorRegistry, make_wsgi_app

    from orderwright.infrastructure.monitoring.pipeline_metrics import PipelineCollector, PipelineState

    store, projections = runtime.storage.store(), runtime.storage.projections()
    attention, live = runtime.queries.attention, runtime.live_settings.watcher()

    def read() -> PipelineState:
        return PipelineState(
            orders=attention.models.counts(),
            steps=store.by_step(),
            paused=live.current().paused,
            breakers=attention.breakers.view(),
            attention=attention.counts(),
            projections=projections.status(None),
            incoming_webhook_lag_s=store.webhooks.lag_s(),
            webhook_endpoints=store.outgoing_webhooks.statuses(),
        )

    registry = CollectorRegistry()
    registry.register(PipelineCollector(read, runtime.storage.outbox()))
    return make_wsgi_app(registry)
