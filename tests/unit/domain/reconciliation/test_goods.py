"""`reconcile` reports goods that were not sent, were sent twice or were booked twice.

Release 0.3.0 wrote `wrong_histories.json`. Each row has an event's stream, type, schema and data.
"""

import json
import tracemalloc
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.application.back_office.reconcile.reconciliation import ReconciliationQuery
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import stock as stocks
from orderwright.domain.order import OrderPlaced
from orderwright.domain.reconciliation.transfers import TransferReconciler
from orderwright.domain.values import OrderLine
from orderwright.infrastructure.serialization.codec import decode
from tests.kit.goods.warehouse import Warehouse
from tests.kit.shop.shop import Shop

HISTORIES = json.loads(Path(__file__).with_name("wrong_histories.json").read_text(encoding="utf-8"))
DAY = timedelta(days=1)


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        yield shop


def append(shop, stream, event):
    request = AppendRequest(
        lock=stream,
        expected={stream: len(shop.store.read({stream: 0}))},
        events=[(stream, event)],
        meta=Meta(command_id=f"stored:{shop.store.head()}"),
    )
    assert shop.store.append([request])[0].outcome == "appended"


def load(shop, name, change=lambda event: event):
    for stream, kind, schema, data in HISTORIES[name]:
        append(shop, stream, change(decode(kind, schema, json.dumps(data))))
    shop.store.clock.advance(DAY)


def differences(shop, since=None):
    store = shop.store
    query = ReconciliationQuery(store=store, bindings=None, stock_store=store.stock, latest_restore=lambda: None)
    return [(item.kind, item.subject, item.here) for item in query.stock(None, since, lambda *_: None)]


def execute(shop, command):
    """Run no worker, because the keys of the stored customers are unknown."""
    shop.handler.execute(command, actor="staff")


@pytest.mark.parametrize(
    ("name", "expected", "remedy"),
    [
        (
            "download swapped for a book",
            ("charged but in no parcel", "o1 line 2", "1 x book charged"),
            c.RefundOrder("o1", lines={2: 1}),
        ),
        (
            "download swapped for a book",
            ("charged but in no parcel", "o1 line 2", "1 x book charged"),
            c.DismissItem("o1", item="download-book", note="sent with a separate order"),
        ),
        ("charged twice", ("charged twice", "o1 line 1", "2 x lamp charged"), c.RefundOrder("o1", amount=1000)),
        ("charged twice", ("charged twice", "o1 line 1", "2 x lamp charged"), c.CreateReturn("o1", lines={1: 1})),
        ("shipped twice", ("shipped twice", "o1 line 1", "2 x lamp shipped"), c.CreateReturn("o1", unbilled=True)),
        (
            "shipped twice",
            ("shipped twice", "o1 line 1", "2 x lamp shipped"),
            c.DismissItem("o1", item="unbilled-1", note="a gift"),
        ),
        (
            "transfer received and returned",
            ("transfer surplus", "stock-north+cup t1", "10 more booked than sent"),
            c.CountStock("north", "cup", 20, confirm=True),
        ),
        (
            "transfer received at a third warehouse",
            ("received but in transit", "stock-north+cup t1", "10 received elsewhere"),
            c.CancelIncomingStock("south", "cup", delivery="t1", lost=True),
        ),
    ],
)
def test_a_wrong_history_is_reported_until_staff_follow_the_reference(shop, name, expected, remedy):
    start = shop.store.now()
    load(shop, name)
    assert differences(shop) == differences(shop, start) == [expected]
    assert differences(shop, shop.store.now()) == []
    execute(shop, remedy)
    assert differences(shop) == differences(shop, start) == []


def test_a_small_refund_does_not_hide_a_second_charge(shop):
    load(shop, "charged twice")
    since = shop.store.now()
    execute(shop, c.RefundOrder("o1", amount=899))
    assert [kind for kind, *_ in differences(shop, since)] == ["charged twice"]


