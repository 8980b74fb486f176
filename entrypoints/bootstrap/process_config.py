"""Convert the application settings into configuration for workers, circuit breakers, retries and timers."""

import os
import socket
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from typing import Literal

from orderwright.application.back_office.orders.business_rules import HoldRule, WarehouseRule, check_rule
from orderwright.application.pipeline.breakers.model import Limits
from orderwright.application.pipeline.engine.retry import RetryPolicy, RetryTable
from orderwright.application.pipeline.settings.development import is_development
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup
from orderwright.domain.process.custom_steps.progress import dependency_name
from orderwright.domain.process.stock.promise_dates import PromiseRules
from orderwright.infrastructure.gateways import providers
from orderwright.workers.step_worker.settings import ServiceLimit, WorkerSettings

CALL_GRACE_S = 5.0  # margin added to the timeouts of an operation's calls
LATENCY_HEADROOM = 0.6  # concurrency stops growing at this fraction of the latency that would count as a failure


def worker_settings(
    effective: EffectiveSettings, name: str, steps: frozenset[Step] = frozenset(Step)
) -> WorkerSettings:
    """Build a step worker's configuration."""
    settings = effective.settings
    return WorkerSettings(
        name=name,
        steps=steps,
        paused=effective.paused,
        batch=settings.batch,
        in_flight=settings.in_flight,
        threads=settings.call_threads,
        adaptive="call_threads" not in settings.model_fields_set,
        max_latency=timedelta(seconds=min(settings.call_deadline_s, settings.breaker_slow_call_s) * LATENCY_HEADROOM),
        lease=timedelta(seconds=settings.lease_s),
        sweep=timedelta(seconds=settings.sweep_s),
        grace=timedelta(seconds=settings.grace_s),
        stuck_after=timedelta(seconds=settings.stuck_s),
        policy=policy(settings),
        retry=retries(settings),
        retry_share=settings.retry_share,
        call_limit=timedelta(seconds=_call_limit_s(settings)),
        service_limits=_service_limits(settings) | _step_limits(settings),
        warehouses=warehouses(settings),
    )


def _call_limit_s(settings: Settings) -> float:
    return providers.payment_features(settings).max_calls * settings.call_deadline_s + CALL_GRACE_S


def _service_limits(settings: Settings) -> dict[str, ServiceLimit]:
    """Return the limits of the selected providers that have their own."""
    limits: dict[str, ServiceLimit] = {}
    for provider in providers.PROVIDERS:
        if provider.call_limit and provider.is_selected(settings):
            limit = provider.call_limit(settings)
            limits[provider.service] = ServiceLimit(threads=limit.threads, timeout_s=limit.timeout_s + CALL_GRACE_S)
    return limits


def _step_limits(settings: Settings) -> dict[str, ServiceLimit]:
    from orderwright.application.back_office.custom_steps.definition import load_steps

    limits = {}
    for name, step in load_steps(settings.custom_steps).items():
        timeout_s = step.call_timeout.total_seconds() if step.call_timeout else _call_limit_s(settings)
        limits[dependency_name(name)] = ServiceLimit(threads=step.concurrency, timeout_s=timeout_s)
    return limits


def worker_breaker_limits(settings: Settings) -> Limits:
    """Add the duration of each custom step's probes to `breaker_limits`. Other processes may lack the steps' code."""
    limits = breaker_limits(settings)
    steps = {name: limit.timeout_s + CALL_GRACE_S for name, limit in _step_limits(settings).items()}
    return replace(limits, slow_services={**limits.slow_services, **steps})


def breaker_limits(settings: Settings) -> Limits:
    """Build the circuit breaker thresholds. A probe permit outlasts a status lookup plus the request."""
    judges_latency = {"breaker_slow_call_s", "breaker_slow_rate"} & settings.model_fields_set
    return Limits(
        failure_rate=settings.breaker_failure_rate,
        minimum_calls=settings.breaker_minimum_calls,
        window_calls=max(100, settings.breaker_minimum_calls),
        window_s=settings.breaker_window_s,
        slow_s=settings.breaker_slow_call_s if judges_latency else None,
        slow_rate=settings.breaker_slow_rate,
        open_s=settings.breaker_open_s,
        open_cap_s=max(settings.breaker_open_s, settings.breaker_open_cap_s),
        permits=settings.breaker_probes,
        replaying_services=frozenset({"payment"} if providers.payment_features(settings).replays_errors else ()),
        permit_s=(providers.payment_features(settings).max_calls + 1) * settings.call_deadline_s,
        slow_services={name: limit.timeout_s for name, limit in _service_limits(settings).items()},
        release_factor=settings.breaker_release_factor,
        release_floor=settings.breaker_release_floor,
    )


