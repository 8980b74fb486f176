"""Run `upgrade.sh` on a server that the previous release installed, and `release.sh` on a broken environment."""

import re
import sys
from pathlib import Path

import pytest

from tests.kit.waiting import await_that
from tests.system.deploy.older_release import (
    DEPLOY,
    OLD,
    PAYMENTS,
    PSQL,
    SIMULATOR_LEDGER,
    Operator,
    add_migration,
    connect_adapter_and_shop,
    current_release,
    installed_release,
    open_report,
    repair_step,
    upgrade,
)
from tests.system.deploy.one_server import (
    ORDERWRIGHT,
    RELEASE,
    await_closed_orders,
    is_waiting,
    prepare,
    recover_and_resume,
    submit,
)
from tests.system.deploy.sandbox import Sandbox, unavailable_reason
from tests.system.deploy.sandboxed_shop import sandboxed_shop
from tests.system.upgrade.releases import PREVIOUS_RELEASE, ROLLING_MIGRATION

pytestmark = [
    pytest.mark.process,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason()),
]

PROCESS_IDS = "grep . /run/units/orderwright* --with-filename"
REFUSE_MIGRATIONS = "ALTER TABLE orderwright_migrations ADD CONSTRAINT refused CHECK (version < 108) NOT VALID"
ALLOW_MIGRATIONS = "ALTER TABLE orderwright_migrations DROP CONSTRAINT refused"
CONCURRENT_INDEX = "-- migrate:no-transaction\nCREATE INDEX CONCURRENTLY IF NOT EXISTS late ON missing (id);\n"
UPGRADE_UNIT = "orderwright-upgrade.service"


@pytest.fixture
def server(tmp_path):
    with installed_release(PREVIOUS_RELEASE, tmp_path) as sandbox:
        yield sandbox


@pytest.mark.parametrize(
    "units",
    ["orderwright.service", pytest.param("orderwright.target orderwright@api.service", marks=pytest.mark.night)],
)
def test_a_broken_step_leaves_the_old_release_running_and_a_repaired_one_is_upgraded(server, units):
    shell = server.run_script
    shell(f"systemctl start {units}")
    submit(server, range(1))
    processes = shell(PROCESS_IDS)
    running = shell("ls /run/units")
    shell("systemctl enable orderwright@watch.service")
    assert "orderwright@alerts.service" in upgrade(server, code=1)
    shell("systemctl disable orderwright@watch.service")
    assert "shop_steps" in upgrade(server, code=1)
    assert (current_release(server), shell(PROCESS_IDS)) == (OLD, processes)
    await_closed_orders(server, 1)

    repair_step(server)
    assert f"Upgraded to {RELEASE}" in upgrade(server)
    assert (current_release(server), shell("ls /run/units")) == (RELEASE, running)
    assert ".backup" in shell("ls /var/backups/postgresql/*")
    submit(server, range(1, 2))
    await_closed_orders(server, 2)


@pytest.mark.night
def test_the_script_can_be_repeated_after_each_failure_and_after_its_success(server):
    shell = server.run_script
    repair_step(server)
    shell("systemctl start orderwright.service")
    processes = shell(PROCESS_IDS)
    fault = "/etc/systemd/system/pg_basebackup@.service.d/fault.conf"
    server.write(fault, "[Service]\nExecStartPre=/bin/false\n")
    assert "the backup failed" in upgrade(server, code=1)
    assert shell(PROCESS_IDS) == processes
    shell(f"rm {fault}; truncate --size 0 /tmp/alarms")

    shell(PSQL, stdin=REFUSE_MIGRATIONS)
    assert "the services run as before" in upgrade(server, code=1)
    submit(server, range(1))
    await_closed_orders(server, 1)

    # A concurrent index splits the migrations into several transactions, as in an upgrade from 0.2.0.
    add_migration(server, CONCURRENT_INDEX)
    shell(PSQL, stdin=ALLOW_MIGRATIONS)
    assert "run this script again" in upgrade(server, code=1)
    assert "the old release cannot start" in await_upgrade_unit(server)
    assert shell("cat /tmp/alarms").split() == [UPGRADE_UNIT]
    restore_points = "cat /opt/orderwright/upgrades.log; ls /var/backups/postgresql/*"
    before = shell(restore_points)
    shell(PSQL, stdin="CREATE TABLE missing (id int)")
    upgrade(server)
    upgrade(server)
    assert shell(restore_points) == before
    submit(server, range(1, 2))
    await_closed_orders(server, 2)


