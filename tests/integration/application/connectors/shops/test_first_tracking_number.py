"""Test a tracking number that staff report after the shop's completion has shipped the parcel."""

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.connectors.imports.order_conversion import ImportOptions, convert
from orderwright.application.connectors.shops import shipments
from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft
from orderwright.application.connectors.shops.order_sync import SyncShopOrder
from orderwright.commands import ShipParcel
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.shop.connected import STAFF

PORTAL = STAFF | {"carrier_service": "manual"}


def test_a_tracking_file_replaces_the_placeholder_and_the_shop_tells_the_customer_once(connect):
    shop = connect(settings=PORTAL)
    packed, confirmed = orders = [shop.order({"CUP": 1}) for _ in range(2)]
    shop.pack(packed)
    for order in orders:
        shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, confirmed)
    assert [shop.shipped(order) for order in orders] == [{"CUP": 1}] * 2
    emails = {order: shop.fake.shipping_emails(order) for order in orders}

    shipper = BatchShipper(handler=shop.runtime.handler(), actor="staff", asks_packer=True)
    rows = [Shipment(order_id=shop.id(order), tracking=f"DHL{order}", carrier="DHL") for order in orders]
    for status in ("applied", "no_change"):
        assert [ship_plan(shipper, plan).status for plan in shipper.plan(rows)] == [status] * 2
    shop.settle()
    for order in orders:
        assert shop.fake.tracking_numbers(order) == [f"DHL{order}"]
        assert shop.fake.shipping_emails(order) == emails[order] + 1
    assert shop.problems() == []
    [other] = shipper.plan([Shipment(order_id=shop.id(packed), tracking="OTHER1")])
    assert other.code == "correction_required"


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_orderwright_sends_its_own_shipping_email_again(connect):
    shop = connect(settings=PORTAL, emails="orderwright")
    order = shop.order()
    shop.ship(order)
    shop.work()
    for _ in range(2):
        shop.execute(ShipParcel, order, tracking="DHL1")
        shop.work()
    assert shop.emails().count("parcel_shipped") == 2


def test_a_number_that_an_earlier_release_left_to_staff_is_not_sent(connect, monkeypatch):
    shop = connect(settings=PORTAL)
    order = shop.order()
    shop.ship(order)
    shop.settle()
    emails = shop.fake.shipping_emails(order)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(shipments, "_is_number_left_to_staff", lambda *_: True)
        shop.execute(ShipParcel, order, tracking="DHL1", correct=True)
        shop.settle()
    shop.sync(since=shop.start)
    shop.settle()
    assert shop.fake.shipping_emails(order) == emails
    assert shop.problems() == ["The shop lacks the corrected tracking number DHL1 of parcel 1"]


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_parcel_that_an_earlier_release_did_not_report_is_left_to_staff(connect, monkeypatch):
    shop = connect(settings=PORTAL)
    new_read = SyncShopOrder._new_read
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(
            SyncShopOrder, "_new_read", lambda *args, **options: replace(new_read(*args, **options), payment_method="")
        )
        order = shop.order()
        shop.fake.ship(order)
        shop.settle()
        shop.execute(ConfirmGoodsLeft, order)
    emails = shop.fake.shipping_emails(order)
    shop.execute(ShipParcel, order, tracking="DHL1", correct=True)
    for _ in range(2):
        shop.sync(since=shop.start)
        shop.settle()
        assert shop.fake.shipping_emails(order) == emails
        assert shop.problems() == ["The shop lacks the corrected tracking number DHL1 of parcel 1"]


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_new_connection_sends_no_number_for_an_order_that_is_already_complete(connect):
    shop = connect(settings=PORTAL, start=False)
    order = shop.fake.checkout({"CUP": 1})
    document = convert(shop.connector.calls.api.read([order])[order].exported, ImportOptions()).order
    shop.pipeline.client.submit(document)
    shop.work()
    shop.pipeline.client.execute(ShipParcel(document["order_id"], tracking="DHL1"))
    shop.fake.ship(order)
    emails = shop.fake.shipping_emails(order)
    shop.advance(3600)
    shop.sync(since=shop.start)
    shop.settle()
    assert shop.view(order).process.shop.reports
    assert (shop.fake.shipping_emails(order), shop.problems()) == (emails, [])
