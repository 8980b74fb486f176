"""A command with other data than the stored data is applied or refused. It never succeeds without an effect.

Every command has a row, and every field of a command has a second value in its row. The same rows check that a
key with other data is a conflict, and that every command encrypts its free text.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, date, datetime

import pytest
from msgspec import structs

from orderwright import CommandRefused, CustomStep, StepResult
from orderwright import commands as c
from orderwright.application.back_office.custom_steps.commands import AddStep, RepeatStep
from orderwright.application.back_office.orders.commands import AddComment
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.back_office.shipping.packing import PackParcel, UnpackParcel
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import outside
from orderwright.domain.order import Service, SettledElsewhere
from orderwright.domain.payment import RefundedExternally
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.redaction import unredacted
from tests.kit.commands import all_commands
from tests.kit.shop.shop import Shop

ADDRESS = c.Address(name="Test Customer", street="1 Test Street", city="Oslo", postal_code="0150", country="NO")
MOVED = structs.replace(ADDRESS, street="2 Test Street")
CUSTOMS = c.CustomsEntry(line=1, hs_code="691200", origin_country="DE")
LID = c.NewLine(sku="lid", quantity=1, amount=700)
PACK = PackParcel("o1", lines={1: 3, 2: 1})
OVERPAY = c.CollectPayment("o1", how="elsewhere", amount=20, excess=20)
PRIVATE_TEXT = "the key is under the doormat"
EXPORT = CustomStep("export", before="dispatch", run=lambda _order, _key: StepResult.done())
INTERNAL = {
    "StockBatch": "It has no data besides its commands, which are checked separately.",
    "_UndatedCount": "It is `CountStock` with one more doubt.",
    "_HoldForDays": "It is `HoldOrder` with a duration instead of a deadline.",
    "_ShipPlannedParcel": "It is `ShipParcel` with a precondition.",
    "ChangeAddressKeepingHold": "It is `ChangeAddress` without the release of a hold.",
    "ReceiveRest": "It is `ReceiveStock` with a precondition.",
    "ShipPackedParcel": "It is `ShipParcel` with a precondition.",
    **dict.fromkeys(
        ("ShipCheckedParcel", "MarkCheckedReady", "MarkCheckedCollected"),
        "It is a report that has a row, after the packer's answer, which `test_routine_day.py` checks.",
    ),
    "SyncAfterWebhook": "Its fields only decide whether a sync is needed. The worker then reads the provider's state.",
    "SyncShopOrder": "Its data is the shop's order, and `tests/features/shops` checks that each change there has an effect.",
    "ConfirmGoodsLeft": "It needs a connected shop and has no data, so `test_completed_orders.py` repeats it.",
    "DenyGoodsLeft": "It has no data, and refuses a second answer with the same check as `ConfirmGoodsLeft`.",
    "AcceptShopLines": "It needs a connected shop, so `test_pending_differences.py` repeats it with other data.",
    "_AdjustForCounter": "It is `AdjustStock` with a precondition.",
    "_CancelAsCustomer": "It is `CancelOrder` with a precondition.",
    "SetTracking": "Only the shop connector sends it, and `test_following_stock.py` repeats it with other quantities.",
    "_RequestReturn": "It is `CreateReturn`, whose `approve` applies only to a routine request.",
    "_FinishReturn": "Only the shop connector sends it, and its data is the state of the return.",
    "_RestockParcel": "It is `ResolveParcel` with the time at which the shop restocked the goods.",
    "_RequestRecovery": "A worker sends it after a restore or failover, and it takes no data from the operator.",
    "_RecordLostCalls": "`recover` reports what it recorded for each order, and takes no data from the operator.",
}


def picking(shop, **changes):
    [key] = shop.handler.key_store.get_or_create_keys([CustomerIdentity(customer_id="c1")])
    shop.submit(customer=key.owner, person=key.encrypt_person(Person(ship_to=ADDRESS)), **changes)


def delivered(shop):
    picking(shop)
    shop.ship()


def pickup(shop):
    picking(shop, service=Service.PICK_UP, pickup_at="north")


def paid_by_gift_card(shop):
    picking(shop, settled=(SettledElsewhere(by="gift card", amount=4499),), payment_token="")


def declined(shop):
    shop.world.services.behave(soft_decline_share=1)
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000}, payment={"token": "tok_ok", "retry_days": [1, 3]})


def syncing(shop):
    picking(shop)
    shop.handler = replace(shop.handler, policy=structs.replace(shop.policy, sync_payments=True))


def refusing(request_type, code, stage):
    """Return the stage with a service that refuses one type of request."""

    def prepare(shop):
        call = shop.world.call
        shop.world.call = lambda request, **options: (
            outside.Refused(code=code) if isinstance(request, request_type) else call(request, **options)
        )
        stage(shop)

    return prepare


def waiting_refund(shop):
    delivered(shop)
    shop.handler.execute(REFUND, actor="staff")
    view = shop.view("o1")
    event = RefundedExternally(
        payment=view.payment.reference, reference="re_1", amount=view.money(100), at=shop.clock.now
    )
    shop.store.append(
        [AppendRequest(lock="o1", expected=view.versions, events=[("payment-o1", event)], meta=Meta(command_id="sync"))]
    )


def with_steps(shop):
    shop.add_step("erp", result=StepResult.refused("unknown customer"))
    shop.add_step("export")
    picking(shop)


def then(stage, *commands):
    def prepare(shop):
        stage(shop)
        for command in commands:
            shop.do(command)

    return prepare


OTHER_RUNS = {"name": "export", "parcel": 1, "step_key": "o1:step:erp:3"}
REFUND = c.RefundOrder("o1", amount=400)
REQUESTED = then(delivered, *[c.CreateReturn("o1", lines={line: 1}, approve=False) for line in (1, 2)])
APPROVED = then(delivered, c.CreateReturn("o1", lines={1: 2}), c.CreateReturn("o1", lines={2: 1}))
RECEIVED = then(APPROVED, c.ReceiveReturn("o1", number=1, restock=True))
RESHIP = c.ResolveParcel("o1", problem="lost", resolution="replace")
CANCELLED_REPLACEMENT = then(picking, c.ShipParcel("o1", tracking="T1"), RESHIP, c.CancelOrder("o1-R1"))
OTHER_STOCK = {"warehouse": "south", "sku": "pot"}
TRANSFER = c.TransferStock("north", "cup", 5, destination="south", delivery="t1")
REFUND_TERMS = {
    "resolution": "none",
    "fee": 100,
    "shipping": True,
    "order_fees": True,
    "earlier_refunds": "deduct",
    "outside_gateway": True,
}
REPLACEMENT_TERMS = {"skus": {1: "pot"}, "address": MOVED, "replacement_id": "other"}


@dataclass(frozen=True)
class Row:
    """`others` has another value for each field. `flags` names the fields that permit an action and store no data."""

    prepare: Callable[[Shop], None]
    command: object
    others: dict[str, object] = field(default_factory=dict)
    flags: tuple[str, ...] = ()


def encrypted(shop):
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000})


def settling_rows(prepare, kind, order_id="o1", others=(), **values):
    """Return a row for a refund after an earlier refund, and a row for a replacement."""
    refund = kind(order_id, resolution="refund", earlier_refunds="ignore", **values)
    return [
        Row(then(prepare, REFUND), refund, {**REFUND_TERMS, **dict(others)}),
        Row(then(prepare, REFUND), replace(refund, earlier_refunds="deduct"), {"earlier_refunds": "ignore"}),
        Row(prepare, kind(order_id, resolution="replace", **values), REPLACEMENT_TERMS),
        Row(prepare, kind(order_id, resolution="replace", skus={1: "pot"}, **values), {"names": {1: "Teapot"}}),
        Row(prepare, kind(order_id, resolution="replace", texts={1: "S"}, **values), {"texts": {1: "M"}}),
    ]


ROWS = [
    Row(picking, c.CancelOrder("o1"), {"lines": {1: 9}}),
    Row(picking, c.CancelOrder("o1", lines={1: 1}), {"lines": {2: 1}}),
    *(
        Row(
            picking,
            c.HoldOrder("o1", name=name, note="legal"),
            {"reason": "INCORRECT_ADDRESS", "note": "address", "until": datetime(2100, 1, 1, tzinfo=UTC), "name": "b"},
        )
        for name in (None, "a")
    ),
    Row(
        then(picking, c.HoldOrder("o1", name="a"), c.HoldOrder("o1", name="b")),
        c.ReleaseOrder("o1", name="a"),
        {"name": "b", "reason": "INCORRECT_ADDRESS"},
    ),
    Row(
        picking,
        c.EditOrder("o1", swap=[c.Swap(line=2, sku="lid")]),
        {
            "swap": [c.Swap(line=2, sku="vase")],
            "add": [c.NewLine(sku="lid", quantity=1, amount=0)],
            "remove": {1: 1},
            "notify": True,
        },
        flags=("revision",),
    ),
    Row(picking, c.EditOrder("o1", add=[LID], payment="tok_a"), {"payment": "tok_b"}),
    Row(picking, c.EditOrder("o1", add=[LID], paid_by="Cash"), {"paid_by": "Bank transfer"}),
    Row(picking, c.ChangeAddress("o1", address=MOVED), {"address": ADDRESS}),
    Row(encrypted, c.ChangeContact("o1", email="a@example.com"), {"email": "b@example.com", "phone": "030 1234567"}),
    Row(
        encrypted, c.ChangeTexts("o1", lines={1: "S"}), {"lines": {1: "M"}, "order_note": "Ring", "gift_message": "Hi"}
    ),
    Row(then(delivered, REFUND), c.ResendEmail("o1", number=1), {"number": 2}),
    Row(picking, c.ChangePaymentToken("o1", token="tok_a"), {"token": "tok_b"}),
    Row(
        picking,
        c.FlagShopChange("o1", change="edited", revision="1", content="a"),
        {"change": "cancelled", "revision": "2", "content": "b"},
    ),
    Row(
        with_steps,
        c.CompleteStep("o1", name="erp", data={"number": 1}),
        {"name": "export", "parcel": 1, "data": {"number": 2}, "refused": "no", "step_key": "o1:step:erp:2"},
    ),
    Row(with_steps, c.CompleteStep("o1", name="export", refused="no license"), {"refused": "embargo"}),
    Row(with_steps, c.SkipStep("o1", name="erp", note="entered manually"), OTHER_RUNS),
    Row(with_steps, c.RetryStep("o1", name="erp"), OTHER_RUNS),
    Row(then(with_steps, c.CompleteStep("o1", name="erp")), RepeatStep("o1", name="erp", note="a bug"), OTHER_RUNS),
    Row(picking, AddStep("o1", step=EXPORT, note="a new law"), {"step": replace(EXPORT, name="customs")}),
    Row(syncing, SyncPayment("o1")),
    Row(declined, c.RetryPayment("o1")),
    Row(declined, c.StopPaymentRetries("o1")),
    Row(
        delivered,
        REFUND,
        {"amount": 600, "lines": {1: 1}, "shipping": True, "earlier_refunds": "deduct", "outside_gateway": True},
    ),
    Row(then(paid_by_gift_card, OVERPAY, OVERPAY), c.ReversePayment("o1", number=1), {"number": 2}),
    Row(then(paid_by_gift_card, OVERPAY), c.KeepExcess("o1", amount=20), {"amount": 10}),
    Row(
        waiting_refund,
        c.DecideRefund("o1", item="refund-1", earlier_refunds="deduct"),
        {"item": "refund-2", "earlier_refunds": "ignore"},
    ),
    Row(
        then(refusing(outside.RefundPayment, "declined", then(delivered, REFUND)), REFUND),
        c.WithdrawRefund("o1", number=1),
        {"number": 2},
    ),
    Row(
        then(delivered, REFUND),
        c.RecordRefundBounced("o1", reference="(the refund)", code="closed"),
        {"reference": "unknown", "code": "expired"},
    ),
    Row(
        then(picking, c.CancelOrder("o1"), c.ShipParcel("o1", parcel=1, tracking="T1")),
        c.CollectPayment("o1", how="elsewhere"),
        {"how": "written_off", "amount": 100, "bank_date": date(2020, 1, 31), "bank_reference": "INV 1"},
    ),
    Row(paid_by_gift_card, c.CollectPayment("o1", how="elsewhere", amount=100, excess=100), {"excess": 50}),
    Row(picking, AddComment("o1", note="called"), {"note": "called again"}),
    Row(then(picking, c.HoldOrder("o1")), c.DismissItem("o1", item="hold-1", note="seen"), {"item": "hold-2"}),
    Row(
        then(paid_by_gift_card, c.CancelOrder("o1")),
        c.SettleMoneyOwed("o1", item="(the item)", note="paid"),
        {"item": "refund-1", "amount": 100},
    ),
    Row(
        then(paid_by_gift_card, c.CancelOrder("o1")),
        c.SettleMoneyOwed("o1", item="(the item)", note="paid", amount=100),
        {"amount": 200, "keep_rest": True},
    ),
    Row(
        picking,
        c.ShipParcel("o1", parcel=1, tracking="T1", carrier="UPS"),
        {"parcel": 2, "tracking": "T2", "carrier": "DHL", "lines": {1: 1}},
        flags=("correct",),
    ),
    Row(picking, c.ReportShortPick("o1", parcel=1, lines={1: 1}), {"parcel": 2, "lines": {1: 2}}),
    Row(
        then(picking, c.ShipParcel("o1", tracking="T1")),
        c.RecordDelivery("o1", parcel=1, outcome="lost"),
        {"parcel": 2, "outcome": "returned"},
        flags=("correct",),
    ),
    Row(
        refusing(outside.BuyLabel, outside.LABEL_UNAVAILABLE, picking),
        c.SetParcelDetails("o1", weight_g=500),
        {
            "parcel": 2,
            "weight_g": 600,
            "size_cm": (1, 2, 3),
            "customs": [CUSTOMS],
            "service": "USPS:Priority",
            "export_exemption": "NOEEI 30.36",
        },
    ),
    Row(
        then(picking, c.ReceiveDelivery("d1", [("south", "cup", 3), ("south", "pot", 1)])),
        c.MoveParcel("o1", parcel=1, destination="south"),
        {"parcel": 3, "destination": "north"},
    ),
    Row(picking, PACK, {"parcel": 2, "lines": {1: 3}}),
    Row(then(picking, PACK), UnpackParcel("o1"), {"parcel": 2}),
    Row(pickup, c.MarkReadyForPickup("o1"), {"parcel": 2}),
    Row(pickup, c.MarkCollected("o1"), {"parcel": 2}),
    Row(
        delivered,
        c.CreateReturn("o1", lines={1: 1}),
        {
            "lines": {2: 1},
            "reason": "wrong_size",
            "approve": False,
            "label": True,
            "warehouse": "south",
            "unbilled": True,
        },
        flags=("override_window",),
    ),
    *(
        Row(REQUESTED, kind("o1", number=1), {"number": 2})
        for kind in (c.ApproveReturn, c.RejectReturn, c.CancelReturn)
    ),
    Row(APPROVED, c.RequestReturnLabel("o1", number=1), {"number": 2}),
    Row(
        APPROVED,
        c.ReceiveReturn("o1", number=1, restock=True),
        {"number": 2, "restock": False, "lines": {1: 1}, "damaged": {1: 1}, "warehouse": "south", "resolution": "none"},
    ),
    *settling_rows(APPROVED, c.ReceiveReturn, number=1, restock=True),
    *settling_rows(RECEIVED, c.SettleReturn, number=1, others={"number": 2}),
    *settling_rows(
        delivered,
        c.ResolveParcel,
        problem="damaged",
        lines={1: 2},
        others={"parcel": 2, "problem": "lost", "lines": {2: 1}, "restock": True},
    ),
    *settling_rows(CANCELLED_REPLACEMENT, c.ResolveCancelledReplacement, "o1-R1"),
    Row(
        picking,
        c.ReceiveStock("north", "cup", 5, delivery="d1"),
        {"warehouse": "south", "sku": "pot", "quantity": 6, "delivery": "d2", "part": "2"},
    ),
    Row(picking, c.AdjustStock("north", "cup", 5, reason="found"), {"warehouse": "south", "sku": "pot", "quantity": 6}),
    Row(
        picking,
        c.ReceiveDelivery("d1", [("north", "cup", 5)]),
        {"delivery": "d2", "items": [("north", "cup", 6)], "part": "2"},
    ),
    Row(
        picking,
        c.CountStock("north", "cup", 21),
        {**OTHER_STOCK, "quantity": 18, "at": datetime(2000, 1, 1, tzinfo=UTC), "packed_included": True},
        flags=("confirm",),
    ),
    Row(
        picking,
        c.ExpectStock("north", "cup", 5, delivery="d1", date=date(2027, 1, 4)),
        {**OTHER_STOCK, "quantity": 6, "delivery": "d2", "date": date(2027, 1, 5)},
    ),
    Row(picking, TRANSFER, {**OTHER_STOCK, "quantity": 6, "delivery": "d2", "destination": "east"}),
    Row(
        then(picking, TRANSFER),
        c.CancelIncomingStock("south", "cup", delivery="t1", lost=True),
        {"warehouse": "north", "sku": "pot", "delivery": "d2", "lost": False},
    ),
]


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.receive("cup", 20)
        shop.receive("pot", 20)
        yield shop


def explanations(command):
    """Return other values for the fields in which a repeat may differ."""
    values = {"note": "another note", "reason": "other", "date": date(2027, 1, 5)}
    names = {item.name for item in fields(command)} & set(getattr(command, "explanations", ()))
    return {name: values[name] for name in names}


def other_requests(command, others):
    """Yield each valid variant of the command that shares its key. A stock command's key applies to one delivery."""
    scope = () if isinstance(command, OrderCommand) else ("warehouse", "sku", "delivery", "part")
    for name in others.keys() - scope:
        with suppress(CommandRefused):
            yield replace(command, **{name: others[name]})