@pytest.mark.night
def test_a_stopped_server_stays_stopped_and_rolls_back_to_the_recorded_time(server):
    shell = server.run_script
    repair_step(server)
    output = upgrade(server)
    assert "it stays stopped" in output
    assert "needs no restore" not in output
    assert "orderwright" not in shell("ls /run/units")

    [(release, time)] = re.findall(r"use (\S+) and (--time .*)", shell("cat /opt/orderwright/upgrades.log"))
    shell(f"orderwright-backup restore $(ls /var/backups/postgresql) {time}")
    shell(f"ln -sfn {release} /opt/orderwright/current && {ORDERWRIGHT} migrate check")
    assert current_release(server) == OLD


@pytest.mark.night
def test_a_restored_backup_waits_after_its_upgrade(server):
    """The backup is so recent that only the restore script can tell it from a failover."""
    repair_step(server)
    submit(server, range(1))
    server.run_script(f"{DEPLOY}/release.sh")  # installs this checkout's restore script
    back_up_and_restore(server)
    server.run_script(f"{ORDERWRIGHT} doctor || true")
    assert "orderwright resume" in upgrade(server)
    assert is_waiting(server)

    server.run_script("systemctl start orderwright.service")
    assert "orderwright resume" in upgrade(server), "the script does not wait for units that cannot become ready"
    assert "OrderClosed" not in Operator(server).psql("SELECT type FROM events")
    recover_and_resume(server)
    server.run_script("systemctl restart orderwright.service")
    await_closed_orders(server, 1)


def back_up_and_restore(server):
    cluster = server.run_script("pg_lsclusters --no-header | awk '{ print $1 \"-\" $2 }'").strip()
    server.run_script(f"systemctl start pg_basebackup@{cluster}; orderwright-backup restore {cluster}")


@pytest.mark.night
def test_the_script_of_the_previous_release_goes_back_and_keeps_the_orders(tmp_path):
    """The last commit stands for the previous release, and this checkout gets a migration that does not end it."""
    with installed_release("HEAD", tmp_path) as server:
        add_migration(server, ROLLING_MIGRATION)
        repair_step(server)
        server.run_script("systemctl start orderwright.service")
        assert "needs no restore" in upgrade(server)
        assert_orders_ship(server, RELEASE)

        server.run_script(f"rm -r {DEPLOY}; cp -r {OLD}/source/deploy {DEPLOY}; sed -i s/now/old/ /usr/local/bin/git")
        upgrade(server)
        assert current_release(server) == OLD
        submit(server, range(1, 2))
        await_closed_orders(server, 2)


@pytest.fixture
def running_server(server):
    repair_step(server)
    server.run_script("systemctl start orderwright.service")
    return server


def assert_orders_ship(server, release):
    assert current_release(server) == release
    submit(server, range(1))
    await_closed_orders(server, 1)


def await_upgrade_unit(server):
    """Wait until the unit that resumes an upgrade has ended, and return its log."""
    is_running = f"if [ -e /proc/$(cat /run/units/{UPGRADE_UNIT} || echo none) ]; then echo yes; fi"
    await_that(lambda: not server.run_script(is_running), within_s=300)
    return server.run_script(f"cat /run/log-{UPGRADE_UNIT} || true")


def signal_upgrade(server, signal, *, after):
    """Run the script, and signal its process group once it has run a command that matches the shell pattern."""
    for program in ("/usr/bin/systemctl", "/usr/sbin/runuser"):
        wrapper = f"""#!/bin/sh
            {program} "$@" || exit
            case "$*" in {after}) if mkdir /run/signaled 2>/dev/null; then kill -{signal} 0; fi ;; esac
        """
        server.write(f"/usr/local/sbin/{Path(program).name}", wrapper)
    script = f"setsid --fork --wait env --default-signal {DEPLOY}/upgrade.sh --no-backup"
    server.run_script(f"{script} 2>&1 || test -e /run/signaled", within_s=600)


