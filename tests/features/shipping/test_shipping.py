"""Parcels of warehouses that buy their labels or do not track their stock."""

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service
from orderwright.domain.outside import PickParcel
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.values import Address
from tests.kit.shop.warehouses import LOGISTICS, STAFF, SUPPLIER

NEW_ADDRESS = Address(name="Test Customer", street="2 Test Street", city="Leeds", country="GB")


def test_a_supplier_ships_with_its_own_label_and_without_stock(open_shop):
    shop = open_shop(STAFF, SUPPLIER)
    shop.submit()
    assert shop.amounts("captures") == []
    shop.finish_picks("supplier")

    parcel = shop.view("o1").fulfillments[1]
    assert shop.emails() == [("parcel_shipped", {"tracking": parcel.tracking, "carrier": "Northpost"})]
    assert (shop.ledger("labels"), shop.amounts("captures")) == ([], [4499])
    assert [row for row in shop.store.read_all(after=0, limit=999) if row.stream.startswith("stock-")] == []
    shop.advance(days=15)
    assert shop.view("o1").order.closed == "delivered"


def test_each_parcel_of_an_order_goes_to_its_own_warehouse_service(open_shop):
    shop = open_shop(LOGISTICS, {**SUPPLIER, "skus": ["pot"]})
    shop.receive("cup", 3, "logistics")
    shop.submit()
    assert (shop.picks("logistics"), shop.picks("supplier"), shop.ledger("picks")) == (
        ["o1+1:pick:1"],
        ["o1+2:pick:1"],
        [],
    )
    assert [row["fulfillment_id"] for row in shop.ledger("labels")] == ["o1+1"]


def test_a_sku_that_the_supplier_does_not_list_is_backordered_where_stock_is_tracked(open_shop):
    shop = open_shop({**SUPPLIER, "skus": ["cup", "POT"]}, STAFF)
    shop.submit()
    assert (shop.parcel_warehouses(), shop.stock("pot", "staff").backordered) == (["supplier"], 1)


def test_an_unlisted_sku_holds_the_order_if_no_warehouse_tracks_stock(open_shop):
    shop = open_shop({**SUPPLIER, "skus": ["cup"]})
    shop.submit()
    [item] = order_items(shop.view("o1"))
    assert "a SKU that no warehouse may supply" in item.problem
    shop.configure(SUPPLIER)
    shop.release()
    assert shop.parcel_warehouses() == ["supplier"]


def test_a_cancellation_withdraws_the_pick_at_the_right_service(open_shop):
    shop = open_shop(LOGISTICS, SUPPLIER)
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    shop.finish_picks("supplier")
    assert (shop.view("o1").order.closed, shop.amounts("captures")) == ("cancelled", [])


def test_the_supplier_gets_a_changed_address(open_shop):
    shop = open_shop(SUPPLIER)
    shop.submit()
    shop.do(c.ChangeAddress("o1", address=NEW_ADDRESS))
    _, (second, _) = shop.world.requests(PickParcel)
    assert (second.person, second.buy_label) == (shop.view("o1").order.placed.person, True)
    shop.finish_picks("supplier")
    assert shop.amounts("captures") == [4499]


def test_a_parcel_keeps_its_setup_when_the_settings_change(open_shop):
    shop = open_shop({**SUPPLIER, "service": "manual"})
    shop.submit()
    shop.configure({"id": "supplier", "service": "https://supplier.example"})
    shop.do(c.ShipParcel("o1", tracking="T1", lines={1: 2}))
    shop.do(c.ShipParcel("o1", parcel=2))

    assert (shop.ledger("labels"), shop.picks("supplier"), sum(shop.amounts("captures"))) == ([], [], 4499)
    assert [facts["tracking"] for _, facts in shop.emails()] == ["T1", ""]


def test_the_parcels_of_a_removed_service_go_to_no_other_service(open_shop):
    shop = open_shop(SUPPLIER)
    shop.submit()
    shop.configure({"id": "supplier"}, warehouse_service="https://default.example")
    shop.finish_picks("supplier")
    [reason] = shop.dead_letters().values()
    assert "warehouse supplier, which is no longer in the `warehouses` setting" in reason


def test_untracked_stock_cannot_be_received_or_restocked(open_shop):
    shop = open_shop(SUPPLIER, STAFF)
    with pytest.raises(CommandRefused, match="not tracked"):
        shop.receive("cup", 1, "supplier")
    shop.submit()
    shop.finish_picks("supplier")
    shop.do(c.CreateReturn("o1", lines={2: 1}))
    with pytest.raises(CommandRefused, match="not tracked"):
        shop.do(c.ReceiveReturn("o1", number=1, restock=True))

    shop.do(c.ReceiveReturn("o1", number=1, restock=True, warehouse="staff", resolution="refund"))
    assert (shop.stock("pot", "staff").on_hand, shop.amounts("refunds")) == (1, [3000])


def test_a_cancelled_parcel_that_leaves_a_supplier_changes_no_stock(open_shop):
    shop = open_shop(SUPPLIER)
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    assert [item.kind for item in order_items(shop.view("o1"))] == ["shipped_after_cancel"]


def test_label_details_are_refused_if_the_warehouse_buys_the_label(open_shop):
    shop = open_shop(SUPPLIER)
    shop.submit()
    with pytest.raises(CommandRefused, match="warehouse buys the label"):
        shop.do(c.SetParcelDetails("o1", weight_g=500))


def test_a_store_pickup_never_goes_to_an_external_warehouse(open_shop):
    shop = open_shop(SUPPLIER, STAFF)
    shop.stock_up("staff")
    shop.submit("o1", service=Service.PICK_UP)
    shop.submit("o2", service=Service.PICK_UP, pickup_at="supplier")
    assert (shop.parcel_warehouses("o1"), shop.holds("o2"), shop.picks("supplier")) == (["staff"], ["OTHER"], [])
    assert shop.view("o2").order.holds["OTHER"].note.startswith("warehouse supplier has its own warehouse service")
