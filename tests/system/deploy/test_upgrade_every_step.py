"""Run `upgrade.sh` on the previous release while it has work of every kind. A report blocks the first attempt."""

import csv
import json
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from orderwright.domain.process.core.jobs import Step
from tests.kit.waiting import await_that
from tests.system.deploy.older_release import (
    OLD,
    PAYMENTS,
    SIMULATOR_LEDGER,
    Operator,
    connect_adapter_and_shop,
    current_release,
    document,
    installed_release,
    open_report,
    upgrade,
)
from tests.system.deploy.one_server import (
    GATEWAY,
    RELEASE,
)
from tests.system.deploy.sandbox import unavailable_reason
from tests.system.deploy.sandboxed_shop import sandboxed_shop
from tests.system.upgrade.releases import PREVIOUS_RELEASE

pytestmark = [
    pytest.mark.night,
    pytest.mark.process,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason()),
]


STEP_CALLS = "/srv/payments/steps.log"
ERP_REPAIRED = "/srv/payments/repaired"
STEPS = f"""
import os, time
from datetime import timedelta
from orderwright import CustomStep, StepResult

def log(action):
    def call(order, key):
        if "broken" in order.tags and not os.path.exists("{ERP_REPAIRED}"):
            return "no step result"
        while "slow" in order.tags and not os.path.exists("{ERP_REPAIRED}"):
            time.sleep(0.1)
        with open("{STEP_CALLS}", "a") as file:
            print(action, key, file=file)
        return StepResult.pending() if "wait" in order.tags else StepResult.done()
    return call

erp = CustomStep(
    "erp", before="allocate", run=log("run"), undo=log("undo"), when=lambda order: "erp" in order.tags,
    timeout=timedelta(days=2), call_timeout=timedelta(hours=1),
)
approval = CustomStep("approval", before="authorize", when=lambda order: "b2b" in order.tags, timeout=timedelta(seconds=1))
"""
CHECKOUT = """
import json, sys, psycopg
from orderwright import outbox

with psycopg.connect("dbname=shop") as connection:
    outbox.submit(connection, json.load(sys.stdin))
"""
SETTINGS = (
    'custom_steps = ["erp_step:erp", "erp_step:approval"]',
    'projections = ["daily_revenue:DailyRevenue"]',
    'warehouse_service = ""',
    f'warehouses = [{{id = "MAIN", service = "{GATEWAY}"}}, {{id = "STORE", service = "manual"}}, {{id = "DOCK"}}]',
    'outbox_url = "postgresql:///shop"',
    'webhook_allowed_networks = "127.0.0.1"',
)
SHOP_WEBHOOKS = "http://127.0.0.1:8080/webhooks/shops/main"
AS_OWNER = "sudo -u postgres -g orderwright orderwright"

INVOICE = {"payment": None, "settled": [{"by": "Invoice", "amount": 2000, "paid_later": True}]}
CASH = {"payment": None, "settled": [{"by": "Cash on delivery", "amount": 2000}], "cash_on_delivery": 2000}
UNPAID = {"INVOICE": INVOICE, "TRANSFER": INVOICE | {"wait_for_payment": True}, "CASH": CASH | {"sku": "POT"}}
DELIVERED = ("RETURN", "REFUND", "REFUND-PENDING")
AT_THE_STORE = ("HELD", "EDITED", "VOID")
"""Staff ship these orders for pots. Jugs go straight to the carrier, and a warehouse service ships the rest."""
WAITING = {
    "BACKORDER": {"sku": "LID"},
    "CANCEL": {"sku": "LID"},
    "CALLBACK": {"tags": ["erp", "wait"]},
    "UNDO": {"tags": ["erp", "wait"]},
    "DEAD": {"tags": ["erp", "broken"]},
    "RUNNING": {"tags": ["erp", "slow"]},
}
CANCELLED = ("CANCEL", "UNDO", "VOID", "STAND-DOWN")
LAST_STEP_FIRST = (
    "close",
    "deliver",
    "capture",
    "hand_over",
    "ship",
    "pick",
    "label",
    "allocate",
    "custom",
    "authorize",
    "risk",
)
"""An order with the step's name waits at each of these steps."""
ON_CARD = (*DELIVERED, *AT_THE_STORE, *WAITING, *LAST_STEP_FIRST, "STAND-DOWN", "TIMER", "BETWEEN", "OUTBOX")


