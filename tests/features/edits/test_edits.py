"""Order edits in the whole pipeline. `o1` has 3 cups (EUR 10), a pot (EUR 30) and shipping (EUR 4.99)."""

from contextlib import closing

import pytest
from msgspec import structs

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.outside import AuthorizePayment, CapturePayment, Refused
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.edits.rules import revision
from orderwright.domain.values import Money
from tests.kit.example_edits import BIG_POT, LID, TOKEN, TOTAL, edit, finish, pick_list
from tests.kit.orders import CUPS, POT
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for sku, quantity in {"cup": 3, "pot": 1, "big-pot": 1, "lid": 2}.items():
            shop.receive(sku, quantity)
        yield shop
        assert shop.violations() == []
        assert [job.last_error for job in shop.store.runs() if job.state == "dead"] == []


def test_a_swap_keeps_the_price_and_travels_in_the_same_parcel_with_a_new_label(shop):
    shop.submit()
    effect = edit(shop, swap=BIG_POT).effect
    assert str(effect) == (
        "remove 1 x pot, add 1 x big-pot for EUR 30.00 as line 3, repack parcel 1, based on revision 1, "
        "new total EUR 44.99"
    )
    assert pick_list(shop) == {1: {"cup": 3, "big-pot": 1}}
    assert (shop.stock("pot").available(), shop.stock("big-pot").available()) == (1, 0)
    assert [shop.event_types("o1").count(name) for name in ("LabelPurchased", "LabelRefunded", "RiskAssessed")] == [
        2,
        1,
        2,
    ]
    assert (finish(shop), shop.amounts("authorizations")) == (("delivered", TOTAL), [TOTAL])
    summary = fold_order(shop.store.read_orders(["o1"]))
    assert (summary.total, summary.payment, summary.fulfillment) == (TOTAL, "paid", "delivered")


def test_swapping_part_of_a_line_moves_its_value_to_the_cent(shop):
    shop.submit()
    for _ in range(2):
        assert edit(shop, swap=[c.Swap(line=1, sku="lid", quantity=1)]).effect.total.amount == TOTAL
    assert finish(shop) == ("delivered", TOTAL)


def test_a_swapped_unit_takes_its_part_of_the_tax_and_the_discount(shop):
    shop.submit(lines=(structs.replace(CUPS, tax=150, discount=90), POT))
    edit(shop, swap=[c.Swap(line=1, sku="lid", quantity=1)])
    lid = shop.view("o1").order.placed.lines[-1]
    assert (lid.amount, lid.tax, lid.discount) == (334, 50, 30)


def test_a_lower_total_captures_less(shop):
    shop.submit()
    assert edit(shop, swap=[c.Swap(line=2, sku="lid", amount=700)]).effect.released.amount == 2300
    assert finish(shop) == ("delivered", TOTAL - 2300)


def test_a_higher_total_needs_a_payment_and_an_equal_one_refuses_it(shop):
    shop.submit()
    with pytest.raises(CommandRefused, match="costs EUR 7.00 more"):
        edit(shop, add=LID)
    with pytest.raises(CommandRefused, match="omit the second payment"):
        edit(shop, swap=BIG_POT, payment=TOKEN)


def test_the_difference_is_charged_separately_and_a_refund_spans_both_payments(shop):
    shop.submit()
    assert edit(shop, add=LID, payment=TOKEN).effect.surcharge == Money(amount=700, currency="EUR")
    assert (shop.amounts("captures"), pick_list(shop)) == ([700], {1: {"cup": 3, "pot": 1, "lid": 1}})
    assert (finish(shop), shop.amounts("authorizations")) == (("delivered", TOTAL + 700), [TOTAL, 700])
    shop.do(c.RefundOrder("o1"))
    assert sorted(shop.amounts("refunds")) == [700, TOTAL]


def test_money_due_counts_what_is_still_authorized(shop):
    shop.submit()
    edit(shop, remove={1: 3})
    edit(shop, add=LID)
    assert (finish(shop), shop.amounts("authorizations")) == (("delivered", TOTAL - 300), [TOTAL])


def test_adding_and_removing_an_item_refunds_only_what_was_paid_for_it(shop):
    shop.submit()
    edit(shop, add=LID, payment=TOKEN)
    edit(shop, remove={3: 1})
    assert finish(shop) == ("delivered", TOTAL)


def test_a_cancellation_returns_both_payments(shop):
    shop.submit()
    edit(shop, add=LID, payment=TOKEN)
    shop.do(c.CancelOrder("o1"))
    assert (finish(shop), shop.amounts("voids"), shop.stock("lid").available()) == (("cancelled", 0), [TOTAL], 2)


