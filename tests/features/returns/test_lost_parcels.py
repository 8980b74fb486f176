"""A customer whose parcel is lost gets the goods or the money, once. The example order costs 40.00 plus 4.99."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import Fee
from orderwright.domain.process.core.attention_item import Condition
from tests.kit.clerk import Clerk, Facts
from tests.kit.goods.shop import Carrier
from tests.kit.orders import eur
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop

RESHIP = c.ResolveParcel("o1", resolution="replace")
FOUND = c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True)


class Knows(Facts):
    def __init__(self, condition):
        self.condition = condition

    def is_true(self, action):
        return action.when is self.condition


def follow(shop, order_id="o1", condition=None):
    """Follow the order's advice to its end, and return the names of the actions."""
    clerk = Clerk(shop, Knows(condition))
    assert clerk.work_through(order_id) == []
    return [action.name for action, _ in clerk.done]


def refunded(shop):
    return sum(shop.amounts("refunds"))


@pytest.fixture
def prepaid():
    with closing(Shop(replace(STRIPE, sender="person"))) as shop:
        shop.fill(cup=6, pot=2)
        shop.payment = shop.token("prepaid")
        shop.submit(payment_token=shop.payment)
        yield shop


def refund_at_stripe(shop, amount):
    shop.stripe.post("refunds", {"payment_intent": shop.payment, "amount": amount})
    shop.do(SyncPayment("o1"))


# --- the parcel arrives after all ---


def test_a_found_parcel_holds_its_replacement_whose_cancellation_owes_nothing(lost):
    lost.do(RESHIP)
    assert "o1-R1" in lost.do(FOUND).notice
    assert not lost.view("o1-R1").fulfillments[1].picking
    assert follow(lost, "o1-R1") == ["cancel_order"]
    assert lost.items() == []
    assert refunded(lost) == 0


def test_a_repeated_correction_does_not_hold_a_released_replacement(lost):
    lost.do(RESHIP)
    lost.do(FOUND)
    assert follow(lost, "o1-R1", Condition.SHIP_REGARDLESS) == ["release_hold"]
    lost.do(FOUND)
    assert lost.holds("o1-R1") == []


def test_a_found_parcel_holds_the_replacement_of_its_replacement(lost):
    lost.do(RESHIP)
    lost.ship("o1-R1", outcome="lost")
    lost.do(c.ResolveParcel("o1-R1", resolution="replace"))
    lost.do(FOUND)
    assert follow(lost, "o1-R1-R1") == ["cancel_order"]
    assert lost.items("o1-R1") == []


def test_a_found_parcel_does_not_hold_the_replacement_of_another(stocked):
    stocked.submit()
    stocked.ship(outcome="lost", lines={1: 3})
    stocked.ship(outcome="lost")
    stocked.do(c.ResolveParcel("o1", parcel=2, resolution="replace"))
    stocked.do(FOUND)
    assert stocked.holds("o1-R1") == []


def test_a_cancelled_replacement_is_owed_only_while_the_customer_lacks_the_original(lost):
    lost.do(RESHIP)
    lost.do(c.CancelOrder("o1-R1"))
    lost.do(FOUND)
    assert lost.items("o1-R1") == []
    lost.do(c.ReceiveReturn("o1", number=1, restock=True))
    assert follow(lost, "o1-R1") == ["refund_replacement"]
    assert refunded(lost) == 4000


def test_staff_can_close_a_cancelled_replacement_whose_original_arrived_unrecorded(lost):
    lost.do(RESHIP)
    lost.do(c.CancelOrder("o1-R1"))
    assert follow(lost, "o1-R1", Condition.ORIGINAL_ARRIVED) == ["close_replacement"]


def test_a_duplicate_delivery_is_listed_and_its_return_is_not_refunded(lost):
    lost.do(RESHIP)
    lost.ship("o1-R1")
    lost.do(FOUND)
    assert lost.items("o1-R1") == ["found-original"]
    lost.do(c.CreateReturn("o1-R1"))
    lost.do(c.ReceiveReturn("o1-R1", number=1, restock=True))
    assert follow(lost, "o1-R1") == ["close_return"]


def test_a_lost_replacement_of_a_found_parcel_is_not_compensated(lost):
    lost.do(RESHIP)
    lost.ship("o1-R1", outcome="lost")
    lost.do(FOUND)
    assert follow(lost, "o1-R1") == ["dismiss"]


