"""Whole orders that are paid through Stripe, carried by a worker of the pipeline."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from orderwright.application.commands.orders import CancelOrder
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap.role_config import policy
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.gateways.inprocess import InProcessWorld
from orderwright.infrastructure.gateways.stripe import StripeGateway
from tests.domain.examples import CUPS, POT, an_order
from tests.memory.person_keys import MemoryPersonKeys
from tests.servers.stripe import StripeAccount
from tests.support.faulty_stores import FaultyMemory
from tests.support.shop import Shop, _placing, drive

PaidShop = Shop[FaultyMemory, Any]


@pytest.fixture
def shop(gateway: StripeGateway) -> Iterator[PaidShop]:
    world = replace(InProcessWorld().outside(), payments=gateway)
    shop = PaidShop(FaultyMemory(), DecryptingGateway(world, EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))))
    shop.policy = policy(load({"payment_service": "stripe"}, environment={})[0])
    shop.handler = replace(shop.handler, policy=shop.policy)
    shop.worker()
    yield shop
    shop.close()


def place(shop: PaidShop, token: str) -> None:
    """Three cups and a pot, for 44.99."""
    placed = msgspec.structs.replace(an_order(CUPS, POT), payment_token=token)
    shop.store.append([_placing(placed, shop.store, shop.policy)])
    shop.wake(shop.workers[0], "o1")


def until(shop: PaidShop, condition: Callable[[], bool]) -> None:
    drive(shop, lambda: condition() or bool(shop.store.dead_letters()))
    assert not shop.store.dead_letters()


def captures(account: StripeAccount) -> list[tuple[str, int, int]]:
    """Of each payment the state, what was held, what was taken."""
    return [(one["status"], one["amount"], one["amount_received"]) for one in account.all("payment_intent")]


def parcels(shop: PaidShop) -> int:
    return shop.names("o1").count("Captured")


def test_an_order_is_paid_when_it_leaves(shop: PaidShop, stripe_account: StripeAccount) -> None:
    shop.receive("cup")
    shop.receive("pot")
    place(shop, stripe_account.paid(4499))
    until(shop, lambda: shop.closed("o1"))
    assert captures(stripe_account) == [("succeeded", 4499, 4499)]


@pytest.mark.parametrize("several", [False, True])
def test_a_second_parcel_is_paid_from_the_same_payment_or_from_the_stored_card(
    shop: PaidShop, stripe_account: StripeAccount, several: bool
) -> None:
    stripe_account.behave(multicapture=several)
    shop.receive("cup")
    customer = stripe_account.customer()
    place(shop, stripe_account.paid(4499, customer=customer, setup_future_usage="off_session"))
    until(shop, lambda: parcels(shop) == 1)
    shop.receive("pot")
    until(shop, lambda: shop.closed("o1"))
    taken = captures(stripe_account)
    assert sum(amount for _, _, amount in taken) == 4499
    assert len(taken) == (1 if several else 2)
    assert {status for status, _, _ in taken} == {"succeeded"}


def test_money_that_was_taken_at_once_is_taken_once(shop: PaidShop, stripe_account: StripeAccount) -> None:
    shop.receive("cup")
    shop.receive("pot")
    place(shop, stripe_account.paid(4499, capture_method="automatic"))
    until(shop, lambda: shop.closed("o1"))
    assert captures(stripe_account) == [("succeeded", 4499, 4499)]


@pytest.mark.parametrize(
    ("method", "left"), [("manual", ("canceled", 4499, 0)), ("automatic", ("succeeded", 4499, 4499))]
)
def test_whoever_cancels_at_once_has_his_money_back(
    shop: PaidShop, stripe_account: StripeAccount, method: str, left: tuple[str, int, int]
) -> None:
    placed = msgspec.structs.replace(
        an_order(CUPS, POT), payment_token=stripe_account.paid(4499, capture_method=method)
    )
    shop.store.append([_placing(placed, shop.store, shop.policy)])
    shop.handler.execute(CancelOrder("o1"), key="1", actor="ada")
    shop.wake(shop.workers[0], "o1")
    until(shop, lambda: shop.closed("o1"))
    assert captures(stripe_account) == [left]
    assert sum(refund["amount"] for refund in stripe_account.all("refund")) == left[2]
