"""Earlier releases stored bundles without price weights. Line 1 is such a bundle: a pot (2) and two spoons (3)."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.bundles import to_models
from orderwright.application.pipeline.ports.bundles import RecipeChange
from orderwright.domain.bundles import Component
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.attention_item import ActionName
from orderwright.domain.process.returns.compensation_advice import for_return
from orderwright.models import BundleComponent

DUO = {"sku": "duo", "quantity": 1, "amount": 12000}


@pytest.fixture(autouse=True)
def stored(shop):
    recipe = (Component(sku="pot", quantity=1), Component(sku="spoon", quantity=2))
    with shop.store.transaction() as transaction:
        transaction.bundles.save([RecipeChange("duo", recipe, "bundle duo: set")], "staff")
    shop.fill(pot=9, spoon=9)


def test_different_components_need_weights_even_if_they_are_copied_from_the_list(shop):
    [bundle] = to_models([("duo", shop.catalog.recipe("duo"))])
    with pytest.raises(CommandRefused, match="no price weight for pot"):
        shop.catalog.set({"duo": bundle.components}, actor="staff")
    assert shop.catalog.set({"pair": [BundleComponent(sku="spoon", quantity=2)]}, actor="staff")[0].status == "created"


@pytest.mark.parametrize(
    "commands",
    [
        [c.RefundOrder("o1", lines={3: 1})],
        [c.ResolveParcel("o1", problem="damaged", lines={3: 1}, resolution="refund")],
        [c.CreateReturn("o1", lines={3: 1}), c.ReceiveReturn("o1", number=1, restock=True, resolution="refund")],
    ],
)
def test_the_refund_of_a_loose_component_needs_an_amount(shop, commands):
    shop.order(DUO)
    shop.ship()
    for command in commands[:-1]:
        shop.do(command)
    with pytest.raises(CommandRefused, match="without price weights") as raised:
        shop.do(commands[-1])
    assert raised.value.code == "not_refundable"


def test_a_returned_component_is_settled_without_a_refund_and_then_refunded_as_an_amount(shop):
    shop.order(DUO)
    shop.ship()
    shop.do(c.CreateReturn("o1", lines={3: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="none"))
    shop.do(c.RefundOrder("o1", amount=500))
    assert (shop.amounts("refunds"), shop.items()) == ([500], [])


def test_the_item_of_a_returned_component_advises_no_refund_that_would_be_refused(shop):
    shop.order(DUO)
    shop.ship()
    shop.do(c.CreateReturn("o1", lines={3: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True))
    _, actions = for_return(shop.view("o1"), 1)
    assert [action.name for action in actions] == [ActionName.CLOSE_RETURN, ActionName.EXCHANGE_RETURN]
    shop.do(c.RefundOrder("o1", amount=500))
    advice, _ = for_return(shop.view("o1"), 1)
    assert "earlier refund" in advice


def test_a_whole_bundle_is_refunded_at_its_price(shop):
    shop.order(DUO)
    shop.ship()
    shop.do(c.RefundOrder("o1", lines={1: 1}))
    assert shop.amounts("refunds") == [12000]


def test_a_cancellation_and_a_short_pick_never_price_a_loose_component(shop):
    shop.order(DUO, shipping_policy="cancel-remainder")
    with pytest.raises(CommandRefused, match="ships only as a whole"):
        shop.do(c.CancelOrder("o1", lines={3: 1}))
    shop.do(c.ReportShortPick("o1", lines={3: 1}, confirm=True))
    assert (shop.view("o1").order.closed, shop.amounts("captures")) == ("cancelled", [])


def test_equal_weights_that_the_shop_chose_price_a_component(shop):
    shop.define("duo", pot=1, spoon=2)
    shop.order(DUO)
    shop.ship()
    shop.do(c.RefundOrder("o1", lines={3: 1}))
    assert shop.amounts("refunds") == [4000]
