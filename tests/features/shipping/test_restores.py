"""After a restore, the recovery check asks every warehouse service."""

from tests.kit.shop.warehouses import LOGISTICS, STAFF, SUPPLIER


def test_a_lost_shipment_of_a_supplier_is_recorded_and_not_repeated(open_shop):
    shop = open_shop(LOGISTICS, SUPPLIER)
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.finish_picks("supplier")
    tracking = shop.view("o1").fulfillments[1].tracking

    shop.restore(backup)
    shop.work()

    assert (shop.view("o1").fulfillments[1].tracking, shop.holds()) == (tracking, [])
    assert (shop.picks("supplier"), shop.amounts("captures")) == (["o1+1:pick:1"], [4499])


def test_a_lost_pick_at_another_service_than_the_new_plan_holds_the_order(open_shop):
    shop = open_shop(LOGISTICS, SUPPLIER)
    shop.place("o1")
    backup = shop.back_up()
    shop.stock_up("logistics")  # the restore loses this delivery
    shop.work()

    shop.restore(backup)
    shop.work()

    assert (shop.holds(), shop.picks("supplier")) == (["RECOVERY"], [])
    assert "was sent to warehouse logistics" in shop.view("o1").process.recovery.doubts[0]


def test_an_order_whose_refusal_was_lost_does_not_ship_twice(open_shop):
    shop = open_shop(LOGISTICS, SUPPLIER, STAFF)
    shop.stock_up("logistics")
    shop.remote["logistics"].behave(refused_pick_share=1)
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.finish_picks("supplier")

    shop.restore(backup)
    shop.remote["logistics"].behave(refused_pick_share=0)
    shop.work()

    assert (shop.parcel_warehouses(), shop.view("o1").fulfillments[2].handed_over) == (["supplier"], True)
    assert (shop.picks("logistics"), shop.picks("supplier"), shop.amounts("captures")) == ([], ["o1+2:pick:1"], [4499])
