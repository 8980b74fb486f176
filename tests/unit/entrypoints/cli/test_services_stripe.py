"""`services check payment` with a Stripe test key."""

from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.exit_codes import REFUSED
from orderwright.entrypoints.cli.registry import app
from tests.kit.payments.storage import Bindings
from tests.kit.servers.stripe import SECRET_KEY


def check(account, *arguments, key=SECRET_KEY, multicapture=False):
    environment = {
        "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
        "ORDERWRIGHT_STRIPE_URL": account.url,
        "ORDERWRIGHT_STRIPE_SECRET_KEY": key,
        "ORDERWRIGHT_STRIPE_MULTICAPTURE": str(multicapture).lower(),
    }
    return CliRunner().invoke(app, ["services", "check", "payment", *arguments], env=environment)


@pytest.mark.parametrize(
    ("behavior", "setting", "ending"),
    [
        ({}, False, "has no multicapture, so your checkout must not request it"),
        ({}, True, "set stripe_multicapture = false"),
        ({"standard_pricing": False}, True, "set stripe_multicapture = false"),
        ({"multicapture": True}, False, "set stripe_multicapture = true"),
        ({"multicapture": True}, True, "has multicapture in test mode"),
    ],
)
def test_the_check_says_what_the_account_supports(stripe_account, behavior, setting, ending):
    stripe_account.behave(**behavior)
    result = check(stripe_account, multicapture=setting)
    assert result.exit_code == 0, result.output
    assert "ok    A card that the checkout saved pays for an order in two parcels" in result.stdout
    assert result.stdout.rstrip().endswith(ending)


def test_a_key_that_cannot_create_customers_needs_a_saved_card(stripe_account):
    stripe_account.behave(denied=["customer_write"])
    refused = check(stripe_account, key="rk_test_limited")
    assert refused.exit_code == REFUSED
    assert "--token cus_" in refused.output
    assert check(stripe_account, "--token", stripe_account.saved_card(), key="rk_test_limited").exit_code == 0


def test_reconciliation_and_recovery_ignore_the_payments_of_the_check(stripe_account):
    assert check(stripe_account).exit_code == 0
    gateway = stripe_account.gateway(bindings=Bindings())
    assert not any(gateway.listing.pages(None))
    assert not list(gateway.list_calls(stripe_account.now() - timedelta(hours=1)))
