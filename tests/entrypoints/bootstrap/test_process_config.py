"""Conversion of settings into worker configuration."""

from datetime import timedelta

import pytest

from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap.process_config import policy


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