class PausingOperator(Operator):
    """Keep jobs in the queue by pausing their steps."""

    def __init__(self, server):
        super().__init__(server)
        self._paused = []
        self._version = 0

    def pause(self, *steps):
        self._paused += steps
        self._version += 1
        self.run(f"settings set paused={','.join(self._paused)} --reason test")
        applied = "grep 'settings in force' /run/log-orderwright.service || true"
        await_that(lambda: re.search(rf"version\W+{self._version}\b", self.server.run_script(applied)), within_s=90)

    def jobs(self):
        """Count the jobs of each order and step."""
        return Counter(tuple(row.split("|")) for row in self.psql("SELECT order_id, step FROM step_runs"))

    def receipts(self):
        """Return the order and amount of each payment that did not pass through the gateway."""
        report = self.run("report movements --from $(date -Idate -d -1day) --to $(date -Idate -d +1day) --output csv")
        rows = csv.DictReader(report.splitlines())
        return Counter((row["order_id"], row["net"]) for row in rows if row["type"] == "receipt")

    def unpaid_orders(self):
        return {order["order_id"] for order in self.query("orders list --awaits-payment")}

    def await_job(self, order, step):
        await_that(lambda: (order, step) in self.jobs(), lambda: (order, step, self.jobs()), within_s=90)


def start_old_release(old, shop):
    """Return the secret of the outgoing webhooks, whose receiver is down."""
    shell = old.server.run_script
    old.server.write("/etc/orderwright/code/erp_step.py", STEPS)
    shell("sudo -u postgres createdb --owner orderwright shop")
    shell("sudo -u orderwright psql -X --set ON_ERROR_STOP=1 shop", stdin=old.run("migrate sql --outbox"))
    shell(f"cp {OLD}/source/examples/daily_revenue.py /etc/orderwright/code")
    connect_adapter_and_shop(old, shop, *SETTINGS)
    shell(f"{AS_OWNER} migrate up")
    old.run("stock receive MAIN CUP 100 --delivery D-1")
    old.run("stock receive STORE POT 100 --delivery D-2")
    old.run("stock receive DOCK JUG 100 --delivery D-3")
    old.run("shops sync main --since 1h")
    secret = old.query(f"webhooks add {shop.receiver_url()} --event order.accepted --event parcel.shipped")["secret"]
    shell("systemctl start orderwright.service")
    return secret


def submit_through_outbox(server, order):
    """The shop's application keeps the old release's library."""
    server.run_script(
        f"sudo -u orderwright env PYTHONPATH={OLD}/source/src {OLD}/bin/python -c '{CHECKOUT}'", stdin=order
    )


def set_picking_time(server, *, hours):
    behavior = json.dumps({"drop_offs": True, "sample_labels": True, "pick_ms": hours * 3_600_000})
    server.run_script(f"curl --fail --silent -X PUT {GATEWAY}/control --json '{behavior}'")


def leave_waiting_orders(old):
    old.sql(PAYMENTS, "INSERT INTO delays VALUES ('REFUND-PENDING', 'refund', 'pending')")
    old.submit(
        {order: {} for order in DELIVERED} | {order: {"sku": "POT"} for order in AT_THE_STORE} | UNPAID | WAITING
    )
    old.await_event("OrderClosed", *DELIVERED)
    old.await_event("PickAccepted", *AT_THE_STORE, "CASH")
    old.await_event("Delivered", "INVOICE")
    old.await_event("StepFailed", "DEAD")
    old.await_event("CustomStepReturned", "CALLBACK", "UNDO")
    old.run("parcels shipped CASH --tracking PORTAL-1 --carrier DHL")
    old.run("orders hold HELD")
    old.run("payments refund REFUND-PENDING --line 1:1")
    await_that(lambda: old.sql(PAYMENTS, "SELECT 1 FROM ledger WHERE operation = 'refund'"), old.history, within_s=90)


