"""A transfer neither creates nor loses units, wherever its goods turn up. North has 20 cups and sends 10 to south."""

from contextlib import closing
from dataclasses import replace
from datetime import UTC, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.reconcile.reconciliation import reconcile_transfers
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.stock import stock_rows
from orderwright.application.back_office.stock.incoming_stock import outstanding_deliveries
from orderwright.application.back_office.stock.transfer_history import TransferHistory
from orderwright.application.pipeline.commands.stock_command import StockBatch
from orderwright.domain.errors import CommandRefused, NotFound
from tests.kit.checker.inventory import transfers_add_up
from tests.kit.shop.shop import Shop

WAREHOUSES = ("north", "south", "west")


@pytest.fixture
def sent():
    with closing(Shop()) as shop:
        shop.handler = replace(shop.handler, warehouses=WAREHOUSES)
        shop.differences = []  # what `reconcile` must report in the end
        shop.checks = []  # the warehouses that must have a stock check in the end
        shop.receive("cup", 20)
        shop.do(c.TransferStock("north", "cup", 10, destination="south", delivery="t1"))
        yield shop
        assert list(transfers_add_up(shop.evidence())) == []
        assert [item.kind for item in reconcile_transfers(shop.store)] == shop.differences
        assert shop.stock_checks() == [(warehouse, "cup") for warehouse in shop.checks]


def receive(shop, warehouse, quantity, part=""):
    return shop.do(c.ReceiveStock(warehouse, "cup", quantity, delivery="t1", part=part))


def cancel(shop, *, lost):
    return shop.do(c.CancelIncomingStock("south", "cup", delivery="t1", lost=lost))


def count(shop, warehouse, quantity, *, confirm=False, **options):
    return shop.do(c.CountStock(warehouse, "cup", quantity, confirm=confirm, **options))


def levels(shop):
    """Return the units on hand at north, south and west, and those in transit."""
    in_transit = sum(item.outstanding for item in shop.stock("cup", "south").incoming.values())
    return *(shop.stock("cup", warehouse).on_hand for warehouse in WAREHOUSES), in_transit


def reported(shop, column):
    today = shop.store.now().date()
    period = Period(first=today - timedelta(days=1), last=today, zone=UTC)
    return sum(getattr(row, column) for row in stock_rows(shop.store, period))


@pytest.mark.parametrize(("warehouse", "expected"), [("north", (20, 0, 0, 0)), ("west", (10, 0, 10, 0))])
def test_a_receipt_at_another_warehouse_ends_the_transfer(sent, warehouse, expected):
    result = receive(sent, warehouse, 10)
    assert str(result.effect) == f"add 10 x cup at {warehouse}, expect no more cup at south in delivery t1"
    assert receive(sent, warehouse, 10).status == "duplicate"
    with pytest.raises(CommandRefused, match=r"no units .* are in transit"):
        cancel(sent, lost=False)
    assert (levels(sent), reported(sent, "received"), sent.violations()) == (expected, 20, [])


def test_the_parts_of_a_transfer_can_arrive_at_different_warehouses(sent):
    receive(sent, "south", 1)
    sent.do(c.ReceiveDelivery("t1", [("west", "cup", 2), ("north", "cup", 3), ("south", "cup", 1)], part="2"))
    sent.do(c.ExpectStock("south", "cup", 5, delivery="t1", date=sent.store.now().date()))
    assert (levels(sent), sent.violations()) == ((13, 2, 2, 3), [])
    cancel(sent, lost=False)
    assert (levels(sent), sent.violations()) == ((16, 2, 2, 0), [])


def test_a_transfer_arrives_elsewhere_although_orders_wait_at_its_origin(sent):
    sent.do(c.AdjustStock("north", "cup", -10, reason="broken"))
    sent.submit()
    assert sent.stock("cup").backordered == 3
    receive(sent, "west", 10)
    assert (levels(sent), sent.violations()) == ((0, 0, 10, 0), [])


