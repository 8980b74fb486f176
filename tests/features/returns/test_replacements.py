"""Test exchanges and reshipments, and the replacement orders that they create."""

import pytest
from msgspec import structs
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.privacy.customer_orders import obligations
from orderwright.application.pipeline.commands import handler
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service, SettledElsewhere
from orderwright.domain.outside import LABEL_UNAVAILABLE, BuyLabel, Refused
from tests.kit.orders import CUPS, OSLO, POT, an_order, eur

RESHIP = c.ResolveParcel("o1", resolution="replace")


def test_a_lost_parcel_is_reshipped_once_and_not_charged_again(lost):
    assert lost.items() == ["parcel-1"]
    assert lost.do(RESHIP).effect.replacement_id == "o1-R1"
    lost.ship("o1-R1")
    assert lost.closed("o1-R1")
    assert (lost.items(), lost.amounts("authorizations"), lost.amounts("captures")) == ([], [4499], [4499])
    for again in (RESHIP, c.RefundOrder("o1"), c.RefundOrder("o1", lines={2: 1}), c.CreateReturn("o1")):
        with pytest.raises(CommandRefused):
            lost.do(again)


def test_a_replacement_declares_the_value_of_its_goods(lost):
    lost.do(RESHIP)
    original, replacement = (request.items for request, _ in lost.world.requests(BuyLabel))
    assert replacement == original


def test_a_lost_parcel_that_turns_up_is_restocked_without_more_compensation(lost):
    lost.do(RESHIP)
    with pytest.raises(CommandRefused, match="settled only once"):
        lost.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"))
    lost.do(c.ReceiveReturn("o1", number=1, restock=True))
    assert (lost.stock().on_hand, lost.amounts("refunds"), lost.items()) == (6, [], [])


def test_a_returned_exchange_is_refunded_from_the_original_payment(delivered):
    delivered.receive("kettle", 1)
    delivered.take_back("o1", {2: 1}, "replace", skus={2: "kettle"})
    delivered.ship("o1-R1")
    assert delivered.stock("kettle").on_hand == 0
    assert delivered.take_back("o1-R1", None).refunded == eur(3000)
    assert [(row["order_id"], row["amount"]) for row in delivered.ledger("refunds")] == [("o1", 3000)]
    assert delivered.stock("kettle").on_hand == 1


def test_a_replacement_that_is_lost_and_then_cancelled_is_listed_until_it_is_refunded(lost):
    lost.do(RESHIP)
    lost.ship("o1-R1", "lost")
    assert lost.items("o1-R1") == ["parcel-1"]
    lost.do(c.ResolveParcel("o1-R1", resolution="replace", replacement_id="third"))
    lost.do(c.CancelOrder("third"))
    assert lost.items("third") == ["replacement-cancelled"]
    lost.do(c.ResolveCancelledReplacement("third", resolution="refund", shipping=True))
    assert (lost.items("third"), lost.amounts("refunds")) == ([], [4499])


def test_a_parcel_returned_to_the_sender_is_restocked_and_reshipped_to_a_new_address(stocked):
    stocked.submit()
    stocked.ship(outcome=None)
    address = replace(OSLO, country="SE")
    stocked.do(c.ResolveParcel("o1", resolution="replace", problem="returned", restock=True, address=address))
    placed = stocked.view("o1-R1").order.placed
    assert (placed.country, stocked.world.key_store.decrypt_person(placed.person).ship_to) == ("SE", address)
    assert (stocked.view("o1").order.closed, stocked.stock().on_hand) == ("undelivered", 6)


@pytest.mark.parametrize("taken", ["o1", "o2"])
def test_a_replacement_cannot_take_the_id_of_an_order(lost, taken):
    lost.submit("o2")
    with pytest.raises(CommandRefused, match="already exists"):
        lost.do(c.ResolveParcel("o1", resolution="replace", replacement_id=taken))


