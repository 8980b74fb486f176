"""`services check payment` with a Stripe test key."""

from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.exit_codes import FAILED, REFUSED
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.simulator.stripe import line_items
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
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
    assert "ok    A payment with line items and a saved card pays for an order in two parcels" in result.stdout
    assert result.stdout.rstrip().endswith(ending)


@pytest.mark.parametrize("multicapture", [False, True])
def test_the_check_fails_if_stripe_rejects_a_partial_capture_with_line_items(stripe_account, monkeypatch, multicapture):
    def reject(store, intent, body, amount):
        if store.amount_details[intent["id"]] and body.final_capture != multicapture:
            raise invalid_request("The line items do not add up.")

    monkeypatch.setattr(line_items, "capture", reject)
    stripe_account.behave(multicapture=multicapture)
    result = check(stripe_account, multicapture=multicapture)
    assert result.exit_code == FAILED
    assert "The line items do not add up." in result.stdout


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