@pytest.mark.parametrize(
    "refund", [c.ResolveParcel("o1", resolution="refund"), c.RefundOrder("o1", lines={2: 1}), c.RefundOrder("o1")]
)
def test_a_parcel_that_arrives_after_its_refund_is_listed(lost, refund):
    lost.do(refund)
    lost.do(FOUND)
    assert lost.items() == ["found-1"]
    assert follow(lost) == ["dismiss"]


def test_a_claim_for_units_that_a_found_parcel_lacked_is_due(lost):
    lost.do(FOUND)
    lost.do(c.ResolveParcel("o1", problem="lost", resolution="refund", lines={1: 1}))
    assert lost.items() == []


@pytest.fixture
def scan(stocked):
    """Ship the order with a label that EasyPost tracks, and return a function that scans it as delivered."""
    carrier = Carrier(stocked, seed=0)
    stocked.submit()
    stocked.do(c.ShipParcel("o1", parcel=1))
    return lambda: carrier.scan(stocked.view("o1").fulfillments[1].tracking, "delivered")


def test_a_carrier_scan_of_a_lost_parcel_holds_its_replacement(stocked, scan):
    stocked.do(c.ResolveParcel("o1", problem="lost", resolution="replace"))
    scan()
    stocked.advance(days=1)
    assert stocked.view("o1").order.closed == "delivered"
    assert follow(stocked, "o1-R1") == ["cancel_order"]


def test_a_scan_from_before_the_loss_does_not_overrule_staff(stocked, scan):
    scan()
    stocked.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    assert stocked.items() == ["parcel-1"]
    assert not stocked.store.runs()


@pytest.mark.usefixtures("scan")
def test_a_lost_parcel_is_tracked_for_thirty_days(stocked):
    stocked.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    stocked.advance(days=29)
    assert stocked.store.runs()
    stocked.advance(days=2)
    assert not stocked.store.runs()


# --- a replacement follows the original payment ---


def test_a_replacement_waits_for_a_dispute_and_is_closed_if_that_is_lost(prepaid):
    prepaid.ship(outcome="lost")
    prepaid.do(RESHIP)
    dispute = prepaid.stripe.dispute(prepaid.payment)
    prepaid.do(SyncPayment("o1"))
    assert [item.key for item in Clerk(prepaid).work_through("o1-R1")] == ["hold-1"]
    prepaid.stripe.set_status(dispute, "lost")
    prepaid.do(SyncPayment("o1"))
    assert follow(prepaid, "o1-R1") == ["cancel_order", "close_replacement"]
    assert prepaid.at_stripe() == ([4499], [])


def test_a_replacement_ships_once_the_dispute_is_won(prepaid):
    prepaid.ship(outcome="lost")
    prepaid.do(RESHIP)
    dispute = prepaid.stripe.dispute(prepaid.payment)
    prepaid.do(SyncPayment("o1"))
    prepaid.stripe.set_status(dispute, "won")
    prepaid.do(SyncPayment("o1"))
    assert follow(prepaid, "o1-R1") == ["release_hold"]


@pytest.mark.parametrize(
    ("amount", "actions", "refunds"),
    [(500, ["release_hold"], 500), (4000, ["cancel_order", "refund_replacement"], 4499)],
)
def test_a_refund_at_the_provider_cancels_a_replacement_only_if_it_covers_the_goods(prepaid, amount, actions, refunds):
    prepaid.ship(outcome="lost")
    prepaid.do(RESHIP)
    refund_at_stripe(prepaid, amount)
    assert follow(prepaid, "o1-R1") == actions
    assert sum(prepaid.at_stripe()[1]) == refunds


# --- a refund covers only the goods that it was made for ---


@pytest.mark.parametrize("earlier", [{"lines": {1: 1}, "reason": "damaged"}, {"lines": {1: 1}}, {"amount": 333}])
def test_a_refund_does_not_cover_a_parcel_that_shipped_later(stocked, earlier):
    stocked.submit()
    stocked.ship(lines={1: 2, 2: 1})
    stocked.do(c.RefundOrder("o1", **earlier))
    stocked.ship(outcome="lost")
    assert follow(stocked) == ["refund_parcel"]
    assert refunded(stocked) == 666


