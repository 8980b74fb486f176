"""The first worker of this release finds earlier calls in the log, but no stored connection to compare itself with."""

from datetime import timedelta

import pytest

from tests.kit.servers.stripe import SECRET_KEY
from tests.system.ordinary_shops import test_changing_providers as changing
from tests.system.ordinary_shops.test_changing_providers import LOST_RESPONSE, NEVER_MS, NO_LOOKUPS, keys

team, automatic, accounts = changing.team, changing.automatic, changing.accounts


def upgrade(team, **settings):
    """Restart without stored connections, because 0.7.0 stored none."""
    with team.shop.runtime.storage.store().pool.connection() as connection:
        connection.execute("DELETE FROM provider_connections")
    team.deploy(**settings)


@pytest.mark.parametrize("has_gateway", [True, False])
def test_a_backorder_waits_until_its_gateway_is_back(automatic, has_gateway):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    upgrade(team, payment_service=team.new.url if has_gateway else "none")
    team.restock()
    assert keys(team.old, "scans") == []
    assert team.waits()

    team.deploy(payment_service=team.old.url)
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]
    assert team.items() == []


def test_a_backorder_waits_until_its_stripe_account_is_back(automatic, accounts):
    team = automatic
    first, second = accounts
    team.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key=SECRET_KEY)
    team.order("A-1", "POT", token=first.paid())
    upgrade(team)
    assert team.providers("payment") == [0]

    upgrade(team, stripe_url=second.url)
    team.restock()
    team.order("B-1", "CUP", token=second.paid())
    assert keys(team.old, "scans") == ["B-1+1:scan:1"]

    team.deploy(stripe_url=first.url)
    assert [[intent["amount_received"] for intent in each.all("payment_intent")] for each in accounts] == [[1000]] * 2


@pytest.mark.parametrize("service", ["carrier", "warehouse"])
def test_another_shipping_service_gets_its_own_number(team, service):
    team.old.behave(pick_ms=NEVER_MS)
    team.deploy(warehouse_service=team.old.url)
    team.order("A-1", "CUP")
    upgrade(team, **{f"{service}_service": team.new.url})
    assert (team.providers(service), team.providers("payment")) == ([0, 1], [0])


@pytest.mark.parametrize("behavior", [{}, {"faults_of": NO_LOOKUPS}, {"inquiry_ttl_s": 0.001}])
def test_an_unchanged_gateway_needs_no_working_lookup(automatic, behavior):
    team = automatic
    team.shop.clock.advance(timedelta(days=-8))  # the simulator dates its statement by the real clock
    team.deploy()
    team.order("A-1", "POT")
    team.old.behave(**behavior)
    upgrade(team)
    team.restock()
    assert team.providers("payment") == [0]
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]


def test_an_adapter_without_records_remains_the_first_provider(team):
    stateless = "orderwright.infrastructure.gateways.inprocess:StatelessServices"
    team.deploy(payment_service=stateless, carrier_service="manual")
    team.order("A-1", "CUP")
    assert len(team.shop.rows("parcels list")) == 1
    upgrade(team)
    assert team.providers("payment") == team.providers("carrier") == [0]


def test_an_old_key_proves_nothing_even_if_its_call_ended_recently(automatic):
    team = automatic
    team.deploy()
    team.old.behave(faults_of={"authorize": LOST_RESPONSE, **NO_LOOKUPS})
    team.order("A-1", "POT")
    team.old.behave(faults_of={}, inquiry_ttl_s=0.001)
    team.shop.clock.advance(timedelta(days=2))
    team.deploy()
    team.resolve("--happened --reference auth_1")
    upgrade(team)
    assert team.providers("payment") == [0]
