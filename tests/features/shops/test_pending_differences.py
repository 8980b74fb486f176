"""Test that a difference from the shop stays pending, has one hold, and ends when it is gone or staff decide."""

from unittest.mock import patch

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.connectors.shops import lines
from orderwright.application.connectors.shops.accept_lines import AcceptShopLines
from orderwright.application.connectors.shops.order_sync import BRIEF_WAIT
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.editing import Swap
from orderwright.domain.process.accounts.balance import balance
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
S, M, L, XL = "SHIRT-S", "SHIRT-M", "SHIRT-L", "SHIRT-XL"


@pytest.fixture
def shop(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    for sku in (S, M, L, XL):
        shop.fake.add_variant(sku, price=2790 if sku == XL else 2490, stock=20)
        shop.pipeline.receive_stock(sku, 20)
    return shop


def state(shop, order):
    """Return the goods to ship, the holds and the problems, after both sides have reacted."""
    shop.advance(5)
    shop.settle()
    return shop.unshipped(order), list(shop.view(order).order.holds), shop.problems(order)


def conflict(shop, order):
    [item] = [item for item in shop.items(order) if item.kind == "shop_change"]
    return item


def discounted_size_change(shop):
    order = shop.fake.checkout({M: 1, "CUP": 1})
    shop.fake.apply_coupon(order, 10)
    shop.settle()
    shop.fake.change_variant(order, M, L)
    return order


def dearer_size_change(shop):
    order = shop.order({M: 1, "CUP": 1})
    shop.fake.change_variant(order, M, XL)
    shop.settle()
    return order


def assert_completes(shop, order, units):
    tracking = shop.ship(order)
    assert state(shop, order) == ({}, [], [])
    assert (shop.fake.reports(order), shop.fake.state(order)) == ([(tracking, units)], "completed")


@only_woocommerce
@pytest.mark.parametrize("is_released", [False, True])
def test_a_size_change_is_applied_once_the_coupon_covers_it(shop, is_released):
    order = discounted_size_change(shop)
    assert state(shop, order)[:2] == ({M: 1, "CUP": 1}, ["shop-1"])
    if is_released:
        assert shop.execute(c.ReleaseOrder, order, name="shop-1").notice == f"the order ships 1 x {M}, 1 x CUP"
        assert state(shop, order) == ({M: 1, "CUP": 1}, [], [])
    shop.fake.apply_coupon(order, 10)
    assert state(shop, order) == ({"CUP": 1, L: 1}, [], [])
    assert shop.view(order).process.shop.last_read.unrefundable == 0
    assert_completes(shop, order, {"CUP": 1, L: 1})


def test_a_size_that_shipped_before_its_change_does_not_ship_again_when_staff_change_it_back(shop):
    shop.fake.add_variant("VASE", price=1500, stock=5)  # it has no stock here, so the order stays open
    order = shop.order({M: 1, "VASE": 1})
    shop.fake.change_variant(order, M, L)
    shop.sync(stock=False)
    shop.ship(order)
    shop.fake.change_variant(order, L, M)
    unshipped, _, _ = state(shop, order)
    assert (shop.shipped(order), unshipped) == ({M: 1}, {"VASE": 1})


@only_woocommerce
def test_a_discount_on_another_line_covers_a_dearer_size(shop):
    order = dearer_size_change(shop)
    total = shop.view(order).placed.total
    shop.fake.set_price(order, "CUP", 995 - 299)
    assert state(shop, order)[:2] == ({M: 1, "CUP": 1}, ["shop-1"])
    shop.fake.set_price(order, "CUP", 995 - 300)
    assert state(shop, order) == ({"CUP": 1, XL: 1}, [], [])
    assert shop.view(order).placed.total == total


@only_woocommerce
def test_an_addition_is_not_free_while_the_shops_total_is_not_recalculated(shop):
    order = shop.order({"CUP": 1})
    found = shop.fake.orders[int(order)]
    totals = {name: found[name] for name in ("total", "total_tax")}
    shop.fake.set_quantity(order, "TEA", 1)
    found |= totals
    assert state(shop, order)[:2] == ({"CUP": 1}, ["shop-1"])


@only_woocommerce
@pytest.mark.parametrize(("difference", "added"), [("paid", 300), ("waived", 0)])
def test_one_action_accepts_a_dearer_size(shop, difference, added):
    order = dearer_size_change(shop)
    paid = balance(shop.view(order)).paid
    item = conflict(shop, order)
    assert item.action == (
        f"Accept the shop's items to ship 1 x CUP, 1 x {XL}, with the EUR 3.00 more as paid or waived. If you correct "
        f"the order in the shop instead, this hold ends by itself. Releasing it ships 1 x {M}, 1 x CUP, as before the "
        "change."
    )
    assert item.command == f"orderwright shops accept {order} conflict-1 --difference paid"

    result = shop.execute(AcceptShopLines, order, item=item.key, difference=difference)
    assert result.notice == f"the order ships 1 x {XL}, 1 x CUP"
    assert state(shop, order) == ({"CUP": 1, XL: 1}, [], [])
    assert balance(shop.view(order)).paid == paid + added
    assert_completes(shop, order, {"CUP": 1, XL: 1})


@only_woocommerce
def test_a_repeated_acceptance_is_a_duplicate_only_with_the_same_data(shop):
    order = dearer_size_change(shop)

    def accept(key, item="conflict-1", difference="paid"):
        command = AcceptShopLines(order, item=item, difference=difference)
        return shop.memory.handler.execute(command, actor="staff", key=key).status

    assert [accept("k"), accept("k")] == ["applied", "duplicate"]
    for key in ("k", ""):
        for other in ({"item": "conflict-2"}, {"difference": "waived"}):
            with pytest.raises(CommandRefused):
                accept(key, **other)


@only_woocommerce
def test_a_further_change_replaces_the_conflict_and_its_old_lines_cannot_be_accepted(shop):
    order = dearer_size_change(shop)
    seen = conflict(shop, order)
    shop.fake.set_quantity(order, "TEA", 2)
    assert state(shop, order)[1] == ["shop-1"]
    with pytest.raises(CommandRefused, match="no open item 'conflict-1'"):
        shop.execute(AcceptShopLines, order, item=seen.key, difference="waived")

    seen = conflict(shop, order)
    shop.execute(c.CancelOrder, order, lines={2: 1})
    shop.work()
    with pytest.raises(CommandRefused, match="has changed since the shop was read"):
        shop.execute(AcceptShopLines, order, item=seen.key, difference="waived")
    shop.settle()
    shop.execute(AcceptShopLines, order, item=conflict(shop, order).key, difference="waived")
    assert state(shop, order)[:2] == ({XL: 1, "TEA": 2}, [])


@only_woocommerce
def test_an_accepted_addition_does_not_ship_if_the_shop_has_already_removed_it(shop):
    order = shop.order({"CUP": 1})
    shop.fake.set_quantity(order, "TEA", 1)
    shop.settle()
    shop.fake.set_quantity(order, "TEA", 0)
    shop.execute(AcceptShopLines, order, item="conflict-1", difference="waived")
    assert state(shop, order) == ({"CUP": 1}, [], [])


def test_an_addition_that_staff_remove_again_leaves_no_hold(shop):
    order = shop.order({"CUP": 1})
    shop.fake.set_quantity(order, "TEA", 1)
    assert state(shop, order)[1]
    shop.fake.set_quantity(order, "TEA", 0)
    assert state(shop, order) == ({"CUP": 1}, [], [])
    assert_completes(shop, order, {"CUP": 1})


@only_woocommerce
def test_a_pending_edit_does_not_undo_a_later_swap_in_orderwright(shop):
    order = discounted_size_change(shop)
    shop.settle()
    shop.execute(c.EditOrder, order, swap=[Swap(line=1, sku=S)])
    shop.settle()
    shop.fake.apply_coupon(order, 10)
    units, holds, [problem] = state(shop, order)
    assert (units, holds) == ({"CUP": 1, S: 1}, ["shop-1"])
    assert problem.endswith("but it was then changed in Orderwright too")


@only_woocommerce
def test_a_refund_is_applied_once_while_an_edit_is_pending(shop):
    order = dearer_size_change(shop)
    shop.fake.refund(order, {"CUP": 1})
    assert state(shop, order)[:2] == ({M: 1}, ["shop-1"])
    shop.fake.set_price(order, XL, 2490)
    assert state(shop, order) == ({XL: 1}, [], [])


@only_woocommerce
def test_a_refund_of_an_unpaid_addition_keeps_the_order_on_hold(shop):
    order = shop.order({"CUP": 1})
    shop.fake.set_quantity(order, "TEA", 1)
    shop.settle()
    shop.fake.refund(order, {"TEA": 1})
    _, holds, [problem] = state(shop, order)
    assert len(holds) == 1
    assert problem.endswith("the shop does not show that the added units of TEA are paid for")


@only_woocommerce
def test_the_conflicts_that_an_earlier_release_stored_end_when_the_edit_is_covered(shop):
    order = discounted_size_change(shop)
    unpaid = (
        "the order changed in the shop (...), but the shop does not show that the customer has paid the higher total"
    )

    def refuse_and_forget(draft, read, _options, before):
        if tuple(read.lines) != draft.last_read.lines:
            draft.match_lines(tuple(read.lines))
            draft.conflict(unpaid)
            draft.conflict("the total changed in the shop from EUR 36.26 to EUR 38.75")
        return before

    with patch.object(lines, "follow_lines", refuse_and_forget):
        shop.sync()
    assert list(shop.view(order).order.holds) == ["shop-1", "shop-2"]
    shop.fake.apply_coupon(order, 10)
    assert state(shop, order) == ({"CUP": 1, L: 1}, [], [])


@only_woocommerce
def test_a_changed_total_has_one_hold_until_it_is_the_old_one_again(shop):
    order = shop.order({"CUP": 1})
    for price, total in ((1095, "15.85"), (1195, "16.85")):
        shop.fake.set_price(order, "CUP", price)
        assert state(shop, order)[1:] == (["shop-1"], [f"The total changed in the shop from EUR 14.85 to EUR {total}"])
    assert conflict(shop, order).action.endswith("Releasing it ships 1 x CUP.")
    shop.fake.set_price(order, "CUP", 995)
    assert state(shop, order) == ({"CUP": 1}, [], [])


def test_an_invalid_address_has_one_hold_until_the_shop_has_a_valid_one(shop):
    order = shop.order()
    for street in ("Torstra?e 2", "Torstra?e 3"):
        shop.fake.change_address(order, street)
        assert state(shop, order)[1] == ["shop-1"]
    shop.fake.change_address(order, "Torstraße 3")
    assert (state(shop, order)[1:], shop.street(order)) == (([], []), "Torstraße 3")


def test_an_address_that_staff_repeat_in_the_shop_after_shipping_is_no_conflict(shop):
    order = shop.order()
    address = shop.runtime.storage.key_store().decrypt_person(shop.view(order).placed.person).ship_to
    shop.execute(c.ChangeAddress, order, address=replace(address, street="Torstraße 5"))
    shop.work()
    shop.ship(order)
    shop.fake.change_address(order, "Torstraße 5")
    assert state(shop, order) == ({}, [], [])


@only_woocommerce
def test_an_order_that_the_shop_has_again_is_released(shop):
    order = shop.order({"CUP": 1})
    found = shop.fake.orders.pop(int(order))
    shop.advance(90_000)
    assert state(shop, order)[1] == ["shop-1"]
    shop.fake.orders[int(order)] = found
    shop.advance(90_000)
    assert state(shop, order) == ({"CUP": 1}, [], [])


def test_a_hold_in_the_shop_stops_the_goods_at_once_and_is_listed_only_if_it_lasts(shop):
    order = shop.order({"CUP": 1})
    for _ in range(2):
        shop.fake.hold(order)
        assert state(shop, order)[1:] == (["shop-status"], [])
        shop.advance(BRIEF_WAIT.total_seconds() * 0.8)
        assert state(shop, order)[1:] == (["shop-status"], [])
        shop.advance(BRIEF_WAIT.total_seconds() * 0.3)
        assert state(shop, order)[2] == ["On hold (shop status): the order is on hold in the shop"]
        assert shop.items(order)[0].action.endswith("Release it only to ship 1 x CUP regardless.")
        shop.fake.hold(order, held=False)
        shop.advance(3600)
        assert state(shop, order)[1:] == ([], [])


@pytest.mark.parametrize("lasts", [False, True])
def test_a_parcel_that_ships_during_a_hold_is_listed_only_until_it_is_reported(shop, lasts):
    order = shop.order({"CUP": 1})
    shop.fake.hold(order)
    tracking = shop.ship(order)
    assert state(shop, order)[2] == []
    if lasts:
        shop.advance(3600)
        assert state(shop, order)[2] == ["Parcel 1 has shipped, but the order is on hold in the shop"]
    shop.fake.hold(order, held=False)
    shop.advance(3600)
    assert (state(shop, order)[2], shop.fake.reports(order)) == ([], [(tracking, {"CUP": 1})])


@only_woocommerce
def test_the_tracking_note_names_the_size_that_has_shipped(shop):
    order = shop.order({L: 1})
    shop.execute(c.EditOrder, order, swap=[Swap(line=1, sku=M, name="Shirt - M")])
    shop.settle()
    shop.ship(order)
    shop.settle()
    [note] = shop.fake.notes[int(order)]
    assert note["note"].endswith("\n1 \N{MULTIPLICATION SIGN} Shirt - M</span>")