@pytest.mark.night
def test_an_old_transaction_is_named_before_the_script_stops_anything(running_server):
    pid = open_report(running_server)
    processes = running_server.run_script(PROCESS_IDS)
    assert re.search(rf"report.*server process {pid}\b", upgrade(running_server, code=1))
    assert (current_release(running_server), running_server.run_script(PROCESS_IDS)) == (OLD, processes)

    running_server.run_script(PSQL, stdin=f"SELECT pg_terminate_backend({pid})")
    assert f"Upgraded to {RELEASE}" in upgrade(running_server)


@pytest.mark.night
def test_a_blocked_migration_names_the_session_and_starts_the_old_release_again(running_server):
    pid = open_report(running_server, name="orderwright-report")
    output = upgrade(running_server, code=1)
    assert "the services run as before" in output
    assert re.search(rf"could not lock its tables.*report.*server process {pid}\b", output)
    assert_orders_ship(running_server, OLD)

    running_server.run_script(PSQL, stdin=f"SELECT pg_terminate_backend({pid})")
    assert f"Upgraded to {RELEASE}" in upgrade(running_server)


@pytest.mark.night
@pytest.mark.parametrize(
    ("signal", "after", "release"),
    [
        pytest.param("KILL", "list-units*", OLD, id="before-the-stop"),
        pytest.param("KILL", "stop*orderwright.service", RELEASE, id="stopped"),
        pytest.param("INT", "stop*orderwright.service", OLD, id="stopped-ctrl-c"),
        pytest.param("HUP", "*--no-refill", RELEASE, id="migrated-hangup"),
        pytest.param("KILL", "try-restart*", RELEASE, id="switched"),
        pytest.param("KILL", "*health?ready*", RELEASE, id="before-the-replay"),
    ],
)
def test_one_release_runs_after_the_script_is_killed(running_server, signal, after, release):
    shell = running_server.run_script
    signal_upgrade(running_server, signal, after=after)
    log = await_upgrade_unit(running_server)
    assert_orders_ship(running_server, release)
    if release == RELEASE:
        assert f"Upgraded to {RELEASE}" in log
        assert shell("cat /opt/orderwright/upgrades.log").count(f"use {OLD}") == 1
    assert shell("cat /tmp/alarms") == ""
    shell("test ! -e /opt/orderwright/upgrade")


@pytest.mark.night
def test_a_resumed_upgrade_that_fails_starts_the_old_release_and_sends_an_alert(running_server):
    running_server.run_script(PSQL, stdin=REFUSE_MIGRATIONS)
    signal_upgrade(running_server, "KILL", after="stop*orderwright.service")
    log = await_upgrade_unit(running_server)
    assert "the services run as before" in log
    assert "Failing row" not in log
    assert running_server.run_script("cat /tmp/alarms").split() == [UPGRADE_UNIT]
    assert_orders_ship(running_server, OLD)


@pytest.mark.night
def test_the_new_release_runs_if_a_step_after_the_migrations_fails(running_server):
    wrapper = '#!/bin/sh\ncase "$*" in *"migrate grants"*) exit 1 ;; esac\nexec /usr/sbin/runuser "$@"\n'
    running_server.write("/usr/local/sbin/runuser", wrapper)
    assert "run this script again" in upgrade(running_server, code=1)
    await_upgrade_unit(running_server)
    assert running_server.run_script("cat /tmp/alarms").split() == [UPGRADE_UNIT]
    assert_orders_ship(running_server, RELEASE)