def leave_a_job_of_each_step(old, shop):
    """Return the shop's order whose parcel is in transit with cash on delivery."""
    old.pause("notify", "refund", "return_label", "surcharge", "undo", "void", "refund_label", "expire")
    old.run("orders cancel VOID --reason customer")
    old.await_job("VOID", "refund_label")
    old.run("orders edit EDITED --add POT:1:10.00 --payment SURCHARGE")
    old.await_job("EDITED", "surcharge")
    old.pause("stand_down")
    set_picking_time(old.server, hours=1)
    old.submit({"STAND-DOWN": {}, "TIMER": {"tags": ["b2b"]}})
    old.await_event("PickAccepted", "STAND-DOWN")
    set_picking_time(old.server, hours=0)
    old.run("payments refund REFUND --amount 5.00")
    old.run("returns create RETURN --all --label")
    for order, step in (("UNDO", "undo"), ("STAND-DOWN", "stand_down")):
        old.run(f"orders cancel {order} --reason customer")
        old.await_job(order, step)
    for step in LAST_STEP_FIRST:
        old.pause(step)
        old.submit({step: {"tags": ["erp"], "sku": "JUG" if step == "hand_over" else "CUP"}})
        old.await_job(step, step)
        if step == "deliver":
            in_transit = shop.checkout({"CUP": 2}, method="cod")
            release_cash_hold(old, in_transit)
            await_completed(shop, in_transit)
    old.pause("cancel", "sync")
    old.run("payments sync REFUND-PENDING")
    old.run("orders cancel CANCEL --reason customer")
    return in_transit


def release_cash_hold(operator, order):
    operator.await_event("HoldPlaced", order)  # its label would collect nothing
    operator.run(f"orders release {order} --name cash-1 --yes")


def await_completed(shop, *sales):
    await_that(lambda: {shop.state(sale) for sale in sales} == {"completed"}, within_s=90)


def upgrade_when_the_report_ends(operator, shop, report):
    """Sell through the outbox and the shop while Orderwright is stopped. Return the ID of the shop's order."""
    blocked = f"SELECT 1 FROM pg_stat_activity WHERE {report} = ANY(pg_blocking_pids(pid))"
    with ThreadPoolExecutor() as pool:
        attempt = pool.submit(upgrade, operator.server)
        await_that(lambda: attempt.done() or operator.psql(blocked), within_s=300)
        submit_through_outbox(operator.server, document("OUTBOX"))
        sale = shop.checkout({"CUP": 2})
        operator.psql(f"SELECT pg_terminate_backend({report})")
        assert f"Upgraded to {RELEASE}" in attempt.result()
    return sale


def name_the_invoice_method(server):
    """The script has started the services, so they need a restart. No invoice has changed in the meantime."""
    server.run_script("""
        sed -i '1i shops.main.pay_later_methods = ["bacs"]' /etc/orderwright/orderwright.toml
        systemctl restart orderwright.service
    """)


def ship_from_the_store(new):
    def pick_list():
        return [parcel for parcel in new.query("parcels list") if parcel["order_id"] in AT_THE_STORE]

    await_that(lambda: sum(units["quantity"] for each in pick_list() for units in each["goods"]) == 5, within_s=90)
    for parcel in pick_list():
        lines = " ".join(f"--line {units['line']}:{units['quantity']}" for units in parcel["goods"])
        new.run(f"parcels shipped {parcel['order_id']} --parcel {parcel['parcel']} {lines} --yes")