def test_refunded_goods_are_not_replaced(lost):
    lost.do(c.RefundOrder("o1"))
    with pytest.raises(CommandRefused, match="already refunded"):
        lost.do(c.ResolveParcel("o1", resolution="replace", earlier_refunds="ignore"))


def test_an_erased_customer_gets_a_refund_but_no_replacement(lost, monkeypatch):
    monkeypatch.setattr(lost.world.key_store, "is_usable", lambda _owner: False)
    with pytest.raises(CommandRefused, match="erased"):
        lost.do(RESHIP)
    lost.do(c.ResolveParcel("o1", resolution="refund"))
    assert lost.amounts("refunds") == [4000]


def test_an_open_return_and_an_unresolved_replacement_block_the_erasure(delivered):
    def blockers(order_id):
        return list(obligations(delivered.view(order_id)))

    delivered.do(c.CreateReturn("o1"))
    assert blockers("o1") == ["order o1 has an open return"]
    delivered.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="replace"))
    delivered.do(c.CancelOrder("o1-R1"))
    assert blockers("o1-R1")
    delivered.do(c.ResolveCancelledReplacement("o1-R1", resolution="none"))
    assert blockers("o1") == blockers("o1-R1") == []


def test_a_lost_parcel_cannot_be_restocked(lost):
    with pytest.raises(CommandRefused, match="lost goods cannot be restocked"):
        lost.do(c.ResolveParcel("o1", resolution="replace", restock=True))


def test_an_exchange_for_another_sku_does_not_inherit_the_weight(stocked):
    stocked.submit(lines=tuple(structs.replace(line, weight_g=900) for line in an_order().lines))
    stocked.ship()
    stocked.take_back("o1", {1: 1, 2: 1}, "replace", skus={2: "kettle"})
    assert [line.weight_g for line in stocked.view("o1-R1").order.placed.lines] == [300, 0]


def test_the_replacement_of_an_unencrypted_order_is_stored_under_the_customers_pseudonym(lost):
    """GDPR export and erasure find orders by pseudonym, and `customers encrypt` skips an encrypted order."""
    assert not lost.view("o1").order.placed.person.owner
    lost.do(c.ResolveParcel("o1", resolution="replace", address=replace(OSLO, street="New Street 2")))
    placed = lost.view("o1-R1").order.placed
    assert placed.customer == placed.person.owner != "c1"


def test_an_imported_pickup_order_is_exchanged_at_its_store_and_refunded_by_the_shop(stocked):
    paid = (SettledElsewhere(by="Shopify", amount=4499),)
    stocked.submit(service=Service.PICK_UP, pickup_at="north", settled=paid, payment_token="", shop_order_id="1")
    stocked.do(c.MarkCollected("o1"))
    stocked.take_back("o1", {2: 1}, "replace")
    stocked.do(c.MarkCollected("o1-R1"))
    effect = stocked.take_back("o1-R1", None)
    assert (effect.refunded, effect.owed) == (None, eur(3000))
    assert stocked.ledger("labels") == stocked.ledger("captures") == []


@pytest.fixture
def weighed(stocked, monkeypatch):
    """Order `o1` is delivered, with a label for which staff entered the weight, size and customs data."""
    call = stocked.world.call
    with monkeypatch.context() as patch:
        patch.setattr(
            stocked.world,
            "call",
            lambda request, *args, **options: (
                Refused(code=LABEL_UNAVAILABLE) if isinstance(request, BuyLabel) else call(request, *args, **options)
            ),
        )
        stocked.submit()
    customs = [c.CustomsEntry(line=line, hs_code=f"69120{line}", origin_country="DE") for line in (1, 2)]
    stocked.do(c.SetParcelDetails("o1", weight_g=2500, size_cm=(30, 20, 10.5), customs=customs))
    stocked.ship()
    return stocked


def last_label(shop):
    request, _ = shop.world.requests(BuyLabel)[-1]
    return request.fulfillment_id, request.weight_g, request.size_cm, [item.hs_code for item in request.items]


