"""`orderwright parcels shipped` with several orders or a file."""

import re
from contextlib import contextmanager
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment, describe_totals
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.pipeline.commands import shared_commit
from orderwright.application.pipeline.commands.result import Status
from orderwright.commands import AdjustStock, DismissItem
from orderwright.domain.errors import CommandRefused, StoreUnavailable, VersionConflict
from orderwright.domain.order.events import HoldReason
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.entrypoints.cli.registry import app
from tests.kit import stock_exports
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive


def place(shop, *order_ids):
    shop.policy = Policy(sender="person")
    shop.receive("cup")
    shop.receive("pot")
    shop.place(*order_ids)
    shop.worker()
    await_pick_list(shop, 1, *order_ids)


def await_pick_list(shop, number, *order_ids):
    def is_listed(order_id):
        parcel = shop.view(order_id).fulfillments.get(number)
        return (
            parcel is not None and parcel.picking and not parcel.outdated and not shop.view(order_id).order.cancelling
        )

    drive(shop, lambda: all(map(is_listed, order_ids)), wake_ready_jobs=True)


def label(shop, order_id, number=1):
    return shop.view(order_id).fulfillments[number].tracking


@pytest.fixture
def run(database):
    def run(*arguments):
        result = CliRunner().invoke(app, ["parcels", "shipped", *arguments], env={"DATABASE_URL": database})
        return result.exit_code, result.stdout + result.stderr

    return run


def test_the_summary_counts_a_parcel_in_several_boxes_once(shop, run, tmp_path):
    place(shop, "A", "B")
    file = tmp_path / "shipped.csv"
    file.write_text("order,tracking\nA,T1\nA,T2\nB,T3\nB,T3\n")
    for options, summary in [
        (["--dry-run"], "dry run: 2 of 2 parcels would be shipped, 2 additional rows"),
        ([], "2 of 2 parcels shipped, 2 additional rows"),
        ([], "0 of 2 parcels shipped, 2 unchanged, 2 additional rows"),
    ]:
        code, output = run("--file", str(file), *options)
        assert (code, summary in output.splitlines()) == (0, True), output
        assert "T2 is an additional box" in output


def test_a_shipstation_export_ships_its_parcels_but_not_its_voided_labels(shop, run, tmp_path):
    place(shop, "V-1", "V-2", "V-3")
    (tmp_path / "shipments.csv").write_text(stock_exports.SHIPSTATION)
    code, output = run("--file", str(tmp_path / "shipments.csv"))
    assert code == 0, output
    assert "line 4: skipped, because its label is voided" in output
    first, second, voided = (shop.view(order_id).fulfillments[1] for order_id in ("V-1", "V-2", "V-3"))
    assert (first.as_shipped().carrier, first.as_shipped().tracking) == ("USPS", "9400100000000000000001")
    assert second.as_shipped().carrier == "Österreichische Post"
    assert not voided.has_left()


@pytest.mark.parametrize(
    ("rows", "options", "shipped", "reason"),
    [
        ("56,,T1\n,,T2", [], ["56"], "line 3: the row names no order"),
        ("62,56,T1", [], [], "order number is 62, but its reference names order 56"),
        ("62,56,T1\n61,,T2", [], [], "seem to be the portal's own"),
        ("61,56/P1,T1\n62,,T2", [], ["56"], "seem to be the portal's own"),
        ("56,56/P1,T1\n61,fragile,T2\n62,,T3", [], ["56", "61", "62"], "3 of 3"),
        ("62,56,T1", ["--order-column", "Channel reference"], ["56"], "1 of 1"),
    ],
)
def test_a_portals_own_number_never_ships_another_order(shop, run, tmp_path, rows, options, shipped, reason):  # noqa: PLR0917
    orders = ["56", "61", "62"]
    place(shop, *orders)
    (tmp_path / "f.csv").write_text(f"Order number,Channel reference,Tracking number\n{rows}\n")
    code, output = run("--file", str(tmp_path / "f.csv"), *options)
    assert reason in output
    assert [order_id for order_id in orders if shop.view(order_id).fulfillments[1].has_left()] == shipped
    assert (code == 0) == (len(shipped) == len(rows.splitlines()))


