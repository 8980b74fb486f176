"""A warehouse service rejects a pick, holds it, lacks units, or reports its stock."""

from datetime import UTC, datetime, timedelta
from itertools import permutations

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import CommandRefused
from orderwright.adapters import (
    Pending,
    PickAccepted,
    PickShort,
    PickStatus,
    PickStoodDown,
    Provider,
    RequestRejected,
    ShippedBox,
    Units,
)
from orderwright.application.pipeline.commands.result import ConfirmationRequired
from orderwright.application.pipeline.settings.loader import load
from orderwright.commands import Address, CancelOrder, ChangeAddress, CountStock, HoldOrder, ReleaseOrder, ShipParcel
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.events import PickRefused, ServiceMessageReceived, StockAdjusted, StockShipped
from tests.kit.web.browser import Browser

ADDRESS = {"name": "Ada Winter", "street": "Torstr. 1", "postal_code": "10119", "city": "Berlin", "country": "DE"}
NEW_ADDRESS = ChangeAddress("A", address=Address(**ADDRESS | {"street": "Torstr. 2"}))
MAIN = {"id": "MAIN", "service": f"{__name__}:PROVIDER", "buys_labels": True}
WAREHOUSES = []
PROVIDER = Provider(name="stops", service="warehouse", build=lambda _options: WAREHOUSES[-1])


class Warehouse:
    """Gives the queued `answers` to pick requests, and accepts the later ones."""

    def __init__(self):
        self.requests = []
        self.answers = []
        self.can_cancel = True
        self.state = {"status": "picking"}

    def mode(self):
        return "test"

    def pick(self, request):
        self.requests.append(request)
        self.state = {"status": "picking"}
        return self.answers.pop(0) if self.answers else PickAccepted(reference=request.key)

    def follow(self, _request):
        return PickStatus(at=datetime(2020, 1, 1, tzinfo=UTC), **self.state)

    def stand_down(self, request):
        return PickStoodDown(reference=request.reference) if self.can_cancel else RequestRejected(code="locked")

    def inquire(self, _request):
        return None


class Shop:
    """Has one order of three cups."""

    def __init__(self, pipeline, warehouse):
        self.pipeline = pipeline
        self.client = pipeline.client
        self.warehouse = warehouse

    def submit(self, *answers, stock=100):
        self.warehouse.answers += answers
        self.pipeline.receive_stock("cup", stock, warehouse="MAIN")
        self.place("A")

    def place(self, order_id):
        lines = [{"sku": "cup", "quantity": 3, "amount": 3000}]
        order = {"order_id": order_id, "currency": "EUR", "lines": lines, "total": 3000, "email": "ada@example.com"}
        self.client.submit(order | {"shipping": 0, "ship_to": ADDRESS, "payment": {"token": "tok_ok"}})
        self.execute()

    def execute(self, *commands):
        for command in commands:
            self.client.execute(command)
        self.pipeline.run_until_idle(ship=False, deliver=False)

    def report(self, status="picking", **fields):
        self.warehouse.state = {"status": status, **fields}
        self.pipeline.advance_time(timedelta(hours=1))
        self.pipeline.run_until_idle(deliver=False)

    def stop(self, how, reason):
        if how == "at once":
            self.submit(RequestRejected(code=reason))
        else:
            self.submit()
            self.report(how, reason=reason)

    def minutes_later(self, *minutes):
        """Return times that have passed, counted from the latest event."""
        start = list(self.client.events())[-1].recorded_at
        self.pipeline.advance_time(timedelta(minutes=max(minutes) + 1))
        return [start + timedelta(minutes=each) for each in minutes]

    def count(self, quantity, at=None, **options):
        self.execute(CountStock("MAIN", "cup", quantity, at=at, packed_included=True, **options))

    @property
    def order(self):
        return self.client.get_order("A")

    def events(self, kind):
        return [envelope.event for envelope in self.client.events() if isinstance(envelope.event, kind)]

    def stock(self):
        level = next(level for level in self.client.get_stock("cup").warehouses if level.warehouse == "MAIN")
        return level.on_hand, level.allocated

    def items(self):
        return {item.item: item for item in self.client.list_attention_items("A")}

    def streets(self):
        return [request.person.ship_to.street for request in self.warehouse.requests]