def test_a_download_that_was_swapped_for_another_download_is_no_difference(shop, monkeypatch):
    name = "download swapped for a book"
    monkeypatch.setitem(HISTORIES, name, [row for row in HISTORIES[name] if not row[0].startswith("stock-")])
    load(shop, name)
    assert differences(shop) == []


@pytest.mark.parametrize(("price", "expected"), [(0, ["o1 line 3"]), (500, [])])
def test_a_closed_order_is_reported_if_it_paid_for_units_that_were_never_planned(shop, price, expected):
    """The order gets a lamp of 5.00. Its captures stay the same, so they cover the lamp only if the total does too."""

    def add_lamp(event):
        if not isinstance(event, OrderPlaced):
            return event
        lamp = OrderLine(number=3, sku="lamp", quantity=1, amount=500)
        total = structs.replace(event.total, amount=event.total.amount + price)
        return structs.replace(event, lines=(*event.lines, lamp), total=total)

    with closing(Shop()) as source:
        source.receive("cup", 3)
        source.receive("pot", 1)
        source.submit()
        source.ship()
        for row in source.store.read_all(after=0, limit=1000):
            append(shop, row.stream, add_lamp(row.event))
    assert [item[:2] for item in differences(shop)] == [("charged but in no parcel", line) for line in expected]


def test_a_transfer_whose_totals_differ_is_reported(shop):
    def send_one_more(event):
        return structs.replace(event, quantity=11) if isinstance(event, stocks.StockTransferred) else event

    load(shop, "transfer received at a third warehouse", send_one_more)
    assert differences(shop) == [("transfer total", "stock-north+cup t1", "11 sent and not received")]
    execute(shop, c.CountStock("north", "cup", 9))
    assert [kind for kind, *_ in differences(shop)] == ["transfer total"]
    shop.store.clock.advance(DAY)
    execute(shop, c.CancelIncomingStock("south", "cup", delivery="t1", lost=True))
    execute(shop, c.CountStock("north", "cup", 9))
    assert differences(shop) == []


def test_a_period_checks_a_transfer_that_left_before_it(shop):
    shop.receive("cup", 20)
    shop.do(c.TransferStock("north", "cup", 10, destination="south", delivery="t1"))
    shop.store.clock.advance(60 * DAY)
    since = shop.store.now()
    shop.do(c.ReceiveStock("south", "cup", 4, delivery="t1"))
    assert differences(shop) == differences(shop, since) == []
    shop.do(c.ReceiveStock("south", "cup", 8, delivery="t1", part="2"))
    surplus = ("transfer surplus", "stock-north+cup t1", "2 more booked than sent")
    assert differences(shop) == differences(shop, since) == [surplus]
    shop.do(c.AdjustStock("south", "cup", -2, reason="mistyped"))
    assert differences(shop) == differences(shop, since) == []


def test_the_replacement_of_a_swapped_line_is_no_difference(shop):
    shop.fill(cup=9, pot=2, lid=2)
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="lid")]))
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", resolution="replace"))
    shop.ship("o1-R1")
    assert differences(shop) == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_correct_orders_and_transfers_are_no_difference(seed):
    warehouse = Warehouse(seed)
    with closing(warehouse.shop) as shop:
        start = shop.store.now()
        assert warehouse.run() == []
        assert differences(shop) == differences(shop, start) == []


def test_finished_transfers_are_not_kept_in_memory():
    transfers, at = TransferReconciler(), datetime(2020, 1, 1, tzinfo=UTC)
    tracemalloc.start()
    for number in range(5000):
        common = {"quantity": 1, "delivery": f"t{number}", "at": at + number * DAY}
        transfers.read("stock-north+cup", stocks.StockTransferred(destination="south", by="", **common))
        transfers.read("stock-south+cup", stocks.StockReceived(transferred=1, **common))
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert (list(transfers.differences()), peak < 200_000) == ([], True)