@pytest.mark.parametrize("warehouse", WAREHOUSES)
def test_a_surplus_asks_for_a_count_at_the_origin(sent, warehouse):
    assert receive(sent, warehouse, 12).notice == "2 x cup arrived beyond the expected units, so count it at north"
    assert "1 x cup arrived beyond" in receive(sent, "south", 1, part="2").notice
    assert (sum(levels(sent)), reported(sent, "transferred")) == (23, 0)
    sent.differences = ["transfer surplus"]
    sent.checks = ["north"]


@pytest.mark.parametrize("warehouse", WAREHOUSES)
def test_lost_units_that_turn_up_reverse_their_write_off(sent, warehouse):
    cancel(sent, lost=True)
    receive(sent, warehouse, 4)
    assert (sum(levels(sent)), reported(sent, "adjusted")) == (14, -6)
    assert "1 x cup arrived beyond" in receive(sent, warehouse, 7, part="2").notice
    assert (reported(sent, "adjusted"), reported(sent, "received")) == (0, 21)
    sent.differences = ["transfer surplus"]
    sent.checks = ["north"]


def test_returned_units_are_not_received_at_their_origin_until_it_has_written_them_off(sent):
    cancel(sent, lost=False)
    with pytest.raises(CommandRefused, match="already put its units back at north"):
        receive(sent, "north", 10)
    sent.do(c.AdjustStock("north", "cup", -10, reason="not back yet"))
    receive(sent, "north", 10)
    assert (levels(sent), sent.stock_checks()) == ((20, 0, 0, 0), [("north", "cup")])
    count(sent, "north", 20)


@pytest.mark.parametrize("warehouse", ["south", "west"])
def test_returned_units_that_arrive_elsewhere_ask_for_a_count_at_the_origin(sent, warehouse):
    cancel(sent, lost=False)
    assert "the stock of cup at north may now be too high" in receive(sent, warehouse, 10).notice
    assert sent.stock_checks() == [("north", "cup")]
    count(sent, "north", 10)
    assert (sum(levels(sent)), sent.violations()) == (20, [])


@pytest.mark.parametrize(("counted", "on_shelf"), [(20, 20), (11, 21)])
def test_a_return_after_a_count_found_units_is_booked_with_a_stock_check(sent, counted, on_shelf):
    count(sent, "north", counted)
    assert cancel(sent, lost=False).notice == "the stock of cup at north may now be too high, so count it there"
    assert (levels(sent), sent.stock_checks()) == ((counted + 10, 0, 0, 0), [("north", "cup")])
    count(sent, "north", on_shelf)
    assert (levels(sent), sent.violations()) == ((on_shelf, 0, 0, 0), [])


@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize(("warehouse", "counted"), [("north", 11), ("south", 1), ("west", 1)])
def test_a_receipt_after_a_count_found_units_is_booked_with_a_stock_check(sent, warehouse, counted, is_lost):
    count(sent, warehouse, counted, confirm=warehouse == "south")
    if is_lost:
        cancel(sent, lost=True)
    assert f"at {warehouse} may now be too high" in receive(sent, warehouse, 10).notice
    assert receive(sent, warehouse, 10).status == "duplicate"
    assert (sum(levels(sent)), sent.stock_checks()) == (21, [(warehouse, "cup")])
    count(sent, warehouse, counted + 10)
    assert (sum(levels(sent)), sent.violations()) == (21, [])


def test_only_a_later_count_at_its_warehouse_ends_a_stock_check(sent):
    count(sent, "south", 1, confirm=True)
    before = sent.store.now()
    sent.work()
    receive(sent, "south", 10)
    count(sent, "south", 1, at=before)
    count(sent, "north", 10)
    sent.checks = ["south"]


def test_counts_that_found_nothing_new_lead_to_no_stock_check(sent):
    count(sent, "south", 2, at=sent.store.now() - timedelta(hours=1), confirm=True)
    count(sent, "south", 2)
    count(sent, "south", 1)
    count(sent, "north", 11)
    receive(sent, "south", 10)
    assert levels(sent) == (11, 11, 0, 0)


