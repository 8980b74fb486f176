"""Test that the texts of a connected shop replace those in Orderwright."""

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.orders.commands import AddComment
from orderwright.application.back_office.shipping.packer_question import question_for_packer
from orderwright.application.connectors.shops.accept_lines import AcceptShopLines
from orderwright.application.connectors.shops.draft import Draft
from orderwright.domain.process.core.shop_connection import DETAILS, ShopConflictDetected
from orderwright.domain.redaction import unredacted
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF)


def person(shop, order):
    return shop.runtime.storage.key_store().decrypt_person(shop.view(order).placed.person)


def texts(shop, order):
    return shop.view(order).placed.line_texts(person(shop, order))


def order_in_medium(shop):
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.change_text(order, "CUP", "Medium")
    shop.settle()
    assert texts(shop, order) == {1: "Size: Medium"}
    return order


def change_text(shop, order, text, sku="CUP"):
    shop.fake.change_text(order, sku, text)
    shop.settle()


def test_a_new_note_replaces_the_old_one_without_an_item(shop):
    order = shop.order()
    for note in ("Ring twice", "Ring three times", ""):
        shop.fake.change_note(order, note)
        shop.settle()
        assert (person(shop, order).note, shop.problems(order), shop.view(order).order.holds) == (note, [], {})


@only_woocommerce
def test_a_new_size_replaces_the_old_one_and_the_packer_confirms_it(shop):
    order = order_in_medium(shop)
    for size in ("Small", "Medium"):
        change_text(shop, order, size)
        assert (texts(shop, order), shop.problems(order)) == ({1: f"Size: {size}"}, [])
    assert question_for_packer(shop.view(order), 1).steps == ("Check 1 x CUP against the new text.",)
    shop.sync(since=shop.start)
    assert len(shop.view(order).order.text_changes) == 2


@only_woocommerce
def test_a_text_from_orderwright_stays_until_the_shop_changes_that_text(shop):
    order = order_in_medium(shop)
    shop.execute(c.ChangeTexts, order, lines={1: "Size: Large"})
    shop.fake.change_note(order, "Ring twice")
    shop.settle()
    assert texts(shop, order) == {1: "Size: Large"}
    change_text(shop, order, "Small")
    assert texts(shop, order) == {1: "Size: Small"}


@only_woocommerce
def test_a_text_that_changes_just_before_the_parcel_leaves_is_reported(shop):
    order = order_in_medium(shop)
    shop.fake.change_text(order, "CUP", "Small")
    shop.ship(order)
    shop.settle()
    assert shop.problems(order) == ["The text of CUP changed in the shop, but 1 had already shipped"]


@only_woocommerce
def test_a_personalized_line_that_replaces_another_has_its_own_text(shop):
    shop.fake.add_product("MUG", price=995, stock=5)
    shop.pipeline.receive_stock("MUG", 5)
    order = order_in_medium(shop)
    shop.fake.change_variant(order, "CUP", "MUG")
    change_text(shop, order, "Small", sku="MUG")
    assert (shop.unshipped(order), texts(shop, order)[2], shop.problems(order)) == ({"MUG": 1}, "Size: Small", [])


@only_woocommerce
def test_accepted_units_have_their_text_at_once_and_the_conflict_stores_it_encrypted(shop):
    order = order_in_medium(shop)
    shop.fake.set_quantity(order, "CUP", 2)
    shop.settle()
    shop.sync(since=shop.start)
    [conflict] = shop.view(order).process.shop.conflicts
    assert "Medium" not in unredacted(conflict)
    shop.execute(AcceptShopLines, order, item="conflict-1", difference="paid")
    assert texts(shop, order) == {1: "Size: Medium", 2: "Size: Medium"}


@only_woocommerce
def test_a_stored_conflict_about_a_text_ends_with_the_shops_text(shop, monkeypatch):
    def as_earlier_release(command, view, context):
        read = view.process.shop.last_read
        draft = Draft(view, read, context)
        draft.differ(DETAILS, "the options or personalization of CUP changed in the shop")
        draft.record(replace(read, details="0123456789abcdef"))
        return draft.changes

    order = order_in_medium(shop)
    shop.fake.change_text(order, "CUP", "Small")
    with monkeypatch.context() as patch:
        patch.setattr(AddComment, "decide", as_earlier_release)
        patch.setattr(AddComment, "records", (ShopConflictDetected,))
        shop.execute(AddComment, order, note="stores the events of that release")
    assert list(shop.view(order).order.holds) == ["shop-1"]
    shop.settle()
    assert (texts(shop, order), shop.problems(order), shop.view(order).order.holds) == ({1: "Size: Small"}, [], {})
