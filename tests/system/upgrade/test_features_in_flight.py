"""Upgrade a database in which release 0.3.0 left edits, custom steps, transfers, backorders and a shop in flight.

One unit costs 10.00 unless an edit names another price.
"""

import json
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

import pytest

from tests.kit.checker.api import check_invariants, collect_evidence
from tests.kit.checker.expect import Expect
from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.kit.waiting import await_that
from tests.system.upgrade.installation import Installation
from tests.system.upgrade.json_output import differences, key_paths
from tests.system.upgrade.releases import RELEASE_0_3_0, checkout_release

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

STEPS = """
from orderwright import CustomStep, StepResult

def log(action):
    def call(order, key):
        with open({log!r}, "a") as file:
            print(action, key, file=file)
        return StepResult.pending() if action == "run" else None
    return call

erp = CustomStep("erp", before="allocate", run=log("run"), undo=log("undo"), when=lambda order: "erp" in order.tags)
print_ = CustomStep("print", before="dispatch", run=log("run"), when=lambda order: "print" in order.tags)
"""
FRANCE = {"name": "Ada", "street": "Rue 1", "city": "Paris", "country": "FR"}
ORDERS = {
    "SWAPPED": ({"MUG": 1}, {}),
    "REPRICED": ({"LAMP": 1}, {}),
    "CHARGING": ({"MUG": 1}, {}),
    "ADDING": ({"MUG": 1}, {}),
    "WAITING": ({"MUG": 1}, {}),
    "CASH": ({"LAMP": 1}, {}),
    "EXPORT": ({"MUG": 1}, {"tags": ["erp"]}),
    "UNDO": ({"MUG": 1}, {"tags": ["erp"]}),
    "PRINT": ({"MUG": 1}, {"tags": ["print"]}),
    "COMPLETE": ({"JUG": 5}, {"shipping_policy": "ship-complete"}),
    "BUNDLE": ({"SET": 1}, {}),
    "OLDER": ({"POT": 2}, {"ship_to": FRANCE}),
}
NEWER = order_line(0, order_id="NEWER", lines=[{"sku": "POT", "quantity": 2, "amount": 2000}], total=2000)
"""It waits at `north`, and OLDER at `south`."""
STOCK = {"MUG": 10, "BOWL": 2, "LAMP": 2, "JUG": 3, "CUP": 10}
ON_THE_PICK_LIST = ("SWAPPED", "REPRICED", "CHARGING", "ADDING", "WAITING", "CASH")

CAPTURED = {
    **dict.fromkeys(("SWAPPED", "CASH", "EXPORT", "PRINT", "BUNDLE"), 1000),
    "REPRICED": 900,
    "CHARGING": 1700,
    "ADDING": 1600,
    "WAITING": 1500,
    "COMPLETE": 5000,
    "OLDER": 2000,
    "NEWER": 2000,
}
STOCK_LEFT = {("north", "MUG"): 3, ("north", "CUP"): 6}
STEP_CALLS = ["run EXPORT:step:erp:1", "run PRINT+1:step:print:1", "run UNDO:step:erp:1", "undo UNDO:step:erp:1"]

SAME_VALUES = (
    *("events", "orders list", "orders timeline REPRICED", "orders show EXPORT", "parcels list", "steps list --all"),
    *("stock show", "stock incoming", "bundles list", "report shipments", "report stock", "tokens list", "users list"),
    *("subscriptions list", "settings get", "settings history", "settings diff 0 1", "shops sync main --dry-run"),
    *("submit orders.jsonl --dry-run", "settings set batch=9 --reason test --dry-run"),
)
"""The commands whose JSON output the upgrade may only extend."""
SAME_KEYS = (
    *("orders show SWAPPED", "orders show CHARGING", "orders show BUNDLE", "attention list", "jobs list", "doctor"),
    *("breakers list", "projections status", "migrate status", "config show", "shops check main", "broker check"),
    *("recover --dry-run", "replay --dry-run"),
)
"""The commands whose JSON output has sentences, times or lists that the upgrade may change."""


def order_file():
    documents = []
    for order_id, (units, options) in ORDERS.items():
        lines = [{"sku": sku, "quantity": quantity, "amount": 1000 * quantity} for sku, quantity in units.items()]
        documents.append(order_line(0, order_id=order_id, lines=lines, total=1000 * sum(units.values()), **options))
    return b"\n".join(documents)


