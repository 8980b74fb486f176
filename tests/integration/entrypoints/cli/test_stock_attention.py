"""The needs-attention items that come from the stock read model: unknown SKUs, needed transfers and overdue deliveries."""

from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.stock.overdue_deliveries import OverdueDeliveries
from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order import Service, ShippingPolicy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.values import OrderLine
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.entrypoints.bootstrap.process_config import warehouse_setups
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.postgres.projections.comparison import verify
from tests.kit.orders import CUPS
from tests.kit.shop.bundles import submission
from tests.kit.shop.pipeline import drive

TODAY = datetime.now(UTC).date()
TYPO = OrderLine(number=2, sku="p%2Ct", quantity=1, amount=3000)


def settle(operator, **worker_options):
    """Run the jobs that allocate, edit and cancel, until none is due."""
    shop, steps = operator.shop, {Step.RISK, Step.AUTHORIZE, Step.ALLOCATE, Step.CANCEL}
    shop.world._outside = DecryptingGateway(shop.world.services.gateways(), operator.runtime.storage.key_store())

    def is_idle():
        jobs = [job for job in shop.store.runs() if job.key.step in steps and job.state != "dead"]
        return all(job.due_at > shop.store.now() for job in jobs)

    drive(shop, is_idle, shop.worker(steps=steps, **worker_options), wake_ready_jobs=True)
    return [(item.order_id, item.key) for item in operator.items()]


@pytest.mark.parametrize(
    "remedy",
    [
        "orders edit o1 --swap 2:pot",
        "orders cancel o1 --reason other",
        "stock receive south p,t 1 --delivery d1",
        f"stock expect north p,t 1 --delivery po --date {TODAY + timedelta(days=2)}",
        "stock count north p,t 1",
        "attention dismiss o1 sku-p%2Ct --reason new",
    ],
)
def test_an_order_for_an_unknown_sku_is_listed_until_the_operator_acts(operator, monkeypatch, remedy):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", '[{"id": "north"}, {"id": "south"}]')
    operator.place(lines=(CUPS, TYPO), policy=ShippingPolicy.COMPLETE)
    assert settle(operator) == [("o1", "sku-p%2Ct")]
    assert "The order waits for p,t, which" in operator.run("attention list --kind unknown_sku").stdout
    assert "--swap LINE:SKU" in operator.run("orders show o1").stdout
    assert "unknown SKU" in operator.run("orders list --stuck").stdout
    assert operator.alerts() == {"unknown SKUs"}
    operator.run(remedy)
    assert (settle(operator), operator.runtime.queries.attention.counts()) == ([], {})


@pytest.mark.parametrize("was_stocked", [False, True])
def test_a_bundle_that_no_warehouse_can_ship_is_listed_until_its_component_is_expected(
    operator, monkeypatch, was_stocked
):
    supplier = '{"id": "far", "service": "manual", "track_stock": false, "skus": ["lid"]}'
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", f'[{{"id": "north"}}, {supplier}]')
    if was_stocked:
        operator.run("stock receive north lid 1 --delivery d1")
        operator.run("stock adjust north lid --reason broken -- -1")
    for command in (
        "bundles set duo --component cup:1 --component lid:1 --price-weight cup:9 --price-weight lid:1",
        "bundles list",
    ):
        assert "bundle duo: no warehouse can ship it: only far has lid" in operator.run(command).output
    with Runtime(load({})[0]) as runtime:
        shop, operator.runtime = operator.shop, runtime
        shop.policy = replace(shop.policy, warehouse_setups=warehouse_setups(load({})[0]))
        monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 60)
        intake = Intake(shop.store, shop.send_wakeups, shop.policy, key_store=runtime.storage.key_store())
        intake.accept([submission({"sku": "duo", "quantity": 1, "amount": 5000})])
        warehouses = (Warehouse(id="north"), Warehouse(id="far"))
        assert settle(operator, warehouses=warehouses) == [("o1", "sku-lid")]
        for command in ("attention list", "orders show o1"):
            assert "No warehouse can ship lid" in operator.run(command).stdout
        stuck = operator.run("orders list --stuck").stdout
        assert ("cannot ship" in stuck, "unknown SKU" in stuck) == (True, False)
        operator.run(f"stock expect north lid 1 --delivery po --date {TODAY + timedelta(days=2)}")
        assert operator.items() == []
        assert "No warehouse can ship" not in operator.run("orders show o1").stdout