def free_texts(command):
    """Return `PRIVATE_TEXT` for each field in which a person can write about an order's customer."""
    if not isinstance(command, OrderCommand):
        return {}
    names = [item.name for item in fields(command) if item.name.endswith(("note", "message", "comment", "text"))]
    if getattr(command, "refused", None):
        names.append("refused")
    return dict.fromkeys(names, PRIVATE_TEXT)


def with_generated_ids(command, shop):
    if isinstance(command, c.RecordRefundBounced):
        [share] = shop.view("o1").payment.refunds[1].shares.values()
        return replace(command, reference=share.reference)
    return replace(command, item=shop.items()[0]) if isinstance(command, c.SettleMoneyOwed) else command


@pytest.mark.parametrize("row", ROWS, ids=lambda row: type(row.command).__name__)
def test_other_data_is_applied_or_refused(shop, row):
    row.prepare(shop)
    command = with_generated_ids(row.command, shop)
    assert shop.handler.execute(command, actor="staff", key="k").applied

    def repeat(key, **changes):
        try:
            return shop.handler.execute(replace(command, **changes), actor="staff", key=key, dry_run=True)
        except CommandRefused:
            return c.CommandResult(status=c.Status.TOO_LATE)

    assert (repeat("k").status, repeat("k").uncompared) == ("duplicate", False)
    for other in other_requests(command, row.others):
        with pytest.raises(c.KeyConflict):
            shop.handler.execute(other, actor="staff", key="k")
    for key in ("k", ""):
        for name, value in row.others.items():
            assert repeat(key, **{name: value}).status in {"applied", "too_late"}, (key, name)
        for name, value in explanations(command).items():
            result = repeat(key, **{name: value})
            assert result.status in {"applied", "too_late"} or name in result.notice, (key, name)


