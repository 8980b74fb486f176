"""Build the WSGI application that serves Prometheus metrics for `orderwright web --serve metrics`."""

from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry, make_wsgi_app

from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.infrastructure.monitoring.pipeline_metrics import PipelineCollector, PipelineState

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication


def metrics_application(runtime: Runtime) -> "WSGIApplication":
    """The application only reads the database. It needs neither the broker nor the master key."""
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