def test_sold_out_digital_and_held_goods_are_not_unknown_skus(operator):
    operator.run("stock adjust north cup --reason broken -- -1000")
    operator.place("o1", lines=(CUPS, OrderLine(number=2, sku="pdf", quantity=1, amount=3000, digital=True)))
    operator.place("o2", lines=(CUPS, TYPO))
    assert settle(operator) == [("o2", "sku-p%2Ct")]
    operator.run("orders hold o2 --reason OTHER")
    assert settle(operator) == [("o2", "hold-1")]
    operator.run("orders release o2")
    assert settle(operator) == [("o2", "sku-p%2Ct")]


def test_an_edit_to_a_mistyped_sku_needs_confirmation(operator):
    operator.place()
    settle(operator)
    position = operator.shop.store.head()
    for options in ("--swap 2:cupp", "--swap 2:cupp --dry-run", "--add cupp:1:5.00 --paid-by Cash"):
        refusal = " ".join(operator.run(f"orders edit o1 {options}", 3).stderr.split())
        assert "The SKU cupp is unknown. Did you mean cup?" in refusal
        assert "--yes" in refusal
    assert operator.shop.store.head() == position
    operator.run("orders edit o1 --swap 2:cupp --key first --yes")
    assert "already done" in operator.run("orders edit o1 --swap 2:cupp --key first").output