@pytest.mark.parametrize(
    "row", [row for row in ROWS if free_texts(row.command)], ids=lambda row: type(row.command).__name__
)
def test_free_text_is_stored_only_encrypted(shop, row):
    """An erasure destroys the customer's key, so text that `decide` does not pass to `context.encrypt` would remain."""
    row.prepare(shop)
    command = replace(with_generated_ids(row.command, shop), **free_texts(row.command))
    appended = []
    append = shop.store.append
    shop.store.append = lambda requests, **options: appended.extend(requests) or append(requests, **options)
    assert shop.handler.execute(command, actor="staff").applied
    assert appended
    assert PRIVATE_TEXT not in unredacted(appended)


def test_every_command_and_each_of_its_fields_has_a_row():
    for kind in all_commands():
        if kind.__name__ in INTERNAL:
            continue
        rows = [row for row in ROWS if type(row.command) is kind]
        assert rows, f"add a row for {kind.__name__}"
        covered = {name for row in rows for name in (*row.others, *row.flags, *explanations(row.command))}
        assert {item.name for item in fields(kind)} - covered <= {"order_id", "confirm"}, kind.__name__


@pytest.mark.parametrize(
    ("prepare", "command"),
    [
        (picking, c.CancelOrder("o1", note="asked")),
        (then(picking, c.CancelOrder("o1"), c.ShipParcel("o1", parcel=1)), c.CollectPayment("o1", how="elsewhere")),
        (APPROVED, c.ReceiveReturn("o1", number=1, restock=False, warehouse="south", note="broken")),
        *(
            (then(RECEIVED, *refunds), c.SettleReturn("o1", number=1, resolution="refund", earlier_refunds=choice))
            for refunds in ((), (REFUND,))
            for choice in ("deduct", "ignore")
        ),
    ],
)
def test_an_exact_repeat_without_a_key_is_a_success(shop, prepare, command):
    prepare(shop)
    shop.do(command)
    result = shop.do(command)
    assert (result.status, result.notice) == ("no_change", "")


def test_a_paid_refund_cannot_be_withdrawn(shop):
    then(delivered, REFUND)(shop)
    with pytest.raises(CommandRefused, match="refund 1 was already paid"):
        shop.do(c.WithdrawRefund("o1", number=1))
