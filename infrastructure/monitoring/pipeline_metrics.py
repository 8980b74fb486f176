"""Prometheus metrics for the whole order pipeline. This module queries the database when Prometheus scrapes them.

The queries read precomputed totals and the rows for unfinished work. They never scan finished orders, so they stay fast
as the order history grows.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from orderwright.application.pipeline.breakers.model import Outage, State
from orderwright.application.pipeline.breakers.operator_actions import BreakerView
from orderwright.application.pipeline.intake.outbox_interface import Outbox
from orderwright.application.pipeline.ports.event_feed import SubscriptionStatus
from orderwright.application.pipeline.ports.outgoing_webhooks import EndpointStatus
from orderwright.application.pipeline.ports.shop_store import ShopHealth
from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.application.support.concurrency.ttl_cache import TtlCache
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.jobs import Step, StepQueueStats
from orderwright.domain.process.steps.definitions import DEPENDENCY

log = get_logger()

CACHE_S = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class PipelineState:
    """The query results of one scrape."""

    orders: Mapping[str, int]
    steps: Sequence[StepQueueStats]
    paused: frozenset[Step]
    breakers: Sequence[BreakerView]
    outages: Mapping[str, Outage]
    attention: Mapping[Kind, int]
    projections: Sequence[ProjectionStatus]
    subscriptions: Sequence[SubscriptionStatus]
    incoming_webhook_lag_s: float
    webhook_endpoints: Sequence[EndpointStatus]
    shops: Sequence[ShopHealth]


class PipelineCollector(Collector):
    """Collects the pipeline metrics. Concurrent scrapes share one database read.

    If the read fails, the collector exports only `orderwright_database_up`.
    """

    def __init__(self, read: Callable[[], PipelineState], outbox: Outbox | None = None) -> None:
        self._outbox = outbox
        self._read = read
        self._lock = threading.Lock()
        self._cached = TtlCache(CACHE_S, self._load)

    def collect(self) -> Iterable[Metric]:
        with self._lock:
            return self._cached()

    def _load(self) -> list[Metric]:
        metrics: list[Metric] = []
        try:
            state = self._read()
        except OrderwrightError as error:
            log.warning("cannot read the pipeline metrics", reason=str(error))
        else:
            metrics = [*_orders(state), *_jobs(state), *_breakers(state), *_projections(state), *_webhooks(state)]
            metrics += _subscriptions(state)
            metrics += _shops(state.shops)
            metrics += _outbox(self._outbox) if self._outbox else []
        return [_gauge("database_up", "Whether the metrics queries succeeded.", "", [(bool(metrics),)]), *metrics]


def _orders(state: PipelineState) -> Iterator[Metric]:
    yield CounterMetricFamily("orderwright_orders_accepted", "Accepted orders.", sum(state.orders.values()))
    yield _gauge("orders", "Orders in each stage.", "stage", state.orders.items())
    yield _gauge("dead_letters", "Open dead letters.", "", [(state.attention.get(Kind.DEAD_LETTER, 0),)])
    items = [(kind, state.attention.get(kind, 0)) for kind in Kind]
    yield _gauge("attention_items", "Items that need an operator's attention.", "kind", items)


def _jobs(state: PipelineState) -> Iterator[Metric]:
    queues = {step: StepQueueStats(step, 0, 0, 0, 0, 0.0) for step in Step} | {row.step: row for row in state.steps}
    counts = [
        (step, name, count)
        for step, row in queues.items()
        for name, count in (("due", row.due), ("running", row.running), ("scheduled", row.later), ("dead", row.dead))
    ]
    ages = [
        (step, service, wait_s)
        for step, row in queues.items()
        for service, wait_s in row.waits_by_service(DEPENDENCY.get(step, "none")).items()
    ]
    paused = [(step, step in state.paused) for step in Step]
    yield _gauge("jobs", "Jobs in the queue.", "step state", counts)
    yield _gauge("oldest_due_job_age_seconds", "How long the oldest due job has waited.", "step service", ages)
    yield _gauge("step_paused", "Whether an operator paused the step.", "step", paused)


def _breakers(state: PipelineState) -> Iterator[Metric]:
    states = [(breaker.dependency, name, breaker.state is name) for breaker in state.breakers for name in State]
    forced = [(breaker.dependency, breaker.forced) for breaker in state.breakers]
    yield _gauge("breaker_state", "Whether the circuit breaker is in this state.", "service state", states)
    yield _gauge("breaker_forced", "Whether an operator overrides the circuit breaker.", "service", forced)
    waiting = {breaker.dependency: 0 for breaker in state.breakers}
    waiting |= {service: outage.jobs for service, outage in state.outages.items()}
    yield _gauge(
        "outage_jobs", "Jobs that wait for a failing service with a closed breaker.", "service", waiting.items()
    )


def _projections(state: PipelineState) -> Iterator[Metric]:
    seconds = [(model.name, model.lag_s) for model in state.projections]
    events = [(model.name, model.lag_events) for model in state.projections]
    stopped = [(model.name, model.state == "stopped") for model in state.projections]
    yield _gauge("projection_lag_seconds", "Age of the oldest unprocessed event.", "projection", seconds)
    yield _gauge("projection_lag_events", "Positions from the first unread event on.", "projection", events)
    yield _gauge("projection_stopped", "Whether an error stopped the projection.", "projection", stopped)


def _subscriptions(state: PipelineState) -> Iterator[Metric]:
    statuses = [status for status in state.subscriptions if not status.is_internal]
    seconds = [(status.name, status.lag_s) for status in statuses]
    limits = [(status.name, status.max_lag_s) for status in statuses]
    events = [(status.name, status.lag) for status in statuses]
    failing = [(status.name, bool(status.error)) for status in statuses]
    yield _gauge("subscription_lag_seconds", "Age of the oldest unread event.", "subscription", seconds)
    yield _gauge("subscription_max_lag_seconds", "The lag that is still normal.", "subscription", limits)
    yield _gauge("subscription_lag_events", "Positions from the first unread event on.", "subscription", events)
    yield _gauge("subscription_failing", "Whether the handler fails on an event.", "subscription", failing)


def _webhooks(state: PipelineState) -> Iterator[Metric]:
    incoming = [(state.incoming_webhook_lag_s,)]
    endpoints = [(str(endpoint.id), endpoint) for endpoint in state.webhook_endpoints]  # URLs can contain secrets
    lags = [(label, endpoint.lag_s) for label, endpoint in endpoints]
    enabled = [(label, endpoint.enabled) for label, endpoint in endpoints]
    counts = [(label, "pending", endpoint.pending) for label, endpoint in endpoints]
    counts += [(label, "failed", endpoint.failed) for label, endpoint in endpoints]
    yield _gauge("incoming_webhook_lag_seconds", "Age of the oldest unprocessed incoming webhook.", "", incoming)
    yield _gauge("outgoing_webhook_lag_seconds", "Age of the oldest undelivered event.", "endpoint_id", lags)
    yield _gauge("outgoing_webhook_enabled", "Whether the endpoint is enabled.", "endpoint_id", enabled)
    yield _gauge("outgoing_webhook_deliveries", "Undelivered webhooks.", "endpoint_id state", counts)


def _shops(shops: Sequence[ShopHealth]) -> Iterator[Metric]:
    lags = [(shop.name, shop.lag_s) for shop in shops]
    backlogs = [(shop.name, shop.backlog) for shop in shops]
    problems = [(shop.name, shop.problems) for shop in shops]
    failing = [(shop.name, bool(shop.error or shop.stock_error)) for shop in shops]
    yield _gauge("shop_lag_seconds", "Age of the last complete poll or of the oldest overdue read.", "shop", lags)
    yield _gauge("shop_backlog_orders", "Orders that are due to be read from the shop.", "shop", backlogs)
    yield _gauge("shop_problem_orders", "Orders that cannot be synchronized.", "shop", problems)
    yield _gauge("shop_failing", "Whether the last pass or stock publication failed.", "shop", failing)


def _outbox(outbox: Outbox) -> list[Metric]:
    """Query the application's database. Its outage does not affect the other metrics."""
    metrics = []
    try:
        pending, age = outbox.backlog()
    except OrderwrightError as error:
        log.warning("cannot read the outbox metrics", reason=str(error))
    else:
        metrics = [
            _gauge("outbox_pending_orders", "Orders that wait in the outbox.", "", [(pending,)]),
            _gauge("outbox_lag_seconds", "Age of the oldest pending order.", "", [(age.total_seconds(),)]),
        ]
    return [_gauge("outbox_up", "Whether the outbox query succeeded.", "", [(bool(metrics),)]), *metrics]


def _gauge(name: str, description: str, labels: str, rows: Iterable[tuple[*tuple[str, ...], float]]) -> Metric:
    """Build a gauge. `labels` is separated by spaces, and each row holds the label values followed by the value."""
    gauge = GaugeMetricFamily(f"orderwright_{name}", description, labels=labels.split())
    for *label_values, value in rows:
        gauge.add_metric([str(label) for label in label_values], value)
    return gauge