def retries(settings: Settings) -> RetryTable:
    """Build the default retry policy and its overrides. An attempt limit that the operator has set is strict."""
    common = RetryPolicy(
        attempts=settings.attempts,
        base_s=settings.backoff_s,
        cap_s=settings.backoff_cap_s,
        deadline_s=settings.give_up_after_s,
        waits_for_recovery="attempts" not in settings.model_fields_set,
    )
    overrides = {
        name: RetryPolicy(
            attempts=rule.attempts or common.attempts,
            base_s=rule.backoff_s or common.base_s,
            cap_s=rule.backoff_cap_s or common.cap_s,
            deadline_s=rule.give_up_after_s or common.deadline_s,
            waits_for_recovery="attempts" not in rule.model_fields_set if rule.attempts else common.waits_for_recovery,
        )
        for name, rule in settings.retries.items()
    }
    return RetryTable(default=common, overrides=overrides)


def policy(settings: Settings) -> Policy:
    """Build the process manager's timeouts and business rules."""
    payments = providers.payment_features(settings)
    provider = providers.selected("payment", settings)
    carrier = providers.selected("carrier", settings)
    duty_paid = carrier.buys_duty_paid_labels(settings) if carrier else False
    return Policy(
        label_keys_expire=not (carrier and carrier.keeps_label_keys),
        labels_are_duty_paid=duty_paid is True,
        duty_paid_countries=() if isinstance(duty_paid, bool) else duty_paid,
        labels_omit_cash=_buys_real_labels(settings),
        key_window=timedelta(seconds=min(settings.gateway_key_window_s, payments.key_window_s)),
        backorder_recheck=timedelta(seconds=settings.backorder_recheck_s),
        consolidation_window=timedelta(seconds=settings.consolidation_window_s),
        backorder_wait=timedelta(seconds=settings.backorder_wait_s),
        payment_answer=timedelta(seconds=settings.payment_update_timeout_s),
        hold_rule=HoldRule(settings.hold_rule) if settings.hold_rule else None,
        warehouse_rule=WarehouseRule(settings.warehouse_rule) if settings.warehouse_rule else None,
        has_custom_steps=bool(settings.custom_steps),
        storefront_repays=settings.repaid_by == "storefront",
        one_capture=settings.one_capture,
        amount_steps=payments.amount_steps(),
        cancel_unpaid=settings.unpaid_remainder == "cancel",
        letters=settings.optional_emails,
        amount_emails=settings.amount_emails,
        sender=_SENDERS.get(settings.warehouse_service, "service"),
        warehouse_setups=warehouse_setups(settings),
        sender_countries={name: sender.country for name, sender in settings.ship_from.items()},
        pick_within=timedelta(seconds=settings.pick_within_s),
        return_window=timedelta(days=settings.return_window_days),
        unheard_of=timedelta(seconds=settings.assume_delivered_after_s),
        has_gateway=payments.has_gateway,
        sync_payments=payments.has_gateway and (settings.sync_payments or payments.reports_state),
        polls_payment_events=payments.lists_events,
        paid_before=(provider.checkout_prefixes or ()) if provider else (),
        reads_encrypted_tokens=providers.reads_encrypted_tokens(settings),
        zone=settings.zone,
    )


def promise_rules(settings: Settings, *, knows_warehouses: bool = True) -> PromiseRules:
    """Build the settings that promise dates depend on."""
    return PromiseRules(
        warehouses=tuple(item.id for item in settings.warehouses if item.skus is None) if knows_warehouses else None,
        has_warehouse_rule=bool(settings.warehouse_rule),
        backorder_wait=timedelta(seconds=settings.backorder_wait_s),
        zone=settings.zone,
    )


def check_business_rules(settings: Settings) -> None:
    """Raise `Misconfigured` if a business rule cannot be loaded, so that a worker fails at startup."""
    for setting, path in (("hold_rule", settings.hold_rule), ("warehouse_rule", settings.warehouse_rule)):
        if path:
            check_rule(setting, path)


_SENDERS: Mapping[str, Literal["carrier", "person"]] = {"": "carrier", "manual": "person"}


def warehouses(settings: Settings) -> tuple[Warehouse, ...]:
    """Return the warehouses in order of preference."""
    return tuple(Warehouse(id=warehouse.id, countries=warehouse.countries) for warehouse in settings.warehouses)


def warehouse_setups(settings: Settings) -> dict[str, WarehouseSetup]:
    """Return how each warehouse ships, if it differs from the default."""
    return {
        warehouse.id: WarehouseSetup(
            sender=_SENDERS.get(warehouse.service or settings.warehouse_service, "service"),
            own_service=bool(warehouse.service),
            buys_label=warehouse.buys_labels,
            untracked=not warehouse.track_stock,
            skus=frozenset(map(encode_id, warehouse.skus or ())),
            reports_times=warehouse.reports_times,
        )
        for warehouse in settings.warehouses
        if warehouse.service or not (warehouse.track_stock and warehouse.reports_times)
    }


def default_name(process_type: str, *, pid: int | None = None) -> str:
    """Return a readable process name: process_type@host:pid. The default is this process."""
    return f"{process_type}@{socket.gethostname()}:{pid or os.getpid()}"


def _buys_real_labels(settings: Settings) -> bool:
    """In development, the carrier behind `gateway_url` is the simulator, which delivers every order unattended."""
    if settings.carrier_service:
        return settings.carrier_service != "manual"
    return bool(settings.gateway_url) and not is_development(settings)
