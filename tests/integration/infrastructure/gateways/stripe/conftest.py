"""Fixture for a Stripe adapter that uses a fresh fake Stripe account and its clock."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from orderwright.infrastructure.gateways.stripe.client import Client
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.shop.stripe import StripePipeline


@pytest.fixture
def gateway(stripe_account: StripeAccount) -> Iterator[StripeGateway]:
    client = Client(SECRET_KEY, base_url=stripe_account.url, threads=4, deadline_s=10)
    with closing(StripeGateway(client, now=stripe_account.now, multicapture=False)) as gateway:
        yield gateway


@pytest.fixture
def stripe_shop(database: str, stripe_account: StripeAccount) -> Iterator[StripePipeline]:
    with closing(StripePipeline(database, stripe_account)) as shop:
        yield shop
