"""A transfer neither creates nor loses units, wherever its goods turn up. North has 20 cups and sends 10 to south."""

from contextlib import closing
from dataclasses import replace
from datetime import UTC, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.commands.transfer_history import TransferHistory
from orderwright.application.queries.goods_reconciliation import reconcile_transfers
from orderwright.application.reports.period import Period
from orderwright.application.reports.stock import stock_rows
from orderwright.domain.errors import CommandRefused
from tests.checker.inventory import transfers_add_up
from tests.returns.shop import ReturnsShop

WAREHOUSES = ("north", "south", "west")


@pytest.fixture
def sent():
    with closing(ReturnsShop()) as shop:
        shop.handler = replace(shop.handler, warehouses=WAREHOUSES)
        shop.differences = []  # what `reconcile` must report in the end
        shop.receive("cup", 20)
        shop.do(c.TransferStock("north", "cup", 10, destination="south", delivery="t1"))
        yield shop
        assert list(transfers_add_up(shop.evidence())) == []
        assert [item.kind for item in reconcile_transfers(shop.store)] == shop.differences


def receive(shop, warehouse, quantity, part=""):
    return shop.do(c.ReceiveStock(warehouse, "cup", quantity, delivery="t1", part=part))


def cancel(shop, *, lost):
    return shop.do(c.CancelIncomingStock("south", "cup", delivery="t1", lost=lost))


def count(shop, warehouse, quantity, **options):
    return shop.do(c.CountStock(warehouse, "cup", quantity, **options))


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


@pytest.mark.parametrize("warehouse", WAREHOUSES)
def test_lost_units_that_turn_up_reverse_their_write_off(sent, warehouse):
    cancel(sent, lost=True)
    receive(sent, warehouse, 4)
    assert (sum(levels(sent)), reported(sent, "adjusted")) == (14, -6)
    assert "1 x cup arrived beyond" in receive(sent, warehouse, 7, part="2").notice
    assert (reported(sent, "adjusted"), reported(sent, "received")) == (0, 21)
    sent.differences = ["transfer surplus"]


def test_returned_units_cannot_be_received_again(sent):
    cancel(sent, lost=False)
    for warehouse in WAREHOUSES:
        with pytest.raises(CommandRefused, match="already put 10 x cup back at north"):
            receive(sent, warehouse, 10)
    count(sent, "north", 10)
    receive(sent, "south", 10)
    assert (levels(sent), sent.violations()) == ((10, 10, 0, 0), [])


def test_units_that_a_count_found_at_the_origin_cannot_also_be_returned(sent):
    count(sent, "north", 20)
    with pytest.raises(CommandRefused, match=r"added 10 x cup at north.*cancel t1 as lost"):
        cancel(sent, lost=False)
    cancel(sent, lost=True)
    assert (levels(sent), sent.violations()) == ((20, 0, 0, 0), [])


@pytest.mark.parametrize(("warehouse", "counted"), [("north", 14), ("south", 4), ("west", 4)])
def test_units_that_a_count_found_are_not_received_again(sent, warehouse, counted):
    count(sent, warehouse, counted)
    with pytest.raises(CommandRefused, match=f"added 4 x cup at {warehouse}"):
        receive(sent, warehouse, 10)
    cancel(sent, lost=True)
    receive(sent, warehouse, 6)
    assert (sum(levels(sent)), reported(sent, "adjusted"), sent.violations()) == (20, 0, [])


def test_lost_units_that_a_count_found_are_not_received_again(sent):
    cancel(sent, lost=True)
    count(sent, "south", 10)
    with pytest.raises(CommandRefused, match="count cup at south instead"):
        receive(sent, "south", 10)


def test_counts_that_found_nothing_new_do_not_block_a_receipt(sent):
    count(sent, "south", 2, at=sent.store.now() - timedelta(hours=1))
    count(sent, "south", 20)
    count(sent, "south", 2)
    count(sent, "north", 11)
    receive(sent, "south", 10)
    assert levels(sent) == (11, 12, 0, 0)


def test_a_count_that_is_entered_after_the_receipt_must_be_confirmed_if_it_found_units(sent):
    at = sent.store.now()
    sent.work()
    receive(sent, "south", 10)
    with pytest.raises(CommandRefused, match=r"may include 10 unit\(s\) of a transfer"):
        count(sent, "south", 10, at=at)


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


def test_a_receipt_notices_a_concurrent_return(sent, monkeypatch):
    find = TransferHistory.find

    def return_first(history, command):
        monkeypatch.undo()
        cancel(sent, lost=False)
        return find(history, command)

    monkeypatch.setattr(TransferHistory, "find", return_first)
    with pytest.raises(CommandRefused, match="already put 10 x cup back"):
        receive(sent, "south", 10)