def test_a_refund_for_damage_does_not_cover_a_lost_parcel(stocked):
    stocked.submit()
    stocked.ship(lines={1: 2, 2: 1})
    stocked.ship(outcome="lost")
    stocked.do(c.RefundOrder("o1", lines={1: 1}, reason="damaged"))
    assert follow(stocked) == ["refund_parcel"]
    assert refunded(stocked) == 666


@pytest.mark.parametrize(("condition", "total"), [(None, 333), (Condition.UNRELATED_REFUND, 666)])
def test_staff_decide_which_of_two_shipped_parcels_a_refund_was_for(stocked, condition, total):
    stocked.submit()
    stocked.ship(lines={1: 2, 2: 1})
    stocked.ship(outcome=None)
    stocked.do(c.RefundOrder("o1", lines={1: 1}))
    stocked.do(c.RecordDelivery("o1", parcel=2, outcome="lost"))
    assert follow(stocked, condition=condition) == ["refund_parcel"]
    assert refunded(stocked) == total


def test_only_the_refund_after_the_shipment_is_deducted(stocked):
    stocked.submit()
    stocked.ship(lines={1: 3})
    stocked.do(c.RefundOrder("o1", amount=500))
    stocked.ship(outcome="lost")
    stocked.do(c.RefundOrder("o1", amount=200))
    follow(stocked)
    assert stocked.amounts("refunds") == [500, 200, 2800]


@pytest.mark.parametrize("at_provider", [True, False])
@pytest.mark.parametrize(("lines", "total"), [({1: 3}, 2200), ({1: 3, 2: 1}, 4499)])
def test_a_goodwill_refund_of_a_prepayment_does_not_cover_a_later_parcel(prepaid, at_provider, lines, total):
    if at_provider:
        refund_at_stripe(prepaid, 1200)
        prepaid.release(confirm=True)
    else:
        prepaid.do(c.RefundOrder("o1", amount=1200))
    prepaid.ship(outcome="lost", lines=lines)
    # A refund at the provider gives no reason, and staff may have reported the shipment late, so the advice asks.
    assert "refund_parcel" in follow(prepaid, condition=Condition.UNRELATED_REFUND if at_provider else None)
    assert sum(prepaid.at_stripe()[1]) == total


def test_a_refund_that_staff_ignored_for_a_replacement_does_not_cover_that_replacement(lost):
    lost.do(c.RefundOrder("o1", amount=20))
    lost.do(c.ResolveParcel("o1", resolution="replace", earlier_refunds="ignore"))
    lost.ship("o1-R1", outcome="lost")
    assert follow(lost, "o1-R1") == ["refund_parcel"]
    assert refunded(lost) == 4499


# --- nothing was delivered ---


@pytest.fixture
def wrapped(stocked):
    stocked.submit(fees=(Fee(name="gift wrapping", amount=300),), total=eur(4799))
    return stocked


@pytest.mark.parametrize(("second", "total"), [("lost", 4799), ("delivered", 1000), (None, 1000)])
def test_shipping_and_fees_are_refunded_only_if_no_parcel_arrives(wrapped, second, total):
    wrapped.ship(outcome="lost", lines={1: 3})
    wrapped.ship(outcome=second)
    follow(wrapped)
    assert refunded(wrapped) == total


@pytest.mark.parametrize("is_cancelled", [True, False])
def test_everything_is_refunded_if_the_replacement_does_not_arrive_either(wrapped, is_cancelled):
    wrapped.ship(outcome="lost")
    wrapped.do(RESHIP)
    if is_cancelled:
        wrapped.do(c.CancelOrder("o1-R1"))
    wrapped.ship("o1-R1", outcome="lost")
    follow(wrapped, "o1-R1")
    assert refunded(wrapped) == 4799


def test_order_fees_are_refunded_once(wrapped):
    wrapped.ship()
    assert wrapped.take_back("o1", {1: 3}, order_fees=True).refunded == eur(1300)
    with pytest.raises(CommandRefused, match="already refunded"):
        wrapped.take_back("o1", {2: 1}, order_fees=True)


def test_the_advice_refunds_the_shipping_if_the_rest_is_cancelled_after_a_lost_parcel(prepaid):
    prepaid.ship(outcome="lost", lines={1: 3})
    follow(prepaid)
    prepaid.do(c.CancelOrder("o1"))
    assert "kept-charges" in prepaid.items()
    follow(prepaid)
    assert sum(prepaid.at_stripe()[1]) == 4499
