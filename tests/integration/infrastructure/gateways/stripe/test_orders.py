"""Complete orders processed by a worker, with payments through the Stripe adapter."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap.process_config import policy
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from tests.kit.memory.customer_keys import MemoryPersonKeys
from tests.kit.orders import CUPS, POT, an_order
from tests.kit.servers.stripe import StripeAccount
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.pipeline import InProcessPipeline, drive, order_placed_request

PaidShop = InProcessPipeline[FaultyMemory, Any]


@pytest.fixture
def shop(gateway: StripeGateway) -> Iterator[PaidShop]:
    world = replace(InProcessServices().gateways(), payments=gateway)
    shop = PaidShop(FaultyMemory(), DecryptingGateway(world, EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))))
    shop.policy = policy(load({"payment_service": "stripe"}, environment={})[0])
    shop.handler = replace(shop.handler, policy=shop.policy)
    shop.worker()
    yield shop
    shop.close()


def place(shop: PaidShop, token: str) -> None:
    """Place an order for three cups and a pot, totaling 44.99 EUR."""
    placed = msgspec.structs.replace(an_order(CUPS, POT), payment_token=token)
    shop.store.append([order_placed_request(placed, shop.store, shop.policy)])
    shop.wake(shop.workers[0], "o1")


def run_until(shop: PaidShop, condition: Callable[[], bool]) -> None:
    drive(shop, lambda: condition() or bool(shop.store.dead_letters()))
    assert not shop.store.dead_letters()


def captures(account: StripeAccount) -> list[tuple[str, int, int]]:
    """Return the status, authorized amount and captured amount of each payment."""
    return [(intent["status"], intent["amount"], intent["amount_received"]) for intent in account.all("payment_intent")]


def capture_count(shop: PaidShop) -> int:
    return shop.event_types("o1").count("Captured")


def test_payment_is_captured_when_the_order_ships(shop: PaidShop, stripe_account: StripeAccount) -> None:
    shop.receive("cup")
    shop.receive("pot")
    place(shop, stripe_account.paid(4499))
    run_until(shop, lambda: shop.closed("o1"))
    assert captures(stripe_account) == [("succeeded", 4499, 4499)]


@pytest.mark.parametrize("multicapture", [False, True])
def test_a_second_parcel_is_paid_from_the_same_payment_or_from_the_stored_card(
    shop: PaidShop, stripe_account: StripeAccount, multicapture: bool
) -> None:
    stripe_account.behave(multicapture=multicapture)
    shop.receive("cup")
    customer = stripe_account.customer()
    place(shop, stripe_account.paid(4499, customer=customer, setup_future_usage="off_session"))
    run_until(shop, lambda: capture_count(shop) == 1)
    shop.receive("pot")
    run_until(shop, lambda: shop.closed("o1"))
    payments = captures(stripe_account)
    assert sum(amount for _, _, amount in payments) == 4499
    assert len(payments) == (1 if multicapture else 2)
    assert {status for status, _, _ in payments} == {"succeeded"}


@pytest.mark.parametrize(
    ("method", "expected"), [("manual", ("canceled", 4499, 0)), ("automatic", ("succeeded", 4499, 4499))]
)
def test_immediate_cancellation_voids_or_refunds_the_payment(
    shop: PaidShop, stripe_account: StripeAccount, method: str, expected: tuple[str, int, int]
) -> None:
    placed = msgspec.structs.replace(
        an_order(CUPS, POT), payment_token=stripe_account.paid(4499, capture_method=method)
    )
    shop.store.append([order_placed_request(placed, shop.store, shop.policy)])
    shop.handler.execute(CancelOrder("o1"), key="1", actor="ada")
    shop.wake(shop.workers[0], "o1")
    run_until(shop, lambda: shop.closed("o1"))
    assert captures(stripe_account) == [expected]
    assert sum(refund["amount"] for refund in stripe_account.all("refund")) == expected[2]