@pytest.mark.parametrize("failing", [AuthorizePayment, CapturePayment])
def test_a_failed_payment_leaves_the_order_and_its_authorization_as_they_were(shop, failing, monkeypatch):
    shop.submit()
    with monkeypatch.context() as patch:
        if failing is AuthorizePayment:
            shop.world.services.behave(hard_decline_share=1)
        else:
            patch.setattr(shop.world.services.payments, "capture", lambda _request: Refused(code="expired"))
        edit(shop, swap=BIG_POT, add=LID, payment=TOKEN)
    assert (pick_list(shop), shop.items()) == ({1: {"cup": 3, "pot": 1}}, ["edit-1"])
    assert shop.amounts("voids") == ([700] if failing is CapturePayment else [])
    assert finish(shop) == ("delivered", TOTAL)


@pytest.mark.parametrize("after_call", [AuthorizePayment, CapturePayment])
def test_a_parcel_that_leaves_during_the_payment_makes_the_edit_too_late(shop, after_call):
    shop.submit()
    shop.world.after_call[after_call] = lambda: shop.handler.execute(c.ShipParcel("o1", tracking="T"), actor="staff")
    edit(shop, swap=BIG_POT, add=LID, payment=TOKEN)
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert (shop.view("o1").order.edits[0].refusal.reason, finish(shop)) == ("too_late", ("delivered", TOTAL))


@pytest.mark.parametrize(("options", "charged"), [({"paid_by": "Bank transfer"}, 0), ({"payment": TOKEN}, 700)])
def test_an_edit_after_a_partial_shipment_charges_each_unit_once(shop, options, charged):
    shop.submit()
    shop.ship(lines={2: 1})
    assert edit(shop, swap=BIG_POT).status == "too_late"
    edit(shop, add=LID, **options)
    assert finish(shop) == ("delivered", TOTAL + charged)


def test_paid_by_is_not_encrypted_and_so_must_not_contain_an_email_address(shop):
    shop.submit()
    with pytest.raises(CommandRefused, match="paid_by.*not encrypted"):
        edit(shop, add=LID, paid_by="PayPal ada@example.com")
    assert not shop.view("o1").order.edits


def test_an_edit_before_the_authorization_never_raises_it(shop):
    shop.place("o1")
    edit(shop, add=LID, payment=TOKEN)
    assert (finish(shop), sorted(shop.amounts("authorizations"))) == (("delivered", TOTAL + 700), [700, TOTAL])


@pytest.mark.parametrize(
    ("policy", "picked"), [(ShippingPolicy.PARTIAL, {1: {"cup": 3}}), (ShippingPolicy.COMPLETE, {})]
)
def test_the_shipping_policy_applies_to_added_units_that_are_out_of_stock(shop, policy, picked):
    shop.submit(policy=policy)
    assert "1 x vase out of stock" in str(edit(shop, swap=[c.Swap(line=2, sku="vase")]).effect)
    assert pick_list(shop) == picked
    shop.receive("vase", 1)
    shop.work()
    assert finish(shop) == ("delivered", TOTAL)


def test_added_units_join_a_parcel_while_other_units_are_backordered(shop):
    shop.do(c.AdjustStock("north", "pot", -1, reason="broken"))
    shop.submit()
    edit(shop, add=LID, paid_by="Cash")
    assert pick_list(shop) == {1: {"cup": 3, "lid": 1}}


def test_an_edit_that_was_prepared_on_an_older_order_is_a_conflict(shop):
    shop.submit()
    prepared = revision(shop.view("o1"))
    shop.handler.execute(c.EditOrder("o1", remove={1: 1}, revision=prepared), actor="staff")
    with pytest.raises(c.OrderChanged, match="another edit"):
        edit(shop, swap=BIG_POT)
    shop.work()
    with pytest.raises(c.OrderChanged, match="revision 3, not 1"):
        edit(shop, swap=BIG_POT, revision=prepared)


def test_an_idempotency_key_applies_an_edit_once(shop):
    shop.submit()
    statuses = [shop.do(c.EditOrder("o1", add=LID, payment=TOKEN), key="k").status for _ in range(2)]
    assert (statuses, shop.amounts("captures")) == (["applied", "duplicate"], [700])
    with pytest.raises(c.KeyConflict):
        shop.do(c.EditOrder("o1", swap=BIG_POT), key="k")


def test_a_partial_cancellation_replaces_the_label(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    assert (pick_list(shop), len(shop.ledger("labels"))) == ({1: {"cup": 3}}, 2)


def test_swapped_goods_can_be_returned(shop):
    shop.submit()
    edit(shop, swap=[c.Swap(line=2, sku="big-pot", amount=3500)], payment=TOKEN)
    shop.ship()
    assert shop.take_back("o1", {3: 1}).refunded.amount == 3500
    assert (finish(shop), shop.stock("big-pot").on_hand) == (("delivered", TOTAL - 3000), 1)


def test_an_order_without_an_encryption_key_still_names_how_its_edit_was_paid(shop):
    shop.submit()
    edit(shop, add=LID, paid_by="Cash")
    shop.do(c.CancelOrder("o1"))
    [owed] = [item for item in order_items(shop.view("o1")) if item.key.startswith("outside-")]
    assert owed.problem.startswith("EUR 7.00 is owed to the customer (paid by Cash)")
