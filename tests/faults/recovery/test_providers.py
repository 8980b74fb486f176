"""Restores with the fakes of Stripe and EasyPost, which have no lookup by idempotency key."""

from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order import HoldReason
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.hold_descriptions import hold_cause
from orderwright.domain.process.core.attention_item import Condition
from orderwright.domain.values import Address, by_line
from orderwright.infrastructure.gateways.adapter_selection import build_router
from orderwright.infrastructure.gateways.easypost import label_history
from tests.kit.clerk import Clerk, Facts
from tests.kit.orders import POT
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.stripe import line_item_fields
from tests.kit.shop.restorable import STRIPE


@pytest.mark.parametrize("kind", ["checkout", "saved card"])
@pytest.mark.parametrize("order_id", ["o1", encode_id("注" * 40)], ids=["short ID", "hashed keys"])
def test_a_resubmitted_order_uses_its_payment_at_stripe(open_shop, restore, kind, order_id):
    shop = open_shop(STRIPE)
    backup, payment = shop.back_up(), shop.token(kind)
    shop.submit(order_id, payment_token=payment)
    shop.do(c.RefundOrder(decode_id(order_id), amount=500))
    shop.clock.advance(timedelta(days=60))
    effects = shop.effects()
    restore(shop, backup)
    shop.submit(order_id, payment_token=payment)
    view = shop.view(order_id)
    assert (view.order.closed, view.payment.captured_total(), balance(view).refunded) == ("delivered", 4499, 500)

    shop.do(c.RefundOrder(decode_id(order_id), amount=500))
    assert (shop.at_stripe(), shop.effects()) == (([4499], [500, 500]), effects)


class Shipments(Facts):
    """The warehouse's own list of the parcels that left before the restore."""

    def __init__(self, shop, parcels):
        self.shop, self.parcels = shop, parcels

    def is_true(self, action):
        return action.when is Condition.PARCEL_LEFT and self._unreported() is not None

    def contents(self, _action):
        return dict(by_line(self._unreported().units))

    def tracking(self, _action):
        return self._unreported().tracking

    def _unreported(self):
        reported = {parcel.tracking for parcel in self.shop.view("o1").fulfillments.values() if parcel.has_left()}
        return next((parcel for parcel in self.parcels if parcel.tracking not in reported), None)


@pytest.mark.parametrize(
    ("kind", "multicapture"),
    [
        ("checkout", False),
        ("checkout", True),
        ("saved card", False),
        pytest.param("saved card", True, marks=pytest.mark.night),
        ("prepaid", False),
        pytest.param("prepaid", True, marks=pytest.mark.night),
    ],
)
def test_a_backup_from_any_moment_of_a_split_order_leads_to_the_same_money_and_goods(
    open_shop, restore, kind, multicapture
):
    shop = open_shop(STRIPE, pots=0)
    shop.stripe.behave(multicapture=multicapture)
    shop.submit(payment_token=shop.token(kind, **line_item_fields(4499)))
    shop.receive("pot", 1)
    shop.work()
    original, before = shop.store, (shop.at_stripe(), shop.effects())
    assert shop.closed("o1")
    shipments = list(shop.view("o1").fulfillments.values())
    for head in shop.commit_positions()[1:]:
        shop.store = original
        restore(shop, (head, shop.clock.now))
        if shop.holds() == ["RECOVERY"]:
            shop.receive("pot", 1)
            shop.release()
        if kind == "prepaid":  # no capture shows which goods have left, so the order asks for reports
            Clerk(shop, Shipments(shop, shipments)).work_through("o1")
            tracking = [parcel.tracking for parcel in shop.view("o1").fulfillments.values()]
            assert tracking == [parcel.tracking for parcel in shipments], head
            for number, parcel in shop.view("o1").fulfillments.items():
                if not parcel.delivered:
                    shop.do(c.RecordDelivery("o1", parcel=number, outcome="delivered"))
        view = shop.view("o1")
        assert (view.order.closed, balance(view).net_paid, shop.dead_letters()) == ("delivered", 4499, {}), head
        assert (shop.at_stripe(), shop.effects()) == before, head


def test_a_void_at_stripe_holds_the_order(open_shop, restore):
    shop = open_shop(STRIPE, pots=0)
    shop.place_lines("o1", POT, payment_token=shop.token("saved card"))
    shop.work()
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1"))
    restore(shop, backup)
    shop.receive("pot", 1)
    shop.work()
    assert (shop.holds(), shop.view("o1").payment.remainder()) == (["AWAITING_PAYMENT"], 0)
    assert (shop.at_stripe(), shop.effects()) == (([0], []), {})


