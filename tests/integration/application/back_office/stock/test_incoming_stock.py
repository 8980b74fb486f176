"""Expected deliveries and transfers, on PostgreSQL."""

import os
import signal
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.reconcile.reconciliation import reconcile_transfers
from orderwright.domain.errors import CommandRefused, NotFound
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.shop.pipeline import drive

DAY = datetime.now(UTC).date() + timedelta(days=7)
TRANSFER = c.TransferStock("north", "cup", 5, destination="south", delivery="t1")


def do(shop, command):
    return shop.handler.execute(command, actor="staff")


def expect(shop, quantity, day=DAY):
    return do(shop, c.ExpectStock("north", "cup", quantity, delivery="po", date=day))


def receive(shop, quantity, part=""):
    return do(shop, c.ReceiveStock("north", "cup", quantity, delivery="po", part=part))


def outstanding(shop, warehouse="north"):
    return {name: item.outstanding for name, item in shop.stock("cup", warehouse).incoming.items()}


def test_partial_deliveries_reduce_the_expected_units_once_each(shop):
    expect(shop, 10)
    assert [receive(shop, 4, part).status for part in ("", "", "2", "2")] == ["applied", "duplicate"] * 2
    with pytest.raises(c.KeyConflict, match="with a new part"):
        receive(shop, 2)
    assert (expect(shop, 10).status, outstanding(shop)) == ("no_change", {"po": 2})
    assert receive(shop, 3, "3").notice == "1 x cup arrived beyond the expected units"
    assert (expect(shop, 10).status, outstanding(shop), shop.stock().on_hand) == ("no_change", {}, 11)


def test_a_delivery_that_is_announced_after_a_receipt_expects_only_the_rest(shop):
    receive(shop, 4)
    with pytest.raises(CommandRefused, match="needs a date"):
        expect(shop, 10, None)
    assert str(expect(shop, 10).effect) == f"expect 6 x cup at north on {DAY} in delivery po"
    assert expect(shop, 12, None).effect.incoming[0].expected_on == DAY
    assert str(expect(shop, 0, None).effect) == "expect no more cup at north in delivery po"


def test_a_receipt_says_what_was_expected_instead(shop):
    expect(shop, 10)
    with pytest.raises(CommandRefused, match="did you mean po"):
        do(shop, c.ReceiveStock("north", "cup", 4, delivery="PO"))
    assert "still expected in delivery po" in do(shop, c.ReceiveStock("north", "cup", 4, delivery="truck")).notice
    assert "not among the outstanding units" in do(shop, c.ReceiveStock("north", "cupp", 4, delivery="po")).notice
    assert "overdue" in expect(shop, 10, DAY - timedelta(days=30)).notice


def test_expected_units_are_not_allocated(shop):
    expect(shop, 10)
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: shop.stock().backordered, wake_ready_jobs=True)
    assert (shop.stock().allocated, shop.stock().available()) == (0, -3)
    shop.receive("cup", 7)
    with pytest.raises(CommandRefused, match="7 are on hand, and 4 of them are not reserved or needed"):
        do(shop, TRANSFER)


@pytest.mark.parametrize(("lost", "on_hand"), [(True, 5), (False, 7)])
def test_the_rest_of_a_transfer_is_lost_or_returned(shop, lost, on_hand):
    shop.receive("cup", 10)
    assert [do(shop, TRANSFER).status for _ in range(2)] == ["applied", "duplicate"]
    do(shop, c.ReceiveStock("south", "cup", 3, delivery="t1"))
    with pytest.raises(CommandRefused, match="only its date can change"):
        do(shop, c.ExpectStock("south", "cup", 3, delivery="t1"))
    with pytest.raises(CommandRefused, match="2 x cup are in transit from north"):
        do(shop, c.CancelIncomingStock("south", "cup", delivery="t1"))
    with pytest.raises(NotFound):
        do(shop, c.CancelIncomingStock("north", "cup", delivery="t1", lost=lost))
    do(shop, c.CancelIncomingStock("south", "cup", delivery="t1", lost=lost))
    assert (shop.stock().on_hand, shop.stock("cup", "south").on_hand, outstanding(shop, "south")) == (on_hand, 3, {})


def test_a_transfer_that_comes_back_or_is_found_is_booked_once(shop):
    shop.receive("cup", 10)
    do(shop, TRANSFER)
    back = c.ReceiveStock("north", "cup", 2, delivery="t1")
    assert [do(shop, back).status for _ in range(2)] == ["applied", "duplicate"]
    assert (shop.stock().on_hand, outstanding(shop, "south")) == (7, {"t1": 3})
    do(shop, c.CancelIncomingStock("south", "cup", delivery="t1", lost=True))
    do(shop, c.ReceiveStock("south", "cup", 3, delivery="t1"))
    assert (shop.stock().on_hand, shop.stock("cup", "south").on_hand) == (7, 3)
    assert list(reconcile_transfers(shop.store)) == []


def test_a_transfer_cannot_reuse_a_delivery_id_at_its_destination(shop):
    shop.receive("cup", 10)
    shop.receive("cup", 1, "south", command="t1")
    with pytest.raises(CommandRefused, match="already used for cup at south"):
        do(shop, TRANSFER)


def test_a_killed_transfer_moves_nothing_and_can_be_repeated(shop, database, tmp_path):
    shop.receive("cup", 10)
    command = [
        sys.executable,
        "-m",
        "orderwright",
        "stock",
        "transfer",
        "north",
        "MAIN",
        "cup",
        "4",
        "--delivery",
        "t1",
    ]
    env = os.environ | ACCEPT_DATA_LOSS_ENV | {"ORDERWRIGHT_DATABASE_URL": database}
    crash = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_stock_commit:kill"}
    assert subprocess.call(command, cwd=tmp_path, env=env | crash, timeout=60) == -signal.SIGKILL
    assert (shop.stock().on_hand, outstanding(shop, "MAIN")) == (10, {})
    assert subprocess.call(command, cwd=tmp_path, env=env, timeout=60) == 0
    assert (shop.stock().on_hand, outstanding(shop, "MAIN")) == (6, {"t1": 4})


def test_only_the_units_that_were_sent_count_as_transferred(shop):
    shop.receive("cup", 5)
    do(shop, TRANSFER)
    do(shop, c.ReceiveStock("south", "cup", 7, delivery="t1"))
    receipt = shop.store.read({"stock-south+cup": 0})[-1].event
    assert (receipt.quantity, receipt.transferred) == (7, 5)