def leave_work_in_flight(old, shop, simulator):
    """Return the IDs of the shop's orders by name."""
    now = datetime.now(UTC)
    old.migrate()
    receipts = "".join(f"north,{sku},{quantity}\n" for sku, quantity in STOCK.items())
    (old.program.folder / "stock.csv").write_text(f"warehouse,sku,quantity\n{receipts}west,POT,2\nwest,TRAY,3\n")
    old.run("stock receive --file stock.csv --delivery D-1")
    old.run(f"stock transfer west north POT 2 --delivery T-1 --date {now + timedelta(days=2):%F}")
    old.run("stock transfer west north TRAY 3 --delivery T-2")
    old.run("stock receive north TRAY 1 --delivery T-2")
    old.run(f"stock expect north POT 2 --delivery PO-1 --date {now + timedelta(days=5):%F}")
    old.run("bundles set SET --component TRAY:2 --component MUG:1")
    old.run("tokens create erp --scope read")
    old.run("users add packer --role warehouse --no-password")
    old.run("settings set batch=100 --reason tuning")
    old.run("submit orders.jsonl")
    sales = {name: shop.checkout({"CUP": 1}) for name in ("unreported", "cancelled", "held")}
    sales["split"] = shop.checkout({"CUP": 1, "TEA": 1})
    old.run(f"shops sync main --since {now - timedelta(days=1):%F}")
    with old.program.running("worker") as worker:
        old.await_event("PickAccepted", *ON_THE_PICK_LIST, *sales.values())
        old.await_workers()
        (old.program.folder / "newer.json").write_bytes(NEWER)
        old.run("submit newer.json")
        old.run("orders edit SWAPPED --swap 1:BOWL")
        old.run("orders edit REPRICED --swap 1:LAMP:9.00")
        old.run(f"parcels shipped {sales['split']}")
        shop.hold(sales["held"])
        old.await_workers()
        old.run("shops sync main")
        old.run("stock receive north JUG 2 --delivery D-2")  # 0.3.0 leaves COMPLETE waiting
        old.await_workers()
        simulator.behave(latency_of={"capture": {"fixed_ms": 60_000}})
        old.run("orders edit CHARGING --add BOWL:1:7.00 --payment tok_2")
        await_that(lambda: simulator.rows("SELECT key FROM captures"), old.history, within_s=60)
        worker.process.kill()
    simulator.behave(latency_of={})
    old.run("orders edit ADDING --add MUG:1:6.00 --payment tok_3")
    old.run("orders edit WAITING --add VASE:1:5.00 --payment tok_4")  # out of stock, as its preview says
    old.run("orders edit CASH --swap 1:LAMP:14.00 --paid-by Till")
    old.run("orders cancel UNDO --reason customer")
    old.run(f"parcels shipped {sales['unreported']}")
    return sales


def outputs(release):
    with release.program.running("projector") as projector:
        release.run("projections wait --timeout 60")
        found = {command: release.query(command) for command in (*SAME_VALUES, *SAME_KEYS)}
        assert projector.stop().code == 0
    return found


def finish_the_work(new, shop, sales):
    shop.cancel(sales["cancelled"])
    shop.hold(sales["held"], held=False)
    sales["new"] = shop.checkout({"CUP": 1})
    new.run("stock receive north POT 2 --delivery T-1")  # before a worker has merged the queues of the warehouses
    with ExitStack() as stack:
        for role in ("worker", "relay", "projector"):
            stack.enter_context(new.program.running(role))
        new.await_event("PickAccepted", "COMPLETE", "OLDER")
        new.await_workers()
        assert new.orders_with("FulfillmentCreated") & {"NEWER", "BUNDLE", "EXPORT"} == set()
        assert new.orders_with("LabelStarted") & {"PRINT"} == set()

        new.run("attention dismiss SWAPPED check-1-1 --reason unpacked")
        new.run("parcels shipped REPRICED --parcel 1 --yes")  # the box from before the edit; 0.3.0 planned a second one
        new.run("shops sync main")
        new.run(f"orders release {sales['split']} --name shop-1")  # 0.3.0 could not read back the note that it wrote
        new.run("steps complete EXPORT erp --step-key EXPORT:step:erp:1")
        new.run("steps complete PRINT print")
        new.run("stock receive north POT 2 --delivery PO-1")
        new.run("stock receive north TRAY 1 --delivery T-2 --part 2")
        new.run("stock cancel-incoming --delivery T-2 --lost")
        new.run("stock receive north VASE 1 --delivery D-3")
        new.run("stock receive north TEA 1 --delivery D-3")
        tea_parcel = f"SELECT 1 FROM events WHERE stream = 'fulfillment-{sales['split']}+2' AND type = 'PickAccepted'"
        await_that(lambda: execute(new.dsn, tea_parcel), new.history, within_s=90)
        new.await_workers()
        new.run("projections wait --timeout 60")
        for parcel in new.query("parcels list"):
            lines = " ".join(f"--line {units['line']}:{units['quantity']}" for units in parcel["goods"])
            new.run(f"parcels shipped {parcel['order_id']} --parcel {parcel['parcel']} {lines} --yes")
        new.run("orders parcel REPRICED 1 delivered")  # its label was refunded, so the carrier reports nothing
        new.await_event("OrderClosed", *ORDERS, "NEWER", *sales.values())
        checks = new.query("orders show REPRICED")["attention"]
        assert "stock_check" in {item["kind"] for item in checks}  # the second box had the lamp's allocation
        for item in checks:
            new.run(f"attention dismiss REPRICED {item['item']} --reason counted")
        new.run("stock count north LAMP 0 --yes")
        new.run("shops sync main")
        new.run("projections wait --timeout 60")
        failures = {finding["check"] for finding in new.query("doctor") if finding["state"] == "fail"}
        assert failures <= {"fsync", "synchronous_commit", "full_page_writes"}  # the test server turns these off