def test_a_tracking_number_loses_only_the_spaces_that_a_spreadsheet_adds(tmp_path):
    (tmp_path / "f.csv").write_text("order;tracking\nA;9 400 100 000 000 000 000 001\nB;9400 1000 0000 02\n")
    shipments, _ = read_shipments(tmp_path / "f.csv")
    assert [shipment.tracking for shipment in shipments] == ["9400100000000000000001", "9400 1000 0000 02"]


@pytest.mark.parametrize("carrier", ["Česká pošta", "Colis Prive\u0301", "ヤマト運輸", "ไปรษณีย์ไทย", "Нова пошта"])
def test_a_carrier_may_have_letters_of_any_script(carrier):
    assert ShipParcel("o1", carrier=carrier).carrier == carrier


@pytest.mark.parametrize(
    "names", [{"carrier": "<b>Ö"}, {"carrier": "Ö\u202eP"}, {"carrier": "Ö" * 65}, {"tracking": "Ö1"}]
)
def test_a_carrier_has_no_markup_and_a_tracking_number_stays_ascii(names):
    with pytest.raises(CommandRefused, match="at most 64"):
        ShipParcel("o1", **names)


def test_a_file_ships_the_unambiguous_rows_and_names_the_reason_for_each_other(shop, run, tmp_path):
    orders = ["own", "label", "held", "gone", "split", "old", "twin", "mixed", "blank", "round"]
    place(shop, *orders)
    old_label = label(shop, "old")
    for command in (
        HoldOrder("held", reason=HoldReason.OTHER),
        CancelOrder("gone"),
        CancelOrder("old", lines={1: 1}),
        ShipParcel("split", lines={1: 3}),
    ):
        shop.handler.execute(command, actor="test")
    drive(shop, lambda: shop.closed("gone") and label(shop, "old") != old_label, wake_ready_jobs=True)
    await_pick_list(shop, 1, "old")
    await_pick_list(shop, 2, "split")
    rows = [
        ("own", "1Z 999", "capture EUR 44.99"),
        ("label", label(shop, "label").lower(), "capture EUR 44.99"),
        (
            "held",
            "H1",
            "on hold. If it has already left, run: orderwright parcels shipped held --parcel 1 --tracking H1",
        ),
        ("gone", label(shop, "gone"), "the parcel was cancelled. If it has already left, run"),
        ("split", "S2", "parcel 1 has shipped and parcel 2 is waiting to ship"),
        ("old", old_label, "replaced label"),
        ("twin", "h 1", "the same tracking number is also in"),
        ("twin", "A2", "the same parcel is also in"),
        ("mixed", label(shop, "blank"), "belongs to parcel 1 of order blank"),
        ("blank", "n/a", "no tracking number"),
        ("round", "9400111899223100000000", "probably rounded"),
        ("typo", "X1", "there is no such order"),
    ]
    file = tmp_path / "shipped.csv"
    file.write_text("Order No;Tracking Number\n" + "".join(f"{order};{tracking}\n" for order, tracking, _ in rows))

    def shipped():
        return [order_id for order_id in orders if shop.view(order_id).fulfillments[1].has_left()]

    code, output = run("--file", str(file), "--dry-run")
    lines = output.splitlines()
    assert [(row, line) for row, line in zip(rows, lines, strict=False) if row[2] not in line] == []
    assert lines[-2:] == [
        "dry run: 2 of 12 parcels would be shipped, 10 skipped",
        "dry run: in total: capture EUR 89.98",
    ]
    assert (code, shipped()) == (4, ["split"])

    code, output = run("--file", str(file), "--key", "monday")
    assert output.splitlines() == [line.removeprefix("dry run: ").replace("would be ", "") for line in lines[2:]]
    assert (code, shipped(), label(shop, "own")) == (4, ["own", "label", "split"], "1Z 999")
    assert "TrackingNamed" not in shop.event_types("label")
    assert "0 of 12 parcels shipped, 2 unchanged, 10 skipped" in run("--file", str(file), "--key", "monday")[1]

    file.write_text(f"order,tracking\nsplit,{label(shop, 'split', 2)}\nown,1Z 000\n")
    assert "already shipped with 1Z 999. If that is wrong" in run("--file", str(file))[1]
    assert shop.view("split").fulfillments[2].handed_over, "its label identifies the parcel"

    assert [run(*arguments)[0] for arguments in ((), ("twin", "round", "--tracking", "T1"))] == [2, 2]
    assert (run("held", "gone")[0], run("twin", "round", "twin")[0]) == (3, 0)
    assert shipped() == ["own", "label", "split", "twin", "round"]


