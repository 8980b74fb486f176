"""Settings in the terms of the roles: what one service limits, no setting can stretch."""

from datetime import timedelta

import pytest

from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap.role_config import policy


@pytest.mark.parametrize(
    ("service", "set_to_h", "holds_h"), [("", 48, 48), ("stripe", 48, 24), ("stripe", 12, 12), ("stripe", None, 24)]
)
def test_nobody_relies_on_keys_for_longer_than_the_gateway_remembers_them(
    service: str, set_to_h: int | None, holds_h: int
) -> None:
    more = {} if set_to_h is None else {"gateway_key_window_s": set_to_h * 3600}
    settings, _ = load({"payment_service": service, "stripe_secret_key": "sk_test_1", **more}, environment={})
    assert policy(settings).key_window == timedelta(hours=holds_h)