def test_all_work_finishes_after_the_upgrade(empty_database, login, simulator, tmp_path):
    with ExitStack() as stack:
        shop = stack.enter_context(closing(FakeWooCommerce(live=True)))
        shop.add_product("CUP", stock=10)
        shop.add_product("TEA", stock=1)
        simulator.behave(drop_offs=True)
        calls = tmp_path / "calls.log"
        warehouses = [{"id": "north"}, {"id": "south", "countries": ["FR"]}, {"id": "west"}]
        environment = {
            "DATABASE_URL": login,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
            "ORDERWRIGHT_WAREHOUSES": json.dumps(warehouses),
            "ORDERWRIGHT_CUSTOM_STEPS": "shop_steps:erp,shop_steps:print_",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings() | {"publish_stock": True}}),
        }
        release = checkout_release(RELEASE_0_3_0, tmp_path / "old", environment)
        current = Program(tmp_path, environment)
        for program in (release, current):
            (program.folder / "shop_steps.py").write_text(STEPS.format(log=str(calls)))
            (program.folder / "orders.jsonl").write_bytes(order_file())
        old = Installation(release, empty_database)
        new = Installation(current, empty_database)

        sales = leave_work_in_flight(old, shop, simulator)
        old.run("orders hold SWAPPED")  # its output must list an item in both releases
        before = outputs(old)
        new.migrate()
        after = outputs(new)
        del before["config show"]  # the changelog lists the settings that were removed
        for command, output in before.items():
            assert set() < key_paths(output) <= key_paths(after[command]), command
        for row in before["orders list"]:  # the packer now answers for a changed parcel that has not left
            row["stuck"] = [tag for tag in row["stuck"] if tag != "check parcel 1"]
            if row["payment"] == "authorized" and not row["authorized"]:  # the customer paid in the shop
                row["payment"] = "paid"
        reread = {
            "subject": sales["held"],
            "action": "update",
            "detail": "read from the shop main: on hold in the shop",
        }
        before["shops sync main --dry-run"].append(reread)  # the migration has the connector record the order's link
        for component in before["bundles list"]:
            component["price_weight"] = None  # the old release listed a missing weight as 1
        for command in SAME_VALUES:
            assert differences(before[command], after[command]) == [], command
        new.run("orders release SWAPPED")
        finish_the_work(new, shop, sales)

        assert dict(simulator.rows("SELECT order_id, sum(amount) FROM captures GROUP BY order_id")) == CAPTURED
        assert simulator.rows("SELECT order_id FROM refunds") == []
        assert ("UNDO", 1000) in simulator.rows("SELECT order_id, amount FROM voids")
        levels = new.query("stock show")
        assert {(row["warehouse"], row["sku"]): row["on_hand"] for row in levels if row["on_hand"]} == STOCK_LEFT
        assert [row for row in levels if row["allocated"] or row["backordered"] or row["incoming"]] == []
        assert sorted(calls.read_text().splitlines()) == STEP_CALLS

        states = {name: shop.state(sale) for name, sale in sales.items()}
        assert states == dict.fromkeys(sales, "completed") | {"cancelled": "ended"}
        one_cup = {name: [{"CUP": 1}] for name in sales}
        reports = {name: [units for _, units in shop.reports(sale)] for name, sale in sales.items()}
        assert reports == one_cup | {"cancelled": [], "split": [{"CUP": 1}, {"TEA": 1}]}
        assert (shop.available("CUP"), shop.available("TEA")) == (STOCK_LEFT["north", "CUP"], 0)

        assert new.query("reconcile") == []
        new.run("replay --verify")
        evidence = collect_evidence(empty_database, ledger=simulator.ledger)
        verdict = check_invariants(evidence, expect=Expect(all_closed=True))
        assert set(verdict.broken()) <= {"K20"}, verdict.as_text()  # with `drop_offs`, replaced labels get scans too
        items = [(item["order_id"], item["kind"]) for item in new.query("attention list")]
        assert items == [(sales["cancelled"], "money_owed")]  # the shop cancelled it without a refund