def test_a_cancelled_prepaid_order_is_neither_shipped_nor_refunded_again(open_shop, restore):
    shop = open_shop(STRIPE, pots=0)
    shop.place_lines("o1", POT, payment_token=shop.token("prepaid", 3499))
    shop.work()
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1"))
    restore(shop, backup)
    shop.receive("pot", 1)
    shop.work()
    assert "EUR 34.99 refunded" in hold_cause(shop.view("o1"), HoldReason.RECOVERY)

    shop.do(c.CancelOrder("o1"))
    assert (shop.view("o1").order.closed, shop.at_stripe(), shop.effects()) == ("cancelled", ([3499], [3499]), {})


def test_a_recovered_refund_that_fails_later_is_owed_again(open_shop):
    shop = open_shop(STRIPE)
    shop.submit(payment_token=shop.token("checkout"))
    backup = shop.back_up()
    shop.do(c.RefundOrder("o1", amount=500))
    shop.restore(backup)
    assert shop.recover()["o1"][0] == "recorded"
    shop.stripe.set_status(shop.stripe.all("refund")[0]["id"], "failed")
    shop.do(SyncPayment("o1"))
    assert balance(shop.view("o1")).refunded == 0


def test_an_order_id_that_the_shop_reuses_with_another_payment_is_held(open_shop):
    shop = open_shop(STRIPE)
    backup = shop.back_up()
    shop.submit(payment_token=shop.token("checkout"))
    shop.restore(backup)
    shop.recover()
    shop.submit(payment_token=shop.token("checkout"))
    assert "a different payment for this order ID" in hold_cause(shop.view("o1"), HoldReason.RECOVERY)
    assert (shop.view("o1").payment.authorized, shop.view("o1").fulfillments) == (None, {})


@pytest.fixture
def easypost(open_shop, monkeypatch):
    """A prepaid shop whose staff ship with EasyPost labels. A restore also loses the links to the shipments."""
    monkeypatch.setattr(label_history, "PAGE_SIZE", 2)
    with closing(FakeEasyPost()) as account, ExitStack() as stack:
        shop = open_shop(structs.replace(STRIPE, sender="person"))
        values = {
            **account.settings("north"),
            "warehouses": "north",
            "warehouse_service": "manual",
            "gateway_url": account.url,
        }

        def connect():
            router = build_router(load(values, environment={})[0], stack)
            shop.use(replace(shop.router, carrier=router.carrier, label_defaults=router.label_defaults))

        def restore_with_lost_links(backup, restore=shop.restore):
            connect()
            restore((backup[0], datetime.now(UTC) - timedelta(minutes=1)))

        connect()
        shop.restore, shop.easypost = restore_with_lost_links, account
        yield shop


def test_scanned_labels_are_recorded_and_no_label_is_bought_again(easypost, restore):
    shop, names = easypost, ["o1", "o2", "o3", "o4", encode_id("#" * 30)]
    tokens = {name: shop.token("prepaid") for name in names}
    shop.place("o1", payment_token=tokens["o1"])
    backup = shop.back_up()
    for name in names[1:]:
        shop.submit(name, payment_token=tokens[name])
    labels = {name: shop.view(name).fulfillments[1].tracking for name in names}
    for shipment in shop.easypost.bought():
        if shipment["tracking_code"] != labels["o4"]:
            shop.easypost.scan(shipment, "in_transit")
    restore(shop, backup)
    for name in names[1:]:
        shop.submit(name, payment_token=tokens[name])
    shop.clock.advance(timedelta(seconds=10))
    shop.work()

    parcels = {name: shop.view(name).fulfillments[1] for name in names}
    assert {name: parcel.tracking for name, parcel in parcels.items()} == labels
    assert [name for name, parcel in parcels.items() if not parcel.handed_over] == ["o4"]
    assert "staff may have shipped" in hold_cause(shop.view("o4"), HoldReason.RECOVERY)
    shop.release("o4")
    assert (len(shop.easypost.bought()), shop.stock("pot").on_hand) == (5, 6)


def test_a_label_that_was_replaced_after_an_address_change_holds_the_order(easypost, restore):
    shop = easypost
    shop.submit(payment_token=shop.token("checkout"))
    backup = shop.back_up()
    shop.do(c.ChangeAddress("o1", address=Address(name="Test Customer", street="3 Test Rd", city="Oslo", country="NO")))
    restore(shop, backup)
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    assert shop.view("o1").fulfillments[1].tracking == shop.easypost.bought()[1]["tracking_code"]
    assert (shop.holds(), len(shop.easypost.bought())) == (["RECOVERY"], 2)


def test_a_repeated_return_gets_its_lost_label(easypost, restore):
    shop = easypost
    shop.submit(payment_token=shop.token("checkout"))
    shop.do(c.ShipParcel("o1", parcel=1))
    backup = shop.back_up()
    shop.do(c.CreateReturn("o1", lines=[(2, 1)], label=True))
    restore(shop, backup)
    shop.do(c.CreateReturn("o1", lines=[(2, 1)], label=True))
    [_, label] = shop.easypost.bought()
    assert shop.view("o1").returns.by_number[1].label.purchased.tracking == label["tracking_code"]
