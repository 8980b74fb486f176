"""The texts of an order change before it ships. `o1` has a shirt in Medium and a pot."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import StepResult
from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.packer_question import parcel_revision, question_for_packer
from orderwright.application.back_office.shipping.packing import ShipCheckedParcel, ShipPackedParcel
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.domain.errors import CommandRefused
from orderwright.domain.outside import PickParcel, Refused
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.shipping.printouts import is_printed
from orderwright.domain.redaction import unredacted
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS

LINES = [
    {"sku": "cup", "quantity": 2, "amount": 3000, "text": "Size: Medium"},
    {"sku": "pot", "quantity": 1, "amount": 1000},
]
SMALL = c.ChangeTexts("o1", lines={1: "Size: Small"})


def stocked(shop, warehouse="north"):
    for sku in ("cup", "pot", "jug"):
        shop.receive(sku, 9, warehouse)
    return closing(shop)


@pytest.fixture
def shop():
    with stocked(Shop()) as shop:
        shop.order(*LINES, note="Ring twice")
        yield shop
        assert shop.violations() == []


def person(shop, order_id="o1"):
    return shop.world.key_store.decrypt_person(shop.view(order_id).placed.person)


def texts(shop, order_id="o1"):
    return shop.view(order_id).placed.line_texts(person(shop, order_id))


def download(shop, *documents):
    for document in documents:
        record_printed(shop.store, document, [(shop.view("o1"), 1)], actor="packer")


def skipped(shop):
    [planned] = BatchShipper(handler=shop.handler, actor="packer").plan([Shipment(order_id="o1", parcel=1)])
    return planned.skipped


def question(shop):
    return question_for_packer(shop.view("o1"), 1)


def items(shop):
    return list(order_items(shop.view("o1")))


def test_the_new_texts_replace_the_old_ones_and_are_stored_encrypted(shop):
    shop.do(c.ChangeTexts("o1", lines={1: "", 2: "For Grandma"}, order_note="", gift_message="Many happy returns"))
    assert (texts(shop), person(shop).note, person(shop).gift_message) == ({2: "For Grandma"}, "", "Many happy returns")
    stored = unredacted(shop.store.read_orders(["o1"]))
    assert "Grandma" not in stored
    assert "happy" not in stored


def test_the_same_text_changes_nothing(shop):
    assert shop.do(c.ChangeTexts("o1", lines={1: "Size: Medium"}, order_note="Ring twice")).status == "no_change"
    assert question(shop) is None


def test_a_printed_parcel_ships_only_after_the_packer_confirms_the_new_text(shop):
    download(shop, "label", "slip")
    assert "the packer must confirm" in shop.do(SMALL).notice
    assert question(shop).instruction() == (
        "The text changed after printing. Check 2 x cup against the new text. Replace the packing slip."
    )
    assert (is_printed(shop.view("o1"), 1, "label"), is_printed(shop.view("o1"), 1, "slip")) == (True, False)
    download(shop, "slip")
    assert "it needs correction" in skipped(shop)
    shop.do(ShipCheckedParcel("o1", parcel=1, answered=question(shop).revision))
    assert (shop.view("o1").fulfillments[1].handed_over, items(shop)) == (True, [])


def test_a_scan_before_the_change_does_not_confirm_the_new_text(shop):
    shop.do(c.PackParcel("o1", lines={1: 2, 2: 1}))
    shop.do(SMALL)
    assert "against the new text" in skipped(shop)
    with pytest.raises(CommandRefused, match="matches the new text"):
        shop.do(ShipPackedParcel("o1", parcel=1, revision=parcel_revision(shop.view("o1"), 1)))


def test_a_confirmation_does_not_cover_a_later_change(shop):
    shop.do(SMALL)
    seen = question(shop)
    shop.do(c.ChangeTexts("o1", lines={1: "Size: Large"}))
    assert question(shop).steps == ("Check 2 x cup against the new text.",)
    with pytest.raises(CommandRefused, match="changed again"):
        shop.do(ShipCheckedParcel("o1", parcel=1, answered=seen.revision))


def test_a_new_note_concerns_only_a_parcel_that_is_printed_or_packed(shop):
    shop.do(c.ChangeTexts("o1", order_note="Use the side door"))
    assert (question(shop), skipped(shop)) == (None, "")
    download(shop, "slip")
    shop.do(c.ChangeTexts("o1", gift_message="From all of us"))
    assert question(shop).steps == ("Read the note and the gift message again.", "Replace the packing slip.")


def test_a_parcel_that_leaves_unconfirmed_becomes_one_item(shop):
    download(shop, "slip")
    shop.do(SMALL)
    shop.do(c.ChangeTexts("o1", order_note=""))
    assert items(shop) == []
    assert "may have the old one" in shop.do(c.ShipParcel("o1")).notice
    [item] = items(shop)
    assert item.problem == "Parcel 1 has shipped, and may have been packed with the old text for 2 x cup"
    shop.do(c.DismissItem("o1", item=item.key, note="The packer used the new size"))
    assert items(shop) == []


def test_the_text_of_a_shipped_line_cannot_change(shop):
    shop.do(c.ShipParcel("o1", lines={1: 2}))
    with pytest.raises(CommandRefused, match="line 1 has shipped"):
        shop.do(SMALL)
    assert shop.do(c.ChangeTexts("o1", lines={2: "For Grandma"})).applied


def test_lines_that_share_a_text_change_only_together(shop):
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="jug", quantity=1)]))
    with pytest.raises(CommandRefused, match="lines 3 and 1 share one text"):
        shop.do(c.ChangeTexts("o1", lines={3: "Size: Small"}))
    shop.do(c.ChangeTexts("o1", lines={1: "Size: Small", 3: "Size: Small"}))
    assert texts(shop) == {1: "Size: Small", 3: "Size: Small"}


def test_the_text_of_a_refused_edit_does_not_pass_to_the_next_edit(shop):
    jug = c.NewLine(sku="jug", quantity=1, amount=0)
    shop.handler.execute(c.EditOrder("o1", add=[jug], remove={1: 1}), actor="staff")
    shop.handler.execute(c.ChangeTexts("o1", lines={3: "For Grandma"}), actor="staff")
    shop.do(c.ShipParcel("o1", lines={1: 2}))
    assert shop.view("o1").order.edits[0].status == "refused"
    shop.do(c.EditOrder("o1", add=[jug]))
    assert (3 in shop.view("o1").placed.lines_by_number(), texts(shop)) == (True, {1: "Size: Medium"})


def test_a_component_has_the_text_of_its_bundle():
    with closing(Shop.with_bundle()) as shop:
        shop.order({"sku": "set", "quantity": 1, "amount": 1000})
        with pytest.raises(CommandRefused, match="change the text of line 1"):
            shop.do(c.ChangeTexts("o1", lines={2: "For Grandma"}))
        shop.do(c.ChangeTexts("o1", lines={1: "For Grandma"}))
        assert texts(shop) == {1: "For Grandma"}


def test_an_exchange_can_send_another_text(shop):
    shop.ship()
    shop.take_back("o1", {1: 1}, "replace", texts={1: "Size: Small"})
    assert (texts(shop), texts(shop, "o1-R1")) == ({1: "Size: Medium"}, {1: "Size: Small"})


def test_an_exchange_refuses_a_text_for_a_line_that_it_does_not_send(shop):
    shop.ship()
    with pytest.raises(CommandRefused, match="line 2 is not among"):
        shop.take_back("o1", {1: 1}, "replace", texts={2: "For Grandma"})


def test_a_warehouse_service_gets_a_new_request_with_the_new_text():
    with stocked(Shop.with_warehouses(LOGISTICS), "logistics") as shop:
        shop.order(*LINES)
        shop.do(SMALL)
        sent = [request.person for request, _ in shop.world.requests(PickParcel)]
        assert [shop.world.key_store.decrypt_person(data).line_texts for data in sent] == [
            ((1, "Size: Medium"),),
            ((1, "Size: Small"),),
        ]
        shop.finish_picks("logistics")
        assert (shop.view("o1").fulfillments[1].handed_over, items(shop), shop.violations()) == (True, [], [])


def test_a_parcel_that_the_service_cannot_stop_becomes_an_item():
    with stocked(Shop.with_warehouses(LOGISTICS), "logistics") as shop:
        shop.order(*LINES)
        shop.remote["logistics"].warehouse.stand_down = lambda _request: Refused(code="too_late")
        shop.configure(LOGISTICS)
        shop.do(SMALL)
        shop.finish_picks("logistics")
        assert ["old text for 2 x cup" in item.problem for item in items(shop)] == [True]


def test_a_custom_step_is_undone_with_the_old_text_and_repeated_with_the_new_one():
    with stocked(Shop.with_custom_steps()) as shop:
        shop.add_step(result=StepResult.done())
        shop.order(*LINES)
        shop.do(c.ChangeTexts("o1", order_note="Ring twice"))  # this step does not receive the note
        shop.do(c.ChangeAddress("o1", address=replace(person(shop).ship_to, street="2 Test Street")))
        assert len(shop.calls) == 1
        shop.do(SMALL)
        assert shop.calls[1:] == ["undo o1:step:erp:1", "run o1:step:erp:2"]
        assert [shop.orders[call].lines[0].text for call in ("undo", "run")] == ["Size: Medium", "Size: Small"]
        assert shop.violations() == []


def test_a_first_text_adds_the_step_that_it_needs():
    with stocked(Shop.with_custom_steps()) as shop:
        shop.add_step(before="dispatch", when=lambda order: any(line.text for line in order.lines))
        shop.order(LINES[1])
        shop.do(c.ChangeTexts("o1", lines={1: "For Grandma"}))
        assert (shop.statuses(), shop.view("o1").fulfillments[1].picking) == (["waiting"], False)
