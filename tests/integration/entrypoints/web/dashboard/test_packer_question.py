"""Each page that ships a changed parcel asks the packer about its contents."""

import re

import pytest
from msgspec.structs import replace
from werkzeug.datastructures import MultiDict

from orderwright import commands as c
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.events import Service
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.values import OrderLine
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from tests.kit.orders import an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.web.browser import ParsedPage

NAME = '<b>"Чашка"'


@pytest.fixture
def dashboard(shop, make_dashboard):
    shop.policy = Policy(sender="person")
    for sku in ("cup", "pot", "jug"):
        shop.receive(sku)
    shop.worker()
    return make_dashboard(warehouse_service="manual", products={"cup": {"name": NAME}})


def change(shop, command):
    """Run the command, and wait until the order's last parcel is back on the pick list."""
    picks = shop.event_types(command.order_id).count("PickAccepted")
    shop.handler.execute(command, actor="office")
    drive(shop, lambda: shop.event_types(command.order_id).count("PickAccepted") > picks, wake_ready_jobs=True)


def place(shop, order_id, **fields):
    order = replace(an_order(order_id=order_id), **fields)
    shop.store.append([order_placed_request(order, shop.store, shop.policy)])
    drive(shop, lambda: "PickAccepted" in shop.event_types(order_id), wake_ready_jobs=True)


def place_and_reduce(shop, order_id, **fields):
    place(shop, order_id, **fields)
    change(shop, c.CancelOrder(order_id, lines={1: 1}, confirm=True))


def text(response):
    return " ".join(ParsedPage(response.text).text.split())


def choices(response):
    return re.findall('type="(?:radio|checkbox)" name="(contents|digest-.*?)" value="(.+?)"', response.text)


def outcome(shop, order_id):
    view = shop.view(order_id)
    return max(view.fulfillments.items())[1].has_left(), [item.kind for item in order_items(view)]


def test_the_single_form_asks_and_only_the_current_answer_counts(shop, admin, database):
    place_and_reduce(shop, "o1")
    catch_up(database)
    for path in ("/warehouse", "/warehouse/parcel/1/o1"):
        assert f"ake out 1 {TIMES} {NAME} (cup)" in text(admin.get(path))
    form = admin.review("/warehouse/parcel/1/o1", "/shipped/1/o1")
    assert f"The order has changed. Take out 1 {TIMES} {NAME} (cup)" in text(form)
    review = admin.confirm(form, **dict(choices(form)))
    change(shop, c.CancelOrder("o1", lines={1: 1}, confirm=True))
    form = admin.confirm(review)
    assert "the order has changed again" in text(form)
    assert "contents" not in ParsedPage(form.text).forms[-1][1]
    review = admin.confirm(form, **dict(choices(form)))
    assert [admin.confirm(review).status_code for _ in range(2)] == [303, 303]
    assert outcome(shop, "o1") == (True, [])


def test_a_parcel_that_ships_without_the_answer_is_listed_with_its_products(shop, admin, database):
    place_and_reduce(shop, "o1")
    admin.confirm(admin.confirm(admin.get("/shipped/1/o1"), contents=""))
    catch_up(database)
    for path in ("/attention", "/dismiss/o1?item=check-1-1"):
        assert f"may have contained 1 {TIMES} {NAME} (cup) that had been removed" in text(admin.get(path))


@pytest.mark.parametrize("route", ["ready", "collected"])
def test_a_store_pickup_asks_too(shop, admin, route):
    place_and_reduce(shop, "o1", service=Service.PICK_UP)
    form = admin.post(f"/{route}/1/o1", {"id": "a" * 32, "confirmed": ""})
    admin.confirm(admin.confirm(form, **dict(choices(form))))
    shop.handler.execute(c.MarkCollected("o1"), actor="office")
    assert outcome(shop, "o1") == (True, [])


def test_a_batch_ships_only_the_changed_parcels_that_the_packer_confirms(shop, admin):
    orders = ("confirmed", "ignored", "outdated")
    for order_id in orders:
        place_and_reduce(shop, order_id)
    preview = admin.post("/ship-parcels/preview", MultiDict([("parcel", f"{order_id}/1") for order_id in orders]))
    change(shop, c.CancelOrder("outdated", lines={1: 1}, confirm=True))
    fields = re.findall('hidden" name="(.*?)" value="(.*?)"', preview.text) + choices(preview)[::2]
    result = text(admin.post("/ship-parcels", MultiDict(fields)))
    assert "ignored parcel 1 It has changed, and nobody confirmed its contents" in result
    assert "outdated parcel 1 Its contents, address, label or amount changed since the preview" in result
    assert [outcome(shop, order_id) for order_id in orders] == [(True, []), (False, []), (False, [])]


@pytest.mark.parametrize(("is_confirmed", "items"), [(True, []), (False, ["parcel_check"])])
def test_the_pack_page_asks_about_a_parcel_that_a_swap_replaced(shop, admin, is_confirmed, items):
    place(shop, "o1")
    change(shop, c.EditOrder("o1", swap=[c.Swap(line=1, sku="jug"), c.Swap(line=2, sku="jug")]))
    page = admin.confirm(admin.get("/pack/2/o1"), code="4*jug")
    assert "Parcel 1 is not packed and has not shipped." in text(page)
    admin.confirm(page, action="ship", **dict(choices(page) if is_confirmed else ()))
    assert outcome(shop, "o1") == (True, items)


def test_a_sku_without_a_name_is_not_shown_as_the_product_whose_sku_it_starts_with(shop, admin, database):
    sku = "cup holder_set"
    shop.receive(sku)
    shop.place_lines("o1", OrderLine(number=1, sku=encode_id(sku), quantity=2, amount=1000))
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), wake_ready_jobs=True)
    change(shop, c.CancelOrder("o1", lines={1: 1}, confirm=True))
    catch_up(database)
    assert f"Take out 1 {TIMES} {sku}" in text(admin.get("/shipped/1/o1"))


def test_a_sku_or_an_id_that_looks_like_an_amount_is_not_reformatted(shop, admin, database):
    sku = "CARD EUR 25.00"
    shop.receive(sku)
    shop.place_lines("o1", OrderLine(number=1, sku=encode_id(sku), quantity=2, amount=1000))
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), wake_ready_jobs=True)
    catch_up(database)
    events = text(admin.get("/order/o1?events=all"))
    assert (f"2 x {sku}" in events, "€25.00" in events, "€10.00" in events) == (True, False, True)
    assert "no order JPY 1200" in text(admin.get("/order/JPY 1200"))