@pytest.mark.night
def test_a_release_without_migrations_that_does_not_start_is_replaced_by_the_previous_one(running_server):
    shell = running_server.run_script
    shell(f"{DEPLOY}/upgrade.sh --no-backup", within_s=600)
    shell(f"""
        cp -a {RELEASE} /opt/orderwright/next
        touch /opt/orderwright/next/broken
        sed -i s/now/next/ /usr/local/bin/git
        mkdir -p /etc/systemd/system/orderwright.service.d
    """)
    fault = "[Service]\nExecStartPre=/usr/bin/test ! -e /opt/orderwright/current/broken\n"
    running_server.write("/etc/systemd/system/orderwright.service.d/fault.conf", fault)
    assert "the services run as before" in upgrade(running_server, code=1)
    assert_orders_ship(running_server, RELEASE)


@pytest.mark.night
def test_an_environment_is_rebuilt_only_if_its_program_fails(tmp_path):
    """A copy of the working environment replaces `venv` and pip, which needs a package index."""
    with Sandbox(tmp_path) as sandbox:
        shell = sandbox.run_script
        prepare(sandbox)
        shell(f"cp -a {RELEASE} /srv/new && ln -s /bin/true /srv/new/bin/pip && rm -f /usr/local/sbin/python3")
        sandbox.write("/usr/local/sbin/python3", f"#!/bin/sh\nrm -r {RELEASE}\ncp -a /srv/new {RELEASE}\n")
        shell(f"{DEPLOY}/release.sh && test ! -e {RELEASE}/bin/pip")

        shell(f"mv {RELEASE}/lib/python3.{sys.version_info.minor} {RELEASE}/lib/python3.0")
        shell(f"{RELEASE}/bin/orderwright --version 2>/dev/null", code=1)
        shell(f"{DEPLOY}/release.sh && {RELEASE}/bin/orderwright --version")


# An upgrade with work in flight. Every order has two cups, which cost EUR 20.00 together.

INVOICE = {"payment": None, "settled": [{"by": "Invoice", "amount": 2000}]}
BLOCKED_STEPS = ("label", "deliver", "refund")
PRINTED = {
    **{order: {} for order in ("CARD", "CARD-CANCELLED", "REFUND-PENDING", "REFUND-PAUSED")},
    **dict.fromkeys(("INVOICE", "INVOICE-CANCELLED"), INVOICE),
}
"""The orders whose labels and slips the old release prints, with their ways to pay. The default is a saved card."""


def leave_work_in_flight(old, shop):
    """Return the IDs of the shop's orders: one has shipped, and one is printed."""
    old.run("stock receive MAIN CUP 100 --delivery D-1")
    sales = [shop.checkout({"CUP": 2}) for _ in range(2)]
    old.run("shops sync main --since 1h")
    old.server.run_script("systemctl start orderwright.service")
    old.submit(PRINTED)
    old.await_event("PickAccepted", *PRINTED, *sales)
    old.await_idle(blocked=BLOCKED_STEPS)
    old.run("parcels labels --unprinted")
    old.run("parcels slips --unprinted")
    old.submit({"UNPRINTED": {}})
    old.run(f"parcels shipped REFUND-PENDING REFUND-PAUSED {sales[0]}")
    old.await_event("Captured", "REFUND-PENDING", "REFUND-PAUSED")
    old.await_event("PickAccepted", "UNPRINTED")

    old.sql(PAYMENTS, "INSERT INTO delays VALUES ('REFUND-PENDING', 'refund', 'pending')")
    old.run("payments refund REFUND-PENDING --line 1:1")
    await_that(lambda: old.sql(PAYMENTS, "SELECT 1 FROM ledger WHERE operation = 'refund'"), old.history)
    old.run("settings set paused=refund --reason review")
    old.run("breakers open carrier --reason maintenance --for 1h")
    old.submit({"NO-LABEL": {}})
    old.await_event("FulfillmentCreated", "NO-LABEL")
    old.run("payments refund REFUND-PAUSED --amount 5.00")
    await_that(lambda: shop.state(sales[0]) == "completed")
    old.await_idle(blocked=BLOCKED_STEPS)
    return sales