@pytest.fixture
def cli(shop, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    return lambda line: " ".join(CliRunner().invoke(app, line.split(), catch_exceptions=False).stdout.split())


def box(name, quantity, at):
    return ShippedBox(id=name, units=(Units(line=0, sku="cup", quantity=quantity),), tracking=f"T-{name}", at=at)


@pytest.fixture
def warehouse():
    WAREHOUSES.append(Warehouse())
    yield WAREHOUSES[-1]
    WAREHOUSES.pop()


@pytest.fixture
def orderwright_settings(warehouse, request):
    return {"warehouses": getattr(request, "param", [MAIN])}


@pytest.fixture
def shop(orderwright_pipeline, warehouse):
    return Shop(orderwright_pipeline, warehouse)


every_stop = pytest.mark.parametrize("how", ["at once", "rejected", "on_hold"])


@every_stop
def test_a_stop_holds_the_order_with_its_reason_and_keeps_the_stock(shop, cli, how):
    shop.stop(how, "customs_data_missing")
    assert (shop.order.holds, shop.stock()) == (("OTHER",), (100, 3))
    assert "On hold (other): the warehouse refused parcel 1 (customs data missing)" in cli("orders show A")
    assert "customs data missing" in shop.items()["hold-1"].problem
    shop.execute(NEW_ADDRESS)
    assert shop.order.holds == ("OTHER",)
    shop.execute(ReleaseOrder("A"))
    assert (shop.streets(), shop.items()) == (["Torstr. 1", "Torstr. 2"], {})


@pytest.mark.parametrize(
    ("how", "code"),
    [("at once", "address_invalid"), ("rejected", "InvalidDestinationAddress"), ("on_hold", "incorrect_address")],
)
def test_a_new_address_releases_an_order_that_was_stopped_for_its_address(shop, how, code):
    shop.stop(how, code)
    assert shop.order.holds == ("INCORRECT_ADDRESS",)
    shop.execute(NEW_ADDRESS)
    assert (shop.order.holds, shop.streets()) == ((), ["Torstr. 1", "Torstr. 2"])


@pytest.mark.parametrize("orderwright_settings", [[MAIN, MAIN | {"id": "SECOND"}]], indirect=True)
def test_a_wrong_address_is_not_sent_to_another_warehouse(shop):
    shop.pipeline.receive_stock("cup", 3, warehouse="SECOND")
    shop.stop("at once", "address_invalid")
    assert (shop.order.holds, shop.streets()) == (("INCORRECT_ADDRESS",), ["Torstr. 1"])


def test_the_rejection_of_an_address_that_is_already_corrected_holds_nothing(shop):
    shop.submit(Pending(reference="p", after=timedelta(hours=1)), RequestRejected(code="address_invalid"))
    shop.execute(NEW_ADDRESS)
    shop.report()
    assert (shop.order.holds, shop.streets()[-1], len(shop.events(PickRefused))) == ((), "Torstr. 2", 1)


@every_stop
def test_a_reason_that_is_free_text_is_only_in_the_encrypted_notes(shop, cli, how):
    shop.stop(how, "Ada Winter has moved")
    assert "notes" in shop.items()["hold-1"].problem
    assert "Ada Winter has moved" in cli("orders show A")
    with psycopg.connect(shop.pipeline.database_url) as connection:
        tables = connection.execute("SELECT tablename FROM pg_tables WHERE schemaname = current_schema()").fetchall()
        for (table,) in tables:
            assert not connection.execute(f"SELECT 1 FROM {table} t WHERE t::text LIKE '%has moved%'").fetchall()


def test_the_dashboard_shows_the_reason_and_the_request_for_a_count(shop):
    shop.stop("rejected", "customs_data_missing")
    with Runtime(load()[0]) as runtime:
        dashboard = Dashboard(runtime)
        browser = Browser(dashboard).open_startup_link(dashboard)
        assert "customs data missing" in browser.get("/order/A").text
        assert "customs data missing" in browser.get("/attention").text
        shop.execute(ReleaseOrder("A"))
        shop.report("short", missing=(Units(line=0, sku="cup", quantity=3),))
        assert "after a short pick" in browser.get("/attention").text


def test_a_rejection_without_a_code_is_not_an_acceptance(shop):
    shop.stop("at once", "")
    assert shop.order.holds == ("OTHER",)


def test_the_release_of_another_hold_leaves_that_of_the_warehouse(shop):
    shop.submit()
    shop.warehouse.can_cancel = False
    shop.execute(HoldOrder("A"))
    shop.report("rejected", reason="damaged")
    assert ["damaged" in item.problem for _, item in sorted(shop.items().items())] == [False, True]
    shop.execute(ReleaseOrder("A", name="OTHER"))
    assert (shop.order.holds, len(shop.streets())) == (("OTHER",), 1)
    shop.execute(ReleaseOrder("A", name="OTHER-2"))
    assert len(shop.streets()) == 2


def test_a_warehouse_that_does_not_cancel_holds_the_order_until_it_continues(shop):
    shop.warehouse.can_cancel = False
    shop.stop("on_hold", "unpaid_invoice")
    shop.report("on_hold", reason="unpaid_invoice")
    shop.execute(ReleaseOrder("A"))
    shop.report("on_hold", reason="unpaid_invoice")
    assert (list(shop.items()), len(shop.events(PickRefused))) == (["hold-2"], 1)
    assert "unpaid invoice" in shop.items()["hold-2"].problem
    assert "Resolve the cause there" in shop.items()["hold-2"].action
    shop.report("shipped", tracking="T-1")
    assert (shop.order.captured, shop.stock(), len(shop.streets())) == (3000, (97, 0), 1)
    assert "is now recorded as shipped" in shop.items()["hold-2"].problem


def test_the_free_text_of_a_hold_that_is_not_cancelled_is_stored_once_per_hold(shop, cli):
    shop.warehouse.can_cancel = False
    shop.stop("on_hold", "Ada Winter has moved")
    for _ in range(3):
        shop.report("on_hold", reason="Ada Winter has moved")
    assert len(shop.events(ServiceMessageReceived)) == 1
    shop.execute(ReleaseOrder("A"))
    shop.report("on_hold", reason="The invoice is unpaid")
    assert "The invoice is unpaid" in cli("orders show A")
    shop.execute(CancelOrder("A"))
    shop.report("on_hold", reason="The invoice is unpaid")
    assert len(shop.events(ServiceMessageReceived)) == 2


@every_stop
def test_a_stopped_order_can_be_cancelled(shop, how):
    shop.stop(how, "damaged")
    shop.execute(CancelOrder("A"))
    assert (shop.order.outcome, shop.stock(), shop.items()) == ("cancelled", (100, 0), {})


@pytest.mark.parametrize(("counted", "requested"), [(0, [3]), (50, [3, 3])])
def test_a_short_pick_asks_for_a_count_and_a_release_then_ships_or_waits(shop, cli, counted, requested):
    shop.submit()
    shop.report("short", missing=(Units(line=0, sku="cup", quantity=3),))
    assert (shop.stock(), shop.order.holds) == ((97, 0), ("NO_WAREHOUSE",))
    assert "count-MAIN+cup" in cli("attention list --json")
    shop.count(counted, confirm=True)
    assert "count-MAIN+cup" not in cli("attention list --json")
    shop.execute(ReleaseOrder("A"))
    assert (shop.order.holds, shop.items()) == ((), {})
    assert [request.units[0].quantity for request in shop.warehouse.requests] == requested


def test_a_short_pick_of_goods_that_were_not_requested_is_not_requested_again(shop):
    shop.submit(PickShort(missing=(Units(line=0, sku="vase", quantity=1),)))
    assert (shop.order.holds, shop.stock(), len(shop.streets())) == (("OTHER",), (100, 3), 1)


@pytest.mark.parametrize("arrivals", [p for p in permutations("abxy") if p.index("x") < p.index("y")][::2])
def test_boxes_and_counts_give_the_same_stock_in_any_order_of_arrival(shop, arrivals):
    """Box a leaves with 2 cups, count x follows, 5 cups break, count y follows, and box b leaves with the last cup."""
    shop.submit()
    times = dict(zip("axyb", shop.minutes_later(10, 20, 30, 40), strict=True))
    boxes = []
    for name in arrivals:
        if name in "ab":
            boxes.append(box(name, {"a": 2, "b": 1}[name], times[name]))
            shop.report(boxes=tuple(boxes))
        else:
            shop.count({"x": 98, "y": 93}[name], times[name])
    assert (shop.stock(), shop.items()) == ((92, 0), {})
    assert {parcel.tracking: parcel.shipped_at for parcel in shop.order.parcels} == {
        "T-a": times["a"],
        "T-b": times["b"],
    }


@pytest.mark.parametrize("orderwright_settings", [[MAIN | {"reports_times": False}]], indirect=True)
def test_a_loss_needs_confirmation_instead_of_a_later_count_if_the_service_reports_no_times(shop, cli):
    shop.submit()
    with pytest.raises(ConfirmationRequired):
        shop.count(99, *shop.minutes_later(10))
    shop.count(99, confirm=True)
    shop.report("shipped", boxes=(box("a", 3, None),))
    assert (shop.stock(), "count-MAIN+cup" in cli("attention list --json")) == ((96, 0), False)


@pytest.mark.parametrize("boxes", ["listed", "omitted"])
def test_a_box_without_a_time_asks_for_a_count_if_the_last_one_may_have_deducted_it(shop, cli, boxes):
    shop.submit()
    first = box("a", 1, *shop.minutes_later(10))
    shop.report(boxes=(first,))
    shop.count(97, *shop.minutes_later(10))  # the other two cups have left
    if boxes == "listed":
        shop.report("shipped", boxes=(first, box("b", 2, None)))
    else:
        shop.execute(ShipParcel("A", parcel=1, tracking="T-b"))
    assert "count-MAIN+cup" in cli("attention list --json")
    shop.count(97, *shop.minutes_later(10))
    assert (shop.stock(), "count-MAIN+cup" in cli("attention list --json")) == ((97, 0), False)


@pytest.mark.parametrize("is_counted_again", [False, True])
def test_a_box_without_a_time_asks_for_a_count_after_a_later_order_shipped_without_one(shop, cli, is_counted_again):
    shop.submit()
    shop.report(boxes=(box("a", 1, *shop.minutes_later(10)),))
    shop.count(97, *shop.minutes_later(10))  # the other two cups have left
    shop.minutes_later(10)
    shop.place("B")
    shop.execute(ShipParcel("B", tracking="T-later"))
    assert "count-MAIN+cup" not in cli("attention list --json")
    if is_counted_again:
        shop.count(94, *shop.minutes_later(10))
    shop.execute(ShipParcel("A", parcel=1, tracking="T-b"))
    assert "count-MAIN+cup" in cli("attention list --json")


@pytest.mark.parametrize(("before_the_pick", "during_the_pick"), [(4, None), (5, 105), (5, 106)])
def test_a_box_without_a_time_asks_for_no_count_if_none_found_a_loss_during_its_pick(
    shop, cli, before_the_pick, during_the_pick
):
    shop.pipeline.receive_stock("cup", 5, warehouse="MAIN")
    shop.count(before_the_pick)
    shop.minutes_later(10)
    shop.submit()
    if during_the_pick:
        shop.count(during_the_pick, *shop.minutes_later(10))
    shop.report("shipped", boxes=(box("a", 3, None),))
    assert "count-MAIN+cup" not in cli("attention list --json")


def test_a_count_that_takes_units_from_another_order_needs_confirmation_until_the_boxes_are_reported(shop):
    shop.submit(stock=10)
    first = box("a", 1, *shop.minutes_later(10))
    shop.report(boxes=(first,))
    lines = [{"sku": "cup", "quantity": 7, "amount": 7000}]
    order = {"order_id": "B", "currency": "EUR", "lines": lines, "total": 7000, "email": "ada@example.com"}
    order |= {"shipping": 0, "ship_to": ADDRESS, "payment": {"token": "tok_ok"}, "shipping_policy": "cancel-remainder"}
    shop.warehouse.answers.append(RequestRejected(code="incorrect_address"))  # B is held, and keeps its 7 cups
    shop.client.submit(order)
    shop.execute()
    left_at, counted_at = shop.minutes_later(10, 20)
    with pytest.raises(ConfirmationRequired):
        shop.count(7, counted_at)
    shop.report("shipped", boxes=(first, box("b", 2, left_at)))
    shop.count(7, counted_at)
    shop.execute(ChangeAddress("B", address=NEW_ADDRESS.address))
    assert (shop.stock(), shop.client.get_order("B").lines[0].cancelled) == ((7, 7), 0)


def test_a_count_below_the_open_picks_applies_once_their_boxes_are_reported(shop):
    shop.submit(stock=3)
    left_at, counted_at = shop.minutes_later(10, 20)
    with pytest.raises(CommandRefused) as refusal:
        shop.count(1, counted_at, confirm=True)
    assert refusal.value.code == "operation_pending"
    shop.report(boxes=(box("a", 2, left_at),))
    shop.count(1, counted_at)
    assert (shop.stock(), shop.events(StockAdjusted)) == ((1, 1), [])


@pytest.mark.parametrize("offset", [timedelta(days=-1), timedelta(days=1), None])
def test_a_box_without_a_possible_time_left_when_it_was_reported(shop, offset):
    shop.submit()
    [counted_at] = shop.minutes_later(10)
    shop.count(100, counted_at)
    if offset:
        shop.report("shipped", boxes=(box("a", 3, counted_at + offset),))
    else:
        shop.report("shipped", tracking="T-a")  # the time of a status is no departure time
    assert (shop.stock(), [event.at for event in shop.events(StockShipped)]) == ((97, 0), [None])
    assert counted_at < shop.order.parcels[0].shipped_at < counted_at + timedelta(hours=2)
