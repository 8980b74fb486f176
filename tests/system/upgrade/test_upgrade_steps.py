"""Follow the changelog's upgrade steps from 0.11.0, in an installation that has the settings of that release's `init`.

It has separate database roles, RabbitMQ, a custom projection and the django-oscar example. A producer publishes through
the stop, at which orders are open at many stages and the outcome of several provider calls is unknown.
"""

import json
import shutil
import subprocess
import sys
from collections import Counter
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from orderwright.commands import ShipParcel
from tests.kit.docs.page import Page
from tests.kit.postgres import backups
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.examples.oscar_shop_driver import WAIT_S, OscarShop
from tests.system.upgrade.installation import Installation, day
from tests.system.upgrade.releases import RELEASE_0_11_0, checkout_release, this_release

pytestmark = [pytest.mark.night, pytest.mark.process, pytest.mark.rabbitmq, pytest.mark.timeout(600)]

GUIDE = Page("docs/operations/upgrade.md")
PRICE = 500
REFUND = 100
CUP_PRICE = 1295
STOCK = 1000
PREORDER_SETTING = "reserve_paid_preorders = true\n"
DURABILITY_CHECKS = {"fsync", "synchronous_commit", "full_page_writes"}  # the test server turns these off
wait = partial(await_that, within_s=WAIT_S, interval_s=0.1)


@pytest.fixture
def old(tmp_path, empty_database, login, broker_url, simulator):
    program = checkout_release(RELEASE_0_11_0, tmp_path, {"ORDERWRIGHT_BROKER_URL": broker_url})
    options = ["--gateway-url", simulator.url, "--warehouse-service", "manual"]
    assert program.call("init", *options, DATABASE_URL=login).code == 0
    shutil.copy(program.source / "examples/daily_revenue.py", tmp_path)
    return Installation(program, empty_database)


@pytest.fixture
def oscar(old, tmp_path, postgres_server):
    with postgres_server.empty_database() as shop_database, OscarShop(tmp_path, old.dsn, shop_database) as oscar:
        add_settings(
            tmp_path,
            outbox_url=shop_database,
            projections=["daily_revenue:DailyRevenue"],
            webhook_allowed_networks="127.0.0.0/8",
            grace_s=2,
        )
        old.migrate()
        old.run("replay --changed")
        old.run("broker setup --wait 60")
        oscar.install(old.program, old.program.source)
        oscar.start()
        old.run(f"stock receive MAIN TEA {STOCK} --delivery D-1")
        old.run(f"stock receive MAIN CUP-BLUE {STOCK} --delivery D-1")
        wait(lambda: oscar.query("SELECT FROM partner_stockrecord WHERE num_in_stock = %s", STOCK))
        yield oscar


def add_settings(folder, **settings):
    with (folder / "orderwright.toml").open("a", encoding="utf-8") as file:
        file.writelines(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())


def document(order_id, **changes):
    order = json.loads(order_line(0, order_id=order_id, email="customer@example.com", **changes))
    if "settled" in order:
        del order["payment"]
    return order


@contextmanager
def producing(program, log):
    """Run the producer with the release's library, and yield a function that returns the outcome of each order."""
    command = [sys.executable, "-P", Path(__file__).with_name("steady_producer.py"), json.dumps(document(""))]
    with (
        log.open("wb") as output,
        subprocess.Popen(command, env=program.environment, stdin=subprocess.PIPE, stdout=output) as process,
    ):
        yield lambda: dict(line.split() for line in log.read_text(encoding="utf-8").splitlines())
    assert process.returncode == 0


def ship(oscar, *order_ids):
    for order_id in order_ids:
        oscar.await_parcel(order_id)
        oscar.client.execute(ShipParcel(order_id))


def checks(release, state, options=""):
    """Return the checks of `doctor` that have this state."""
    findings = release.query(f"doctor {options}")
    return {finding["check"] for finding in findings if finding["state"] == state} - DURABILITY_CHECKS