def finish_the_work(new, orders, open_invoice, cash):
    new.sql(PAYMENTS, "DELETE FROM delays")
    new.server.write(ERP_REPAIRED, "")
    new.run("settings unset paused --reason upgraded")
    [dead_letter] = new.query("dlq list")
    new.run(f"dlq retry {dead_letter['id']} --reason repaired")
    new.run("steps complete CALLBACK erp")
    new.await_event("CustomStepTimedOut", "TIMER")
    new.run("steps complete TIMER approval")
    new.await_event("OrderClosed", *CANCELLED)
    new.run("stock receive MAIN LID 2 --delivery D-4")
    new.run("orders release HELD")
    release_cash_hold(new, cash)
    for order in ("INVOICE", "TRANSFER"):
        new.run(f"orders collect {order} --how elsewhere --amount 20.00")
    new.await_event("Delivered", open_invoice)
    new.run(f"orders collect {open_invoice} --how elsewhere --amount 24.90")
    new.run("orders parcel CASH 1 delivered")
    new.await_event("OrderEdited", "EDITED")
    new.await_idle()
    new.run("returns receive RETURN 1 --restock --refund")
    ship_from_the_store(new)
    new.await_event("OrderClosed", *orders)
    new.await_event("Refunded", *DELIVERED)
    new.await_idle()


def check_money(new, sales):
    authorized = [(order, "authorize", 2000) for order in ON_CARD]
    settled = [(order, "void", 0) if order in CANCELLED else (order, "capture", 2000) for order in ON_CARD]
    surcharge = [("SURCHARGE", "authorize", 1000), ("SURCHARGE", "capture", 1000)]
    refunds = [("RETURN", "refund", 2000), ("REFUND", "refund", 500), ("REFUND-PENDING", "refund", 1000)]
    payments = new.sql(PAYMENTS, "SELECT token, operation, amount FROM ledger")
    assert Counter(payments) == Counter(authorized + settled + surcharge + refunds)
    assert new.unpaid_orders() == set()
    assert new.receipts() == Counter([*((order, "20.00") for order in UNPAID), *((sale, "24.90") for sale in sales)])
    captured = sum(amount for _, operation, amount in payments if operation == "capture")
    assert new.psql("SELECT sum(captured), sum(refunded) FROM daily_revenue") == [f"{captured}|3500"]


def check_providers(new):
    providers = [(row["service"], row["provider"]) for row in new.query("services list")]
    assert providers == [("carrier", 0), ("payment", 0), ("warehouse:MAIN", 0)]
    assert new.psql("SELECT stream FROM events WHERE type IN ('ProviderChangeDetected', 'ProviderAssigned')") == []


def check_goods(new, shop, sales, shipped):
    with_cups = set(shipped) - {*AT_THE_STORE, "CASH", "BACKORDER", "hand_over"}
    cups = 100 - 2 * (len(with_cups) - 1)  # one order came back
    levels = new.query("stock show")
    assert {row["sku"]: row["on_hand"] for row in levels if row["on_hand"]} == {"CUP": cups, "POT": 93, "JUG": 98}
    assert [row for row in levels if row["allocated"] or row["backordered"]] == []
    picks = new.sql(SIMULATOR_LEDGER, "SELECT fulfillment_id FROM picks")
    assert Counter(picks) == Counter((f"{order}+1",) for order in (*with_cups, "BACKORDER", "STAND-DOWN"))
    await_completed(shop, *sales)
    assert [[units for _, units in shop.reports(sale)] for sale in sales] == [[{"CUP": 2}]] * len(sales)
    await_that(lambda: shop.available("CUP") == cups, within_s=90)


def check_labels(new, shipped):
    rows = new.sql(SIMULATOR_LEDGER, "SELECT fulfillment_id, refunded_at IS NOT NULL FROM labels")
    valid = [(f"{order}+1", False) for order in shipped if order != "CASH"]  # its label is from the carrier's portal
    refunded = [(f"{order}+1", True) for order in ("EDITED", "VOID", "STAND-DOWN")]
    assert Counter(rows) == Counter([*valid, *refunded, ("RETURN:return:1", False)])


