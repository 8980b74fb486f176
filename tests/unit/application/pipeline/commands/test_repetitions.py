"""A command that moves money or goods is never applied twice without a key or a confirmation."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.pipeline.commands.repetitions import GeneratedKey
from orderwright.application.pipeline.commands.result import ConfirmationRequired
from orderwright.application.pipeline.commands.stock_command import StockBatch
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.order import Service, SettledElsewhere
from orderwright.domain.payment import RefundedExternally
from orderwright.domain.personal import CustomerIdentity, Person
from tests.kit.shop.bundles import sets
from tests.kit.shop.shop import Shop

ADDRESS = c.Address(name="Test Customer", street="1 Test Street", city="Oslo", postal_code="0150", country="NO")
REFUND = c.RefundOrder("o1", amount=400)
OVERPAY = c.CollectPayment("o1", how="elsewhere", amount=20, excess=20)
RESHIP = c.ResolveParcel("o1", problem="damaged", lines={1: 1}, resolution="replace")
RETURN = c.CreateReturn("o1", lines={1: 3})
WRITE_OFF = c.AdjustStock("north", "cup", -2, reason="broken")
TRANSFER = c.TransferStock("north", "cup", 5, destination="south", delivery="t1")
DOUBT = "confirmation_required"


def declined(shop):
    shop.world.services.behave(soft_decline_share=1, soft_recovery_share=0)
    shop.submit()


def picking(shop, **changes):
    [key] = shop.handler.key_store.get_or_create_keys([CustomerIdentity(customer_id="c1")])
    shop.submit(customer=key.owner, person=key.encrypt_person(Person(ship_to=ADDRESS)), **changes)


def delivered(shop):
    picking(shop)
    shop.ship()


def pickup(shop):
    picking(shop, service=Service.PICK_UP, pickup_at="north")


def gift_card(shop):
    picking(shop, settled=(SettledElsewhere(by="gift card", amount=4499),), payment_token="")


def shipped_on_invoice(shop):
    picking(shop, settled=(SettledElsewhere(by="invoice", amount=4499, paid_later=True),), payment_token="")
    shop.ship()


def waiting_refund(shop):
    delivered(shop)
    shop.handler.execute(REFUND, actor="staff")
    view = shop.view("o1")
    money = view.money(100)
    event = RefundedExternally(payment=view.payment.reference, reference="re_1", amount=money, at=shop.clock.now)
    meta = Meta(command_id="sync")
    shop.store.append([AppendRequest(lock="o1", expected=view.versions, events=[("payment-o1", event)], meta=meta)])


def bounce(shop):
    [share] = shop.view("o1").payment.refunds[1].shares.values()
    return c.RecordRefundBounced("o1", reference=share.reference)


def repay(shop):
    return c.SettleMoneyOwed("o1", item=shop.items()[0], note="paid", amount=100)


# Each row has the result of the second request, the order's state, any earlier commands, and the repeated command.
MOVES_MONEY_OR_GOODS = [
    (DOUBT, delivered, REFUND),
    (DOUBT, declined, c.RetryPayment("o1")),
    (DOUBT, shipped_on_invoice, REFUND),
    (DOUBT, delivered, c.RefundOrder("o1", lines={1: 1})),
    (DOUBT, picking, c.CancelOrder("o1", lines={1: 1})),
    (DOUBT, picking, c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=1000)], paid_by="Cash")),
    (DOUBT, picking, c.EditOrder("o1", remove={1: 1})),
    (DOUBT, picking, c.EditOrder("o1", swap=[c.Swap(line=1, sku="pot", quantity=1)])),
    (DOUBT, gift_card, OVERPAY),
    (DOUBT, picking, c.AdjustStock("north", "cup", -16, reason="sold"), c.ReportShortPick("o1", lines={1: 1})),
    (DOUBT, delivered, c.CreateReturn("o1", lines={1: 1})),
    (DOUBT, delivered, RETURN, c.ReceiveReturn("o1", number=1, lines={1: 1}, restock=True)),
    (DOUBT, delivered, RESHIP),
    (DOUBT, delivered, replace(RESHIP, resolution="refund")),
    (DOUBT, picking, WRITE_OFF),
    (DOUBT, picking, replace(WRITE_OFF, quantity=2)),
    ("no_change", picking, c.CancelOrder("o1")),
    ("no_change", picking, c.ShipParcel("o1", tracking="T1")),
    ("no_change", picking, c.ShipParcel("o1", parcel=1, lines={1: 1})),
    ("no_change", picking, c.ShipParcel("o1"), c.RecordDelivery("o1", parcel=1, outcome="lost")),
    ("no_change", pickup, c.MarkCollected("o1")),
    ("no_change", picking, c.ChangePaymentToken("o1", token="tok_a")),
    ("no_change", gift_card, OVERPAY, c.ReversePayment("o1")),
    ("no_change", gift_card, OVERPAY, c.KeepExcess("o1", amount=20)),
    ("no_change", waiting_refund, c.WithdrawRefund("o1", number=1)),
    ("no_change", waiting_refund, c.DecideRefund("o1", item="refund-1", earlier_refunds="deduct")),
    ("no_change", delivered, REFUND, bounce),
    (
        "no_change",
        delivered,
        RETURN,
        c.ReceiveReturn("o1", number=1, restock=True),
        c.SettleReturn("o1", number=1, resolution="refund"),
    ),
    ("applied", picking, c.CountStock("north", "cup", 21, packed_included=True)),
    ("duplicate", picking, c.ReceiveStock("north", "cup", 5, delivery="d1")),
    ("duplicate", picking, c.ReceiveDelivery("d1", [("north", "cup", 5)])),
    ("duplicate", picking, TRANSFER),
    ("refused", picking, TRANSFER, c.CancelIncomingStock("south", "cup", delivery="t1", lost=True)),
    ("refused", gift_card, c.CancelOrder("o1"), repay),
    ("refused", delivered, RESHIP, c.CancelOrder("o1-R1"), c.ResolveCancelledReplacement("o1-R1", resolution="refund")),
    (
        "no_change",
        picking,
        c.ReceiveDelivery("d1", [("south", "cup", 3), ("south", "pot", 1)]),
        c.MoveParcel("o1", parcel=1, destination="south"),
    ),
]
BUILDERS = {bounce: c.RecordRefundBounced, repay: c.SettleMoneyOwed}
MOVES_NOTHING = {
    *(c.HoldOrder, c.ReleaseOrder, c.FlagShopChange, c.DismissItem, c.ResendEmail),
    *(c.ChangeAddress, c.ChangeContact, c.ChangeTexts, c.CompleteStep, c.RetryStep, c.SkipStep),
    *(c.PackParcel, c.UnpackParcel, c.SetParcelDetails, c.MarkReadyForPickup, c.ExpectStock),
    *(c.ApproveReturn, c.RejectReturn, c.CancelReturn, c.RequestReturnLabel),
    c.StopPaymentRetries,
    *(c.ReserveStock, c.ReleaseReservation, c.ConsumeReservation),  # their reference identifies a repetition
}


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.receive("cup", 20)
        shop.receive("pot", 20)
        yield shop


def kind_of(row):
    return BUILDERS[row[-1]] if callable(row[-1]) else type(row[-1])


def outcome(shop, command, **options):
    try:
        result = shop.handler.execute(command, actor="staff", **options)
    except CommandRefused as refusal:
        return DOUBT if refusal.code == DOUBT else "refused"
    shop.work()
    return result.status


def test_every_public_command_is_classified():
    public = {kind for kind in vars(c).values() if isinstance(kind, type) and issubclass(kind, c.Command)}
    assert public - MOVES_NOTHING == set(map(kind_of, MOVES_MONEY_OR_GOODS))


@pytest.mark.parametrize("row", MOVES_MONEY_OR_GOODS, ids=lambda row: kind_of(row).__name__)
def test_a_second_request_without_a_key_moves_nothing(shop, row):
    expected, prepare, *earlier, command = row
    prepare(shop)
    for each in earlier:
        shop.do(each)
    command = command(shop) if callable(command) else command
    assert outcome(shop, command) == "applied"
    head = shop.store.head()
    assert outcome(shop, command) == expected
    if isinstance(command, c.CountStock):  # the second count only records its time
        assert shop.stock().on_hand == command.quantity
    else:
        assert shop.store.head() == head
    if expected == DOUBT:
        assert outcome(shop, replace(command, confirm=True)) == "applied"


@pytest.mark.parametrize("command", [REFUND, WRITE_OFF], ids=["order", "stock"])
class TestRepetition:
    @pytest.fixture(autouse=True)
    def _first_request(self, shop, command):
        delivered(shop)
        self.applied_at = shop.clock.now
        shop.handler.execute(command, actor="ada", key="first")

    def test_the_refusal_names_the_first_request_and_the_effect(self, shop, command):
        effect = shop.do(command, key="second", dry_run=True).effect
        with pytest.raises(ConfirmationRequired) as refusal:
            shop.handler.execute(command, actor="staff")
        for fact in ("ada", f"{self.applied_at:%Y-%m-%d %H:%M}", str(effect), "new idempotency key"):
            assert fact in str(refusal.value)

    def test_a_dry_run_predicts_the_refusal(self, shop, command):
        assert outcome(shop, command, dry_run=True) == DOUBT

    def test_a_new_key_applies_it_again(self, shop, command):
        assert [outcome(shop, command, key=key) for key in ("first", "second")] == ["duplicate", "applied"]

    def test_a_generated_key_only_makes_its_own_retry_safe(self, shop, command):
        key = GeneratedKey("form")
        assert outcome(shop, command, key=key) == DOUBT
        assert outcome(shop, replace(command, confirm=True), key=key) == "applied"
        assert outcome(shop, command, key=key) == "duplicate"

    def test_another_explanation_makes_no_difference(self, shop, command):
        assert outcome(shop, replace(command, reason="other")) == DOUBT

    def test_the_doubt_ends_after_24_hours(self, shop, command):
        shop.clock.advance(timedelta(hours=23, minutes=59))
        assert outcome(shop, command) == DOUBT
        shop.clock.advance(timedelta(minutes=2))
        assert outcome(shop, command) == "applied"


@pytest.mark.parametrize(
    ("prepare", "commands"),
    [
        (delivered, [REFUND, replace(REFUND, amount=401)]),
        (delivered, [c.RefundOrder("o1", lines={line: 1}) for line in (1, 2)]),
        (picking, [c.CancelOrder("o1", lines={1: 1}), c.CancelOrder("o1")]),
        (picking, [c.ShipParcel("o1", parcel=number, lines={1: 1}) for number in (1, 2)]),
        (picking, [c.HoldOrder("o1"), c.ReleaseOrder("o1")] * 2),
        (picking, [c.PackParcel("o1", lines={1: 3, 2: 1}), c.UnpackParcel("o1")] * 2),
        (delivered, [c.RecordDelivery("o1", parcel=1, outcome=x, correct=True) for x in ("lost", "delivered", "lost")]),
        (picking, [WRITE_OFF, replace(WRITE_OFF, quantity=-3), replace(WRITE_OFF, sku="pot")]),
        (picking, [c.CountStock("north", "cup", 18, packed_included=True, confirm=True), WRITE_OFF]),
        (picking, [StockBatch([WRITE_OFF, WRITE_OFF])]),
    ],
)
def test_other_requests_and_the_rows_of_one_batch_need_no_confirmation(shop, prepare, commands):
    prepare(shop)
    assert {outcome(shop, command) for command in commands} == {"applied"}


def test_an_equal_request_is_found_behind_a_different_one(shop):
    delivered(shop)
    results = [outcome(shop, replace(REFUND, amount=amount)) for amount in (400, 500, 400)]
    assert results == ["applied", "applied", DOUBT]


def test_a_repeated_count_does_not_write_off_a_delivery_that_arrived_in_between(shop):
    count = c.CountStock("north", "cup", 19)
    shop.do(count)
    shop.fill(cup=2)
    assert outcome(shop, count) == DOUBT


def test_the_rest_of_an_invoice_is_not_a_repetition_of_its_first_part(shop):
    picking(shop, settled=(SettledElsewhere(by="invoice", amount=4499, paid_later=True),), payment_token="")
    part = c.CollectPayment("o1", how="elsewhere", amount=1000)
    results = [outcome(shop, command) for command in (part, part, replace(part, amount=None))]
    assert results == ["applied", DOUBT, "applied"]


def test_a_declined_edit_is_no_repetition(shop):
    picking(shop)
    edit = c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=1000)], payment="tok_b")
    shop.world.services.behave(soft_decline_share=1)
    assert outcome(shop, edit) == "applied"
    shop.world.services.behave(soft_decline_share=0)
    assert [outcome(shop, edit), outcome(shop, edit)] == ["applied", DOUBT]
    assert [each.status for each in shop.view("o1").order.edits] == ["refused", "applied"]


def test_a_failed_charge_is_no_repetition(shop):
    shop.reject_captures()
    delivered(shop)
    assert [outcome(shop, c.CollectPayment("o1")) for _ in range(2)] == ["applied", "applied"]


def test_a_repeated_short_pick_without_a_parcel_does_not_apply_to_the_next_parcel(shop):
    picking(shop)
    shop.fill("south", cup=3, pot=1)
    report = c.ReportShortPick("o1", lines={1: 3, 2: 1})
    assert outcome(shop, replace(report, confirm=True)) == "applied"
    assert [warehouse for warehouse, _ in shop.parcels()] == ["south"]
    assert outcome(shop, report) == DOUBT


INSTALLMENT = c.CollectPayment("o1", how="elsewhere", amount=1000)
ADD_POT = c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=1000)], paid_by="Cash")


def returning(shop):
    delivered(shop)
    shop.do(RETURN)


@pytest.mark.parametrize("states_it_first", [True, False])
@pytest.mark.parametrize(
    ("prepare", "command", "detail"),
    [
        (shipped_on_invoice, INSTALLMENT, {"bank_reference": "R-1"}),
        (delivered, RESHIP, {"parcel": 1}),
        (delivered, RESHIP, {"address": ADDRESS}),
        (delivered, c.CreateReturn("o1", lines={1: 1}), {"warehouse": "north"}),
        (returning, c.ReceiveReturn("o1", number=1, lines={1: 1}, restock=True), {"warehouse": "north"}),
        (picking, ADD_POT, {"notify": False}),
        (picking, ADD_POT, {"add": [c.NewLine(sku="pot", quantity=1, amount=1000, name="Teapot")]}),
    ],
)
def test_a_request_that_adds_or_omits_a_detail_may_be_a_repetition(shop, prepare, command, detail, states_it_first):
    prepare(shop)
    detailed = replace(command, **detail)
    first, second = (detailed, command) if states_it_first else (command, detailed)
    assert [outcome(shop, first, key="k"), outcome(shop, second)] == ["applied", DOUBT]
    with pytest.raises(c.KeyConflict):
        shop.handler.execute(second, actor="staff", key="k")


def test_equal_installments_with_other_bank_references_need_no_confirmation(shop):
    shipped_on_invoice(shop)
    assert {outcome(shop, replace(INSTALLMENT, bank_reference=text)) for text in ("R-1", "R-2")} == {"applied"}


@pytest.mark.parametrize("kind", [c.RefundOrder, c.CreateReturn])
def test_the_components_of_a_bundle_repeat_a_request_for_the_bundle(shop, kind):
    shop.define_tea_set()
    shop.order(sets(2))
    shop.ship()
    [bundle] = shop.view("o1").placed.bundles
    components = kind("o1", lines={units.line: units.quantity for units in bundle.units(1)})
    assert outcome(shop, kind("o1", lines={1: 1}), key="k") == "applied"
    assert [outcome(shop, components), outcome(shop, components, key="k")] == [DOUBT, "duplicate"]


def test_a_write_off_repeats_the_receipt_of_only_damaged_units(shop):
    returning(shop)
    good = c.ReceiveReturn("o1", number=1, lines={1: 1}, restock=True)
    commands = (replace(good, damaged={1: 1}), replace(good, restock=False), good)
    assert [outcome(shop, command) for command in commands] == ["applied", DOUBT, "applied"]