def place_orders(old, oscar):
    for order_id in ("HELD", "PICKING", "CAPTURING", "REFUNDING"):
        oscar.client.submit(document(order_id))
    oscar.client.submit(document("BACKORDER", lines=[{"sku": "POT", "quantity": 1, "amount": PRICE}]))
    oscar.client.submit(document("INVOICE", settled=[{"by": "Invoice", "amount": PRICE, "paid_later": True}]))
    oscar.client.submit(document("PREORDER", settled=[{"by": "Card", "amount": PRICE}], not_before=day(30)))
    oscar.await_parcel("HELD")
    old.run("orders hold HELD")
    ship(oscar, "INVOICE", "REFUNDING")
    old.await_event("Captured", "REFUNDING")
    oscar.await_parcel("PICKING")
    oscar.await_parcel("CAPTURING")


def leave_calls_open(old, oscar, simulator):
    """Leave a refund and an email without a response, a capture in progress, and an authorization pending."""
    lost = {"drop_after": 1.0}
    faults = {"refund": lost, "notify": lost, "inquire": {"unavailable": 1.0}}
    simulator.behave(faults_of=faults, latency_of={"capture": {"fixed_ms": 30_000}})
    old.run("payments refund REFUNDING --amount 1.00")
    wait(lambda: simulator.rows("SELECT 1 FROM refunds"))
    simulator.behave(pending_share=1.0, pending_ms=15_000)
    oscar.client.submit(document("AUTHORIZING"))
    wait(lambda: simulator.rows("SELECT 1 FROM requests WHERE key LIKE 'AUTHORIZING:auth%'"))
    ship(oscar, "CAPTURING")
    wait(lambda: simulator.rows("SELECT 1 FROM calls WHERE operation = 'capture' AND subject LIKE 'CAPTURING%'"))


def cancel_a_cup(oscar, number):
    oscar.shipping_event(number, "cancelled", 1)
    wait(lambda: oscar.client.get_order(number).lines[0].cancelled)


def await_repaid(oscar, number):
    refunds = "SELECT r.state FROM shop_refund r JOIN order_order o ON o.id = order_id WHERE number = %s"
    wait(lambda: oscar.query(refunds, number) == [("recorded",)])


def repay_by_hand(oscar, number):
    """Check that the storefront leaves the debt to staff, who then repay it and enter that in Oscar."""
    wait(lambda: [item.needs_review for item in oscar.client.list_attention_items(number)] == [True])
    wait(
        lambda: any(
            each["body"]["type"] == "payment.owed" for each in oscar.webhooks(f"--order {number} --state delivered")
        )
    )
    assert oscar.at_provider(number, "refund") == 0
    oscar.refund_at_provider(number, CUP_PRICE)
    oscar.payment_event(number, "already-refunded", "12.95")
    await_repaid(oscar, number)


