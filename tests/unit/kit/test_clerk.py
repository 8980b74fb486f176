"""The clerk clears items by following their actions, and notices advice that does not work."""

from contextlib import closing
from random import Random

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.process.core.attention_item import Action, ActionName
from tests.kit.clerk import Clerk
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.receive("cup", 6)
        shop.receive("pot", 2)
        shop.submit()
        yield shop


@pytest.mark.parametrize("seed", range(4))
def test_the_customer_of_a_lost_parcel_is_compensated_once(shop, seed):
    shop.ship(outcome="lost")
    clerk = Clerk(shop, random=Random(seed))
    assert clerk.work_through("o1") == []
    [(action, _)] = clerk.done
    assert shop.amounts("refunds") == ([] if action.name is ActionName.RESHIP_PARCEL else [4499])
    assert shop.violations() == []


@pytest.mark.parametrize(
    ("action", "error"),
    [
        (Action(ActionName.APPROVE_RETURN, "o1", number=7), "is refused"),
        (Action(ActionName.CANCEL_ORDER, "o1"), "does not clear"),
    ],
)
def test_advice_that_does_not_work_fails_the_test(shop, monkeypatch, action, error):
    shop.do(c.HoldOrder("o1"))
    clerk = Clerk(shop)
    [item] = clerk.items("o1").values()
    monkeypatch.setattr(clerk, "items", lambda _order_id: {item.key: replace(item, actions=(action,))})
    with pytest.raises(AssertionError, match=f"advice: .* {error}"):
        clerk.work_through("o1")