def test_an_edit_to_a_sku_that_no_projector_has_read_needs_no_confirmation(operator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", "north")
    operator.place()
    operator.run("stock receive north lid 1 --delivery lids")
    operator.run("orders edit o1 --swap 2:lid")


def test_a_dismissal_ends_with_its_backorder(operator):
    operator.place(lines=(CUPS, TYPO), policy=ShippingPolicy.COMPLETE)
    settle(operator)
    operator.run("attention dismiss o1 sku-p%2Ct --reason new")
    operator.run("orders edit o1 --swap 2:pott --yes")
    assert settle(operator) == [("o1", "sku-pott")]
    operator.run("orders edit o1 --swap 3:p,t")
    assert settle(operator) == [("o1", "sku-p%2Ct")]
    assert "unknown SKU" in operator.run("orders list --stuck").stdout
    operator.run("attention dismiss o1 sku-p%2Ct --reason new")
    assert settle(operator) == []


def test_an_unknown_sku_that_replaced_a_download_is_listed_until_it_is_dismissed(operator):
    operator.place("o1", lines=(CUPS, OrderLine(number=2, sku="pdf", quantity=1, amount=3000, digital=True)))
    operator.place("o2", lines=(CUPS, TYPO))
    operator.run("orders edit o1 --swap 2:book --yes")
    assert sorted(settle(operator)) == [("o1", "download-book"), ("o2", "sku-p%2Ct")]
    assert operator.runtime.queries.attention.counts() == {"unknown_sku": 2}
    assert "book replaced a download" in operator.run("attention list --kind unknown_sku").stdout
    operator.run("attention dismiss o1 download-book --reason download")
    assert settle(operator) == [("o2", "sku-p%2Ct")]


def test_the_upgrade_ends_a_stored_dismissal_whose_problem_has_occurred_again(operator):
    operator.place(lines=(CUPS, OrderLine(number=2, sku="pdf", quantity=1, amount=3000, digital=True)))
    operator.run("orders hold o1")
    operator.run("attention dismiss o1 hold-1 --reason editing")
    operator.run("orders edit o1 --swap 2:book --yes")
    settle(operator)
    operator.run("attention dismiss o1 download-book --reason download")
    operator.run("orders edit o1 --swap 3:pdf")
    settle(operator)
    ended_at = operator.shop.store.now()
    operator.run("orders edit o1 --swap 4:book")
    settle(operator)
    [item] = operator.items()
    assert (item.key, item.since > ended_at) == ("download-book", True)
    history = operator.shop.store.read_orders(["o1"])
    operator.run("replay attention")
    assert (operator.items(), operator.shop.store.read_orders(["o1"])) == ([item], history)
    assert "download-book" in operator.run("orders show o1").stdout
    operator.run("attention dismiss o1 download-book --reason download")
    assert operator.items() == []
    assert verify(operator.database, ["attention"], page=2) == []


def test_a_pickup_that_waits_for_stock_of_another_warehouse_offers_the_transfer(operator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", '[{"id": "north"}, {"id": "store"}]')
    warehouses = (Warehouse(id="north"), Warehouse(id="store"))
    operator.run("stock receive store cup 1 --delivery d1")
    for order_id, policy in (("o1", ShippingPolicy.COMPLETE), ("o2", ShippingPolicy.PARTIAL)):
        operator.place(order_id, lines=(CUPS,), service=Service.PICK_UP, pickup_at="store", policy=policy)
        listed = settle(operator, warehouses=warehouses)
    assert listed == [("o2", "transfer-cup"), ("o1", "transfer-cup")]
    newer, older = operator.items()
    assert older.command == "orderwright stock transfer north store cup 2 --delivery ID"
    assert newer.command == "orderwright stock transfer north store cup 5 --delivery ID"
    assert older.command in operator.run("orders show o1").stdout
    assert operator.run("orders list --stuck").stdout.count("needs a transfer") == 2
    assert operator.alerts() == {"needed transfers"}

    operator.run(older.command)
    assert [(item.order_id, item.actions[0].quantity) for item in operator.items()] == [("o2", 3)]
    operator.run("stock cancel-incoming --delivery ID --lost")
    operator.run("attention dismiss o2 transfer-cup --reason supplier")
    assert [item.order_id for item in operator.items()] == ["o1"]
    operator.run(older.command.replace("ID", "T-2"))
    assert operator.items() == []
    operator.run("stock receive store cup 2 --delivery T-2")
    assert settle(operator, warehouses=warehouses) == []
    assert operator.shop.view("o1").fulfillments[1].warehouse() == "store"


def test_a_pickup_gets_no_transfer_item_while_other_orders_need_all_stock(operator):
    warehouses = (Warehouse(id="north"), Warehouse(id="store"))
    operator.run("stock adjust north cup --reason broken -- -997")
    operator.place("o1", lines=(CUPS,))
    operator.place("o2", lines=(CUPS,), service=Service.PICK_UP, pickup_at="store")
    assert settle(operator, warehouses=warehouses) == []
    operator.run("stock receive north cup 1 --delivery d1")
    assert [(item.order_id, item.actions[0].quantity) for item in operator.items()] == [("o2", 1)]


def expect(operator, delivery, day, *skus):
    for sku in skus:
        operator.shop.handler.execute(c.ExpectStock("north", sku, 5, delivery=delivery, date=day), actor="test")


def command_of(item, name):
    return next(action.command for action in item.actions if action.name == name)


def test_each_overdue_delivery_is_one_warning_until_its_advice_is_followed(operator):
    for delivery in ("a,1", "b 2", "c"):
        expect(operator, delivery, TODAY - timedelta(days=1), "cup", "pot")
    expect(operator, "later", TODAY + timedelta(days=1), "cup")
    operator.place()
    operator.run("orders hold o1 --reason OTHER")
    hold, received, moved, cancelled = items = operator.items()
    assert "10 units of 2 products did not arrive at north" in moved.problem
    assert "pot" in operator.run(moved.command).stdout
    assert {finding.state for finding in health_checks(operator.runtime).data["attention"]()} == {"ok", "warn"}
    assert operator.alerts() == {"holds", "overdue deliveries"}
    query, pages = operator.runtime.queries.attention, []
    for _ in items:
        pages.append(query.page(limit=1, after=pages[-1].next if pages else None))
    assert ([page.items[0] for page in pages], pages[-1].next) == (items, None)
    assert query.page(limit=1, after=f"{cancelled.since:%Y%m%dT%H%M%SZ},delivery-a,2,").items == [cancelled]

    operator.run(command_of(moved, "move_delivery").replace("DATE", str(TODAY + timedelta(days=1))))
    operator.run(command_of(cancelled, "cancel_delivery"))
    operator.shop.handler.execute(c.ReceiveDelivery("c", [("north", "cup", 5), ("north", "pot", 5)]), actor="test")
    assert (received.actions[0].delivery, operator.items()) == ("c", [hold])


def test_a_date_passes_in_the_shops_time_zone_and_an_undated_transfer_after_two_weeks(operator):
    queries, day = operator.runtime.queries, date(TODAY.year + 1, 3, 1)
    expect(operator, "po", day, "cup")
    operator.shop.handler.execute(c.TransferStock("north", "pot", 1, destination="south", delivery="t"), actor="test")
    operator.items()

    def overdue(now):
        rule = OverdueDeliveries(now, ZoneInfo("Asia/Tokyo"))
        keys = {row.delivery for row in rule.find(operator.runtime.storage.read_models().on_primary().attention)}
        assert keys == {row.delivery for row in queries.stock.deliveries() if rule.includes(row)}
        return keys

    assert [overdue(queries.now() + timedelta(days=days)) for days in (13.9, 14.1)] == [set(), {"t"}]
    assert [overdue(datetime(day.year, 3, 1, hour, tzinfo=UTC)) for hour in (14, 15)] == [{"t"}, {"t", "po"}]