def test_nothing_is_lost_or_repeated_by_a_shop_that_follows_the_upgrade_steps(old, oscar, simulator, tmp_path):
    new = Installation(this_release(tmp_path, {}), old.dsn)
    settings = tmp_path / "orderwright.toml"
    place_orders(old, oscar)
    repaid_before, repaid_by_staff = oscar.buy_three("CUP-BLUE"), oscar.buy_three("CUP-BLUE")

    with producing(old.program, tmp_path / "producer.log") as outcomes:
        # Prepare
        without_preorder_setting = settings.read_text(encoding="utf-8").replace(PREORDER_SETTING, "")
        (tmp_path / "check.toml").write_text(without_preorder_setting, encoding="utf-8")
        assert "unknown setting 'reserve_paid_preorders'" in new.run("doctor", code=3).err
        assert "erasure log" in checks(new, "warn", "--config check.toml")
        (tmp_path / "erasures.jsonl").touch()
        add_settings(tmp_path, erasure_log_file=str(tmp_path / "erasures.jsonl"))

        # Drain
        cancel_a_cup(oscar, repaid_before)
        await_repaid(oscar, repaid_before)
        settings.write_text(settings.read_text(encoding="utf-8").replace(PREORDER_SETTING, ""), encoding="utf-8")

        # Stop
        backups.run_script(backups.GUIDE.shell_blocks_under("Dump")[0], tmp_path, DATABASE_URL=old.dsn)
        assert checks(new, "fail") == {"migrations"}
        wait(lambda: "accepted" in outcomes().values())
        leave_calls_open(old, oscar, simulator)
        assert oscar.stop_orderwright().code == 0
        assert "CAPTURING" not in old.orders_with("Captured")
        assert "AUTHORIZING" not in old.orders_with("Authorized")
        assert old.orders_with("Refunded") == set()
        simulator.reset()
        during_stop = oscar.check_out("CUP-BLUE")
        wait(lambda: "unknown" in outcomes().values())
        add_settings(tmp_path, repaid_by="storefront")

        # Migrate
        new.run(GUIDE.span("orderwright migrate up --no-refill"))
        new.run(GUIDE.span("orderwright migrate grants"))
        oscar.install(new.program, new.program.source)
        oscar.start_orderwright()
        oscar.await_parcel(during_stop)
        cancel_a_cup(oscar, during_stop)  # while Oscar still runs the old example and library
        await_repaid(oscar, during_stop)
        for command in ("orders list", "parcels list", "attention list"):
            new.run(command)
        oscar.kill_oscar()
        oscar.start_oscar()
        new.run("migrate up")
        new.run(GUIDE.span("orderwright replay"))
        wait(lambda: list(outcomes().values())[-1] == "accepted")
    published = outcomes()

    after = oscar.buy_three("CUP-BLUE")
    cancel_a_cup(oscar, after)
    await_repaid(oscar, after)
    cancel_a_cup(oscar, repaid_by_staff)
    repay_by_hand(oscar, repaid_by_staff)

    assert new.unpaid_orders() == {"INVOICE": PRICE}
    invoice = backups.execute(new.dsn, "SELECT paid, payment FROM order_summary_v1 WHERE order_id = 'INVOICE'")
    assert invoice == [(0, "awaiting_payment")]
    new.run("orders collect INVOICE --how elsewhere --amount 5.00")
    new.run("orders release HELD")
    new.run("stock receive MAIN POT 1 --delivery D-2")
    by_card = ["HELD", "PICKING", "BACKORDER", "AUTHORIZING", *published]
    from_oscar = [repaid_before, repaid_by_staff, during_stop, after]
    ship(oscar, *by_card, *from_oscar)
    by_card += ["CAPTURING", "REFUNDING"]
    shipped = [*by_card, *from_oscar, "INVOICE"]
    new.await_event("Captured", *shipped)
    new.await_event("Refunded", "REFUNDING")
    new.await_workers()
    wait(lambda: not oscar.webhooks("--state pending"))

    assert new.orders_with("OrderPlaced") == {*shipped, "PREORDER"}
    for table in ("authorizations", "captures"):
        assert sorted(simulator.rows(f"SELECT order_id, amount FROM {table}")) == sorted((o, PRICE) for o in by_card)
    assert simulator.rows("SELECT order_id, amount FROM refunds") == [("REFUNDING", REFUND)]
    labels = simulator.rows("SELECT fulfillment_id FROM labels WHERE refunded_at IS NULL")
    assert sorted(parcel.partition("+")[0] for (parcel,) in labels) == sorted(shipped)
    emails = Counter(simulator.rows("SELECT order_id, template FROM mails"))
    assert set(emails.values()) == {1}
    assert {(order, "parcel_shipped") for order in shipped} | {("REFUNDING", "refunded")} <= emails.keys()

    assert [oscar.at_provider(number, "refund") for number in from_oscar] == [CUP_PRICE] * len(from_oscar)
    in_oscar = "SELECT status, amount_refunded * 100 FROM payment_source JOIN order_order o ON o.id = order_id"
    wait(lambda: oscar.query(in_oscar) == [("Shipped", CUP_PRICE)] * len(from_oscar), lambda: oscar.query(in_oscar))
    cups = oscar.query("SELECT num_in_stock - num_allocated FROM partner_stockrecord WHERE partner_sku = 'CUP-BLUE'")
    assert cups == [(STOCK - 2 * len(from_oscar),)]
    assert oscar.webhooks("--state failed") == []

    # Staff must check each parcel from which a cancellation has removed a unit.
    assert new.attention() == {(number, "check-1-1") for number in from_oscar}
    assert new.run("reconcile --json").json() == []
    new.run("replay --verify")
    assert checks(new, "fail") == set()
    revenue = backups.execute(new.dsn, "SELECT sum(captured), sum(refunded) FROM daily_revenue")
    assert revenue == [(PRICE * len(by_card), REFUND)]