def test_a_change_between_the_plan_and_the_shipment_stops_the_parcel(shop):
    place(shop, "held", "gone", "less")
    shipper = BatchShipper(handler=shop.handler, actor="test")
    plans = shipper.plan([Shipment(order_id=order_id) for order_id in ("held", "gone", "less")])
    for command in (HoldOrder("held", reason=HoldReason.OTHER), CancelOrder("gone"), CancelOrder("less", lines={1: 1})):
        shop.handler.execute(command, actor="test")
    drive(shop, lambda: shop.closed("gone") and shop.view("less").order.cancelled, wake_ready_jobs=True)
    await_pick_list(shop, 1, "less")
    shop.handler.execute(DismissItem("less", item="check-1-1", note="repacked"), actor="test")
    for plan, reason in zip(plans, ("on hold", "was cancelled", "changed since the preview"), strict=True):
        with pytest.raises(CommandRefused, match=reason):
            ship_plan(shipper, plan)


def ship_rows(shop, *order_ids, handler=None):
    """Return the status or the refusal of each row."""
    shipper = BatchShipper(handler=handler or shop.handler, actor="test", key="file")
    plans = shipper.plan([Shipment(order_id=order_id) for order_id in order_ids])
    return [getattr(outcome, "status", outcome) for outcome in shipper.ship_all(plans)]


def before_transactions(shop, monkeypatch, *actions):
    """Run one action before each of the next transactions. Return a list with an item per transaction of the caller."""
    transaction = shop.handler.store.transaction
    transactions = []

    @contextmanager
    def interrupted():
        index = len(transactions)
        transactions.append(index)
        if index < len(actions):
            with monkeypatch.context() as undisturbed:
                undisturbed.setattr(shop.handler.store, "transaction", transaction)
                actions[index]()
        with transaction() as opened:
            yield opened

    monkeypatch.setattr(shop.handler.store, "transaction", interrupted)
    return transactions


def shipped_cups(shop):
    rows = shop.handler.store.read({"stock-north+cup": 0})
    return sorted(row.event.fulfillment_id[0] for row in rows if type(row.event).__name__ == "StockShipped")


@pytest.mark.parametrize(
    ("other_command", "shipped", "has_one_transaction"),
    [
        (ShipParcel("D"), "ABCD", True),
        (ShipParcel("B"), "ABC", False),
        (AdjustStock("north", "cup", 1, reason="found"), "ABC", False),
        (HoldOrder("B", reason=HoldReason.OTHER), "AC", False),
    ],
)
def test_a_change_just_before_the_shared_commit_affects_only_its_own_row(
    shop, monkeypatch, other_command, shipped, has_one_transaction
):
    place(shop, "A", "B", "C", "D")
    transactions = before_transactions(shop, monkeypatch, lambda: shop.handler.execute(other_command, actor="other"))
    first, second, third = ship_rows(shop, "A", "B", "C")
    assert (first, third) == (Status.APPLIED, Status.APPLIED)
    assert isinstance(second, CommandRefused) == ("B" not in shipped)
    assert (second is Status.APPLIED) == (getattr(other_command, "order_id", "") != "B")
    assert shipped_cups(shop) == list(shipped)
    assert (len(transactions) == 1) == has_one_transaction


def test_a_refused_row_leaves_the_others_in_one_commit_with_their_wake_ups(shop):
    place(shop, "A", "B", "C")
    sent = []
    shipper = BatchShipper(handler=replace(shop.handler, send_wakeups=sent.append), actor="test")
    plans = shipper.plan([Shipment(order_id=order_id) for order_id in "ABC"])
    shop.handler.execute(HoldOrder("B", reason=HoldReason.OTHER), actor="test")
    first, second, third = shipper.ship_all(plans)
    assert [first.effect, third.effect] == [plans[0].result.effect, plans[2].result.effect]
    assert isinstance(second, CommandRefused)
    assert [{order_id for _, order_id in wake_ups} for wake_ups in sent] == [{"A", "C"}]