def test_reshipments_and_their_return_labels_reuse_the_entered_label_details(weighed):
    details = 2500, (30, 20, 10.5), ["691201", "691202"]
    for order_id in ("o1", "o1-R1"):
        weighed.do(c.ResolveParcel(order_id, problem="returned", resolution="replace", restock=True))
        assert last_label(weighed) == (f"{order_id}-R1+1", *details)
        weighed.ship(f"{order_id}-R1")
    weighed.do(c.CreateReturn("o1-R1-R1", label=True))
    assert last_label(weighed) == ("o1-R1-R1:return:1", *details)


@pytest.mark.parametrize(("lines", "skus", "codes"), [({1: 1}, {}, ["691201"]), (None, {2: "kettle"}, ["691201", ""])])
def test_other_contents_reuse_only_the_customs_data_of_the_same_skus(weighed, lines, skus, codes):
    weighed.receive("kettle", 1)
    weighed.take_back("o1", lines, "replace", skus=skus)
    assert last_label(weighed) == ("o1-R1+1", 0, None, codes)


def test_a_cancelled_replacement_that_shipped_anyway_is_compensated_only_if_it_does_not_arrive(lost):
    lost.do(RESHIP)
    lost.do(c.CancelOrder("o1-R1"))
    lost.do(c.ShipParcel("o1-R1", parcel=1, tracking="LATE"))
    refund = c.ResolveCancelledReplacement("o1-R1", resolution="refund")
    with pytest.raises(CommandRefused, match="nothing to refund"):
        lost.do(refund)
    lost.do(c.RecordDelivery("o1-R1", parcel=1, outcome="lost"))
    assert lost.do(refund).effect.refunded == eur(4000)


def test_a_cancelled_unit_that_left_with_the_rest_of_a_replacement_is_not_compensated(lost):
    lost.do(RESHIP)
    lost.do(c.CancelOrder("o1-R1", lines={1: 1}))
    lost.do(c.ShipParcel("o1-R1", parcel=1, lines={1: 3, 2: 1}))
    assert "replacement-cancelled" not in lost.items("o1-R1")
    lost.do(c.CreateReturn("o1-R1", lines={1: 1}, unbilled=True))
    assert "replacement-cancelled" in lost.items("o1-R1")


def test_a_compensated_unit_that_left_anyway_cannot_count_as_the_replacement(lost):
    lost.do(RESHIP)
    lost.do(c.CancelOrder("o1-R1"))
    lost.do(c.ResolveCancelledReplacement("o1-R1", resolution="refund"))
    lost.do(c.ShipParcel("o1-R1", parcel=1))
    with pytest.raises(CommandRefused, match="nothing to collect"):
        lost.do(c.CollectPayment("o1-R1", how="written_off"))
    assert "unbilled-1" in lost.items("o1-R1")


def test_a_refund_for_a_digital_product_does_not_prevent_a_reshipment(stocked):
    stocked.submit(lines=(CUPS, replace(POT, digital=True)))
    stocked.ship(outcome="lost")
    stocked.do(c.RefundOrder("o1", amount=3000))
    assert stocked.do(c.ResolveParcel("o1", resolution="replace", earlier_refunds="ignore")).applied


def test_a_concurrent_refund_to_a_gift_card_prevents_the_reshipment(stocked, monkeypatch):
    """The order has sent no email, so the refund is the first event of its process stream."""
    stocked.submit(service=Service.PICK_UP, settled=(SettledElsewhere(by="gift card", amount=4499),))
    stocked.do(c.MarkCollected("o1"))
    assert stocked.view("o1").versions["process-o1"] == 0

    def refund_first(*arguments):
        monkeypatch.undo()
        stocked.handler.execute(c.RefundOrder("o1"), actor="other")
        return handler.read_views(*arguments)

    monkeypatch.setattr(handler, "read_views", refund_first)
    with pytest.raises(CommandRefused, match="already got money back"):
        stocked.do(c.ResolveParcel("o1", problem="damaged", resolution="replace"))