def check_messages(new, shop, orders, shipped):
    def webhooks():
        return Counter((event["type"], event["data"]["order_id"]) for event in shop.received_events())

    expected = Counter(
        [*(("order.accepted", each) for each in orders), *(("parcel.shipped", each) for each in shipped)]
    )
    await_that(lambda: webhooks() >= expected, lambda: expected - webhooks(), within_s=180)
    assert webhooks() == expected
    runs = [f"run {order}:step:erp:1" for order in (*LAST_STEP_FIRST, "CALLBACK", "UNDO", "DEAD", "RUNNING")]
    assert Counter(new.server.run_script(f"cat {STEP_CALLS}").splitlines()) == Counter([*runs, "undo UNDO:step:erp:1"])


def check_emails(new):
    """The connected shop emails its own customers."""
    orders_by_template = {
        "payment_requested": ["TRANSFER"],
        "order_delayed": ["BACKORDER", "CANCEL"],
        "order_cancelled": CANCELLED,
        "parcel_shipped": {*ON_CARD, *UNPAID} - set(CANCELLED),
        "return_approved": ["RETURN"],
        "return_label": ["RETURN"],
        "refunded": DELIVERED,
    }
    expected = Counter((order, template) for template, orders in orders_by_template.items() for order in orders)
    assert Counter(new.sql(SIMULATOR_LEDGER, "SELECT order_id, template FROM mails")) == expected


def test_all_work_finishes_once_after_a_blocked_and_a_successful_attempt(tmp_path):
    with installed_release(PREVIOUS_RELEASE, tmp_path) as server, sandboxed_shop(server) as shop:
        operator = PausingOperator(server)
        secret = start_old_release(operator, shop)
        leave_waiting_orders(operator)
        cash_in_transit = leave_a_job_of_each_step(operator, shop)
        card, cash, paid_invoice = (shop.checkout({"CUP": 2}, method=method) for method in ("stripe", "cod", "bacs"))
        open_invoice = shop.checkout({"CUP": 2}, method="bacs", paid=False)
        shop.send_all_webhooks(SHOP_WEBHOOKS)
        for sale in (card, cash, paid_invoice):
            operator.await_job(sale, "risk")
        jobs = operator.jobs()
        assert {step for _, step in jobs} == set(Step) - {Step.RECOVER}  # only a restore schedules that step
        assert "RUNNING" in operator.psql("SELECT order_id FROM step_runs WHERE state = 'running'")
        side_effects = operator.side_effects()

        report = open_report(server, name="orderwright-report")
        assert "the services run as before" in upgrade(server, code=1)
        assert current_release(server) == OLD
        submit_through_outbox(server, document("BETWEEN"))
        operator.await_job("BETWEEN", "risk")

        late_sale = upgrade_when_the_report_ends(operator, shop, report)
        new_jobs = Counter((order, "risk") for order in ("BETWEEN", "OUTBOX", late_sale))
        for job in new_jobs:
            operator.await_job(*job)
        assert operator.jobs() == jobs + new_jobs  # a paused step would hide a new payment or email from the providers
        assert operator.side_effects() == side_effects
        paid = {card, late_sale, paid_invoice}  # without `pay_later_methods`, the last payment is assumed
        assert operator.receipts() == Counter((sale, "24.90") for sale in paid)
        assert operator.unpaid_orders() == {*UNPAID, cash, cash_in_transit} - paid

        shop.send_all_webhooks(SHOP_WEBHOOKS)  # the old release has already received some of them
        shop.start_receiver(secret)
        name_the_invoice_method(server)
        shop.set_status(open_invoice, "processing")
        sales = [cash_in_transit, card, cash, paid_invoice, open_invoice, late_sale]
        orders = [*ON_CARD, *UNPAID, *sales]
        shipped = [order for order in orders if order not in CANCELLED]
        finish_the_work(operator, orders, open_invoice, cash)
        check_money(operator, sales)
        check_providers(operator)
        check_goods(operator, shop, sales, shipped)
        check_messages(operator, shop, orders, shipped)
        check_labels(operator, shipped)
        assert operator.query("attention list") == []
        server.run_script(f"{AS_OWNER} replay --verify")
        check_emails(operator)