@pytest.mark.parametrize(("counted", "checks"), [(0, []), (1, ["south"])])
def test_a_count_that_is_entered_after_the_receipt_asks_for_another_if_it_found_units(sent, counted, checks):
    command = c.CountStock("south", "cup", counted, at=sent.store.now(), confirm=counted > 0)
    sent.work()
    receive(sent, "south", 10)
    assert [sent.do(command, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    assert levels(sent) == (10, 10 + counted, 0, 0)
    sent.checks = checks


@pytest.mark.parametrize(("counted", "turns_up"), [(9, False), (11, False), (9, True), (11, True)])
def test_a_count_applies_although_a_transfer_was_written_off_since(sent, counted, turns_up):
    at = sent.store.now()
    sent.work()
    cancel(sent, lost=True)
    if turns_up:
        receive(sent, "west", 6)
    assert count(sent, "north", counted, at=at).notice == f"the stock on hand changes from 10 to {counted}"


def test_a_supplier_can_use_the_id_of_a_transfer_at_another_warehouse(sent):
    sent.do(c.ExpectStock("west", "cup", 5, delivery="t1", date=sent.store.now().date()))
    receive(sent, "west", 5)
    assert (levels(sent), sent.violations()) == ((10, 0, 5, 10), [])


def test_a_supplier_can_use_the_id_of_a_cancelled_transfer(sent):
    cancel(sent, lost=False)
    sent.do(c.ExpectStock("south", "cup", 5, delivery="t1", date=sent.store.now().date()))
    assert (receive(sent, "south", 5).notice, levels(sent)) == ("", (20, 5, 0, 0))


def test_a_supplier_delivery_continues_after_a_transfer_took_its_id(sent):
    sent.do(c.ReceiveStock("west", "cup", 5, delivery="po"))
    sent.do(c.TransferStock("west", "cup", 5, destination="south", delivery="po"))
    sent.do(c.ReceiveStock("west", "cup", 5, delivery="po", part="2"))
    assert (levels(sent), sent.violations()) == ((10, 0, 5, 15), [])


def test_a_receipt_that_fits_two_transfers_is_refused(sent):
    sent.receive("cup", 5, "south")
    sent.do(c.TransferStock("south", "cup", 5, destination="west", delivery="t1"))
    with pytest.raises(CommandRefused, match="several transfers"):
        receive(sent, "north", 5)
    receive(sent, "west", 5)
    receive(sent, "south", 10)
    assert (levels(sent), sent.violations()) == ((10, 10, 5, 0), [])


def test_a_receipt_that_fits_two_lost_transfers_is_booked(sent):
    sent.receive("cup", 5, "south")
    sent.do(c.TransferStock("south", "cup", 5, destination="west", delivery="t1"))
    sent.do(c.CancelIncomingStock("west", "cup", delivery="t1", lost=True))
    cancel(sent, lost=True)
    receive(sent, "north", 5)
    assert (levels(sent), sent.violations()) == ((15, 0, 0, 0), [])


def test_a_receipt_notices_a_concurrent_return(sent, monkeypatch):
    find = TransferHistory.find

    def return_first(history, command):
        monkeypatch.undo()
        cancel(sent, lost=False)
        return find(history, command)

    monkeypatch.setattr(TransferHistory, "find", return_first)
    with pytest.raises(CommandRefused, match="already put its units back"):
        receive(sent, "north", 10)


def test_a_delivery_lists_its_outstanding_skus_until_they_have_arrived(sent):
    announced = [c.ExpectStock("south", "cup", 10, delivery="t1")]
    assert outstanding_deliveries(sent.handler, "t1", None) == announced
    assert outstanding_deliveries(sent.handler, "t1", "south") == announced
    receive(sent, "south", 10)
    with pytest.raises(NotFound, match="no units of delivery t1 are outstanding"):
        outstanding_deliveries(sent.handler, "t1", None)


def test_a_batch_with_a_refused_transfer_names_its_row_and_sends_nothing(sent):
    cups = c.TransferStock("north", "cup", 1, destination="south", delivery="t2")
    pots = c.TransferStock("north", "pot", 1, destination="south", delivery="t2")
    with pytest.raises(CommandRefused, match="cannot transfer 1 unit") as refusal:
        sent.do(StockBatch([cups, pots]))
    assert (refusal.value.field, sent.stock("cup").on_hand) == ("pot at north", 10)
