"""Conversion of settings into worker configuration."""

from dataclasses import replace
from datetime import timedelta

import msgspec
import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.entrypoints.bootstrap.process_config import breaker_limits, policy, worker_settings
from orderwright.workers.step_worker.settings import ServiceLimit


@pytest.mark.parametrize(
    ("service", "configured_h", "effective_h"),
    [("", 48, 48), ("stripe", 48, 24), ("stripe", 12, 12), ("stripe", None, 24)],
)
def test_idempotency_key_window_is_capped_at_the_provider_limit(
    service: str, configured_h: int | None, effective_h: int
) -> None:
    overrides = {} if configured_h is None else {"gateway_key_window_s": configured_h * 3600}
    settings, _ = load({"payment_service": service, "stripe_secret_key": "sk_test_1", **overrides}, environment={})
    assert policy(settings).key_window == timedelta(hours=effective_h)


STRIPE_POLICY = {
    "key_window": timedelta(hours=24),
    "amount_steps": (("MGA", 100), *((currency, 10) for currency in ("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"))),
    "paid_before": ("pi_", "cs_"),
    "sync_payments": True,
    "polls_payment_events": True,
}


@pytest.mark.parametrize(
    ("choice", "policy_changes", "call_limit_s", "permit_s", "limits"),
    [
        ({}, {}, 15, 15, {}),
        ({"payment_service": "https://pay.example", "carrier_service": "manual"}, {}, 15, 15, {}),
        ({"payment_service": "stripe"}, STRIPE_POLICY, 55, 55, {}),
        (
            {"carrier_service": "https://ship.example", "easypost_duties_paid": True},
            {"labels_omit_cash": True},
            15,
            15,
            {},
        ),
        (
            {"carrier_service": "easypost", "easypost_duties_paid": True},
            {"labels_omit_cash": True, "label_keys_expire": False, "labels_are_duty_paid": True},
            15,
            15,
            {"carrier": ServiceLimit(threads=16, timeout_s=185)},
        ),
        (
            {"carrier_service": "easypost", "easypost_duties_paid": ["DE", "FR"]},
            {"labels_omit_cash": True, "label_keys_expire": False, "duty_paid_countries": ("DE", "FR")},
            15,
            15,
            {"carrier": ServiceLimit(threads=16, timeout_s=185)},
        ),
        (
            {"carrier_service": "easypost"},
            {"labels_omit_cash": True, "label_keys_expire": False},
            15,
            15,
            {"carrier": ServiceLimit(threads=16, timeout_s=185)},
        ),
        ({"mail_service": "smtps://shop@mail.example"}, {}, 15, 15, {"mail": ServiceLimit(threads=2, timeout_s=65)}),
        (
            {"mail_service": "smtp+insecure://relay", "mail_connections": 5, "mail_timeout_s": 10},
            {},
            15,
            15,
            {"mail": ServiceLimit(threads=5, timeout_s=15)},
        ),
    ],
)
def test_each_provider_changes_only_its_own_policy_and_limits(choice, policy_changes, call_limit_s, permit_s, limits):
    default, settings = (
        load({"gateway_key_window_s": 172_800, **values}, environment={})[0] for values in ({}, choice)
    )
    neutral = {"key_window": timedelta(hours=48), "amount_steps": (), "paid_before": (), "sync_payments": False}
    expected = msgspec.structs.replace(policy(default), **(neutral | policy_changes))

    assert policy(settings) == expected
    assert worker_settings(EffectiveSettings(settings=settings, rates={}), "worker") == replace(
        worker_settings(EffectiveSettings(settings=default, rates={}), "worker"),
        policy=expected,
        call_limit=timedelta(seconds=call_limit_s),
        service_limits=limits,
    )
    assert breaker_limits(settings).permit_s == permit_s
    assert breaker_limits(settings).slow_services == {name: limit.timeout_s for name, limit in limits.items()}