def test_a_row_that_always_conflicts_does_not_stop_the_file(shop, monkeypatch):
    def conflict():
        raise VersionConflict("order-A", expected=1, current=2)

    place(shop, "A", "B")
    monkeypatch.setattr(shared_commit, "PART_SIZE", 1)
    adjust = AdjustStock("north", "cup", 1, reason="found")
    before_transactions(shop, monkeypatch, lambda: shop.handler.execute(adjust, actor="other"), *[conflict] * 10)
    first, second = ship_rows(shop, "A", "B")
    assert (type(first), second) == (CommandRefused, Status.APPLIED)


def test_a_file_that_an_outage_interrupted_can_run_again(shop, monkeypatch):
    def outage():
        raise StoreUnavailable("the database is down")

    place(shop, "A", "B", "C", "D")
    monkeypatch.setattr(shared_commit, "PART_SIZE", 2)
    before_transactions(shop, monkeypatch, lambda: None, outage)
    with pytest.raises(StoreUnavailable):
        ship_rows(shop, *"ABCD")
    assert ship_rows(shop, *"ABCD") == [Status.DUPLICATE] * 2 + [Status.APPLIED] * 2
    assert shipped_cups(shop) == list("ABCD")


def test_the_pick_list_marks_a_changed_parcel_and_a_batch_skips_it(shop, run, database):
    place(shop, "same", "less")
    shop.handler.execute(CancelOrder("less", lines={1: 1}), actor="test")
    await_pick_list(shop, 1, "less")
    catch_up(database)
    listed = CliRunner().invoke(app, ["parcels", "list"], env={"DATABASE_URL": database, "COLUMNS": "300"})
    assert listed.stdout.count("CHANGED: if it is packed, take out 1 x cup") == 1
    output = run("same", "less")[1]
    assert "The order has changed. Take out 1 x cup." in output
    assert [shop.view(order_id).fulfillments[1].has_left() for order_id in ("same", "less")] == [True, False]

    advised = re.search(r"run: orderwright parcels shipped (less .*--confirm \S+)", output)[1]
    assert run(*advised.split())[0] == 0
    assert shop.view("less").fulfillments[1].has_left()
    assert order_items(shop.view("less")) == []


def test_the_preview_counts_the_shipping_fee_once_for_two_parcels_of_an_order(shop):
    shop.policy = Policy(sender="person")
    shop.receive("cup")
    shop.place("o1")
    shop.worker()
    await_pick_list(shop, 1, "o1")
    shop.receive("pot")
    await_pick_list(shop, 2, "o1")
    shipper = BatchShipper(handler=shop.handler, actor="test", key="k")
    assert (
        "parcel 1 is waiting to ship and parcel 2 is waiting to ship"
        in shipper.plan([Shipment(order_id="o1")])[0].skipped
    )
    plans = shipper.plan([Shipment(order_id="o1", parcel=number) for number in (2, 1)])
    effects = [plan.result.effect for plan in plans]
    assert describe_totals(effects) == ["capture EUR 44.99"]
    assert [result.effect for result in shipper.ship_all(plans)] == effects


@pytest.mark.parametrize(
    ("row", "error"),
    [
        *(
            (f"o2;{number};;", "formatted the tracking number")
            for number in ("9.4E+21", "9,4e21", "123.00", "1,234,567")
        ),
        ("o2;T2;0;", "start at 1"),
        ("o2;T2;;3", "only whole parcels"),
    ],
)
def test_an_ambiguous_row_refuses_the_whole_file(tmp_path, row, error):
    file = tmp_path / "shipped.csv"
    file.write_text('order;tracking;parcel;qty\no1;="007";2;\n')
    assert [(item.tracking, item.parcel) for item in read_shipments(file)[0]] == [("007", 2)]
    file.write_text(f"{file.read_text()}{row}\n")
    with pytest.raises(CommandRefused, match=f"line 3.*{error}"):
        read_shipments(file)