def finish_the_work(new, shop, sales):
    """Return the IDs of all orders. The shop receives one more."""
    sales.append(shop.checkout({"CUP": 2}))
    new.run("breakers auto carrier --reason done")
    new.sql(PAYMENTS, "DELETE FROM delays")
    new.run("payments sync REFUND-PENDING")  # in place of the provider's webhook
    new.run("settings unset paused --reason reviewed")
    cancelled = ["CARD-CANCELLED", "INVOICE-CANCELLED"]
    for order in cancelled:
        new.run(f"orders cancel {order} --reason customer")
    new.await_event("PickAccepted", "NO-LABEL", sales[-1])
    new.await_event("OrderClosed", *cancelled)
    new.await_idle(blocked=BLOCKED_STEPS)

    assert sorted(parcel["order_id"] for parcel in new.query("parcels list --to-pull")) == cancelled
    for order in cancelled:
        new.run(f"parcels unpack {order} --parcel 1")
    new.run(f"parcels shipped CARD INVOICE UNPRINTED NO-LABEL {' '.join(sales[1:])}")
    orders = [*PRINTED, "UNPRINTED", "NO-LABEL", *sales]
    new.await_event("OrderClosed", *orders)
    new.await_event("Refunded", "REFUND-PENDING", "REFUND-PAUSED")
    await_that(lambda: {shop.state(sale) for sale in sales} == {"completed"})
    new.await_idle(blocked=BLOCKED_STEPS)
    return orders


@pytest.mark.night
def test_work_in_flight_finishes_after_the_upgrade_and_no_money_or_goods_are_lost_or_doubled(server):
    operator = Operator(server)
    with sandboxed_shop(server) as shop:
        connect_adapter_and_shop(operator, shop, 'warehouse_service = "manual"')
        sales = leave_work_in_flight(operator, shop)
        on_paper = ["CARD", "CARD-CANCELLED", "INVOICE", "INVOICE-CANCELLED", *sales[1:]]
        printed = {order: ["label", "slip"] for order in on_paper} | {"UNPRINTED": []}
        assert (current_release(server), operator.printed_documents()) == (OLD, printed)
        side_effects = operator.side_effects()

        assert f"Upgraded to {RELEASE}" in upgrade(server)
        operator.await_idle(blocked=BLOCKED_STEPS)
        assert operator.side_effects() == side_effects
        assert operator.printed_documents() == printed
        assert operator.open_breakers() == ["carrier"]

        orders = finish_the_work(operator, shop, sales)
        payments = operator.sql(PAYMENTS, "SELECT token, operation, amount FROM ledger")
        charged = ("CARD", "UNPRINTED", "NO-LABEL", "REFUND-PENDING", "REFUND-PAUSED")
        assert sorted(payments) == sorted(
            [
                *((order, operation, 2000) for order in charged for operation in ("authorize", "capture")),
                ("CARD-CANCELLED", "authorize", 2000),
                ("CARD-CANCELLED", "void", 0),
                ("REFUND-PENDING", "refund", 1000),
                ("REFUND-PAUSED", "refund", 500),
            ]
        )
        items = [(item["order_id"], item["kind"], item["amount"]) for item in operator.query("attention list")]
        assert items == [("INVOICE-CANCELLED", "money_owed", 2000)]
        assert operator.query("orders list --awaits-payment") == []

        cups_left = 100 - 2 * (len(orders) - 2)  # two orders were cancelled
        [stock] = operator.query("stock show")
        assert (stock["on_hand"], stock["allocated"], stock["backordered"]) == (cups_left, 0, 0)
        await_that(lambda: shop.available("CUP") == cups_left)
        assert [[units for _, units in shop.reports(sale)] for sale in sales] == [[{"CUP": 2}]] * len(sales)
        assert sorted(operator.sql(SIMULATOR_LEDGER, "SELECT fulfillment_id FROM labels")) == sorted(
            (f"{o}+1",) for o in orders
        )
        assert operator.sql(SIMULATOR_LEDGER, "SELECT key FROM mails GROUP BY key HAVING count(*) > 1") == []
        server.run_script("sudo -u postgres -g orderwright orderwright replay --verify")
