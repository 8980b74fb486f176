"""A resubmitted order gives a guest a new customer ID, under idempotency keys that the services already know."""

from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.restore import RESUBMISSION_PERIOD
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from tests.kit.shop.pipeline import RecordingGateway

CUP = {"sku": "cup", "quantity": 1, "amount": 2480}


def lose_order(shop, customer_id=None):
    backup = shop.back_up()
    shop.order(CUP, customer_id=customer_id)
    shop.world.key_store = RecordingGateway().key_store
    shop.use(shop.router)
    shop.restore(backup, after=timedelta(minutes=5))
    shop.recover()


def test_a_guest_gets_no_second_email(open_shop):
    shop = open_shop()
    lose_order(shop)
    sent = shop.ledger("mails")
    shop.order(CUP, customer_id=None)
    assert shop.dead_letters() == {}
    assert shop.ledger("mails") == sent != []


def test_a_guest_order_that_was_in_review_is_assessed_again(open_shop):
    shop = open_shop()
    shop.world.services.behave(review_share=1.0)
    lose_order(shop)
    shop.order(CUP, customer_id=None)
    assert shop.dead_letters() == {}
    assert shop.view("o1").order.holds


@pytest.mark.parametrize("customer_id", [None, "c2"], ids=["no known restore", "another customer"])
@pytest.mark.parametrize("review_share", [0.0, 1.0], ids=["after shipping", "in review"])
def test_any_other_key_conflict_is_a_dead_letter(open_shop, customer_id, review_share):
    shop = open_shop()
    shop.world.services.behave(review_share=review_share)
    lose_order(shop, "c1")
    if customer_id is None:
        shop.store.restore = None
        shop.restart()
    shop.order(CUP, customer_id=customer_id)
    assert "key_reused" in str(shop.dead_letters())


def test_an_old_restore_does_not_explain_a_key_conflict(open_shop):
    shop = open_shop()
    shop.world.services.behave(review_share=1.0)
    lose_order(shop)
    restore = shop.store.restore
    shop.store.restore = replace(restore, at=restore.at - 2 * RESUBMISSION_PERIOD)
    shop.restart()
    shop.order(CUP, customer_id=None)
    assert "key_reused" in str(shop.dead_letters())


def test_a_key_conflict_is_retried_if_the_last_restore_cannot_be_read(open_shop):
    shop = open_shop()
    shop.world.services.behave(review_share=1.0)
    lose_order(shop)
    errors = [StoreUnavailable("the connection was lost")]

    def follows_restore():
        if errors:
            raise errors.pop()
        return True

    shop.world._outside = DecryptingGateway(shop.router, shop.world.key_store, follows_restore=follows_restore)
    shop.order(CUP, customer_id=None)
    assert errors == []
    assert shop.dead_letters() == {}
    assert shop.view("o1").order.holds
