"""Break and restore the backup of a single server, with Debian's PostgreSQL and a small backup disk.

The scripts do not depend on the schema, so one table stands for the orders. `test_going_live.py` restores real ones.
"""

import json
import sys

import pytest

from tests.kit.docs.page import Page
from tests.kit.waiting import await_that
from tests.system.deploy.one_server import ALARM_SCRIPT, copy_off_site, destroy, for_version, install_units, is_streamed
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

pytestmark = [
    pytest.mark.process,
    pytest.mark.timeout(600),
    pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason()),
]

DISK = "disk of /var/backups/postgresql"
ALERTS = """
import datetime, json
from orderwright.application.back_office.doctor.backups import examine
from orderwright.infrastructure.postgres.backup_status import read_backup_status
from orderwright.workers.alerts.scanner import select_alerts
status = read_backup_status("postgresql:///postgres?host=/run/postgresql")
print(json.dumps(list(select_alerts(examine(status, datetime.datetime.now(datetime.UTC))))))
"""


class Server:
    def __init__(self, sandbox):
        self.sandbox = sandbox
        self.shell = sandbox.run_script
        self.version = install_units(sandbox)
        self.cluster = f"{self.version}-main"
        self.archive = f"/var/backups/postgresql/{self.cluster}"

    def sql(self, statements):
        return self.shell("sudo -u postgres psql -XAtq --set ON_ERROR_STOP=1", stdin=statements).strip()

    def add_order(self, number):
        """Commit an order in a new WAL segment, and return a time just after the commit."""
        return self.sql(f"SELECT pg_switch_wal() \\gset\nINSERT INTO orders VALUES ({number}); SELECT now()")

    def orders(self):
        return list(map(int, self.sql("SELECT * FROM orders ORDER BY 1").split()))

    def alerts(self):
        return set(json.loads(self.shell(f"sudo -u orderwright {sys.executable} -", stdin=ALERTS)))

    def systemctl(self, verb, template, *, code=0):
        unit = f"{template}@{self.cluster}.service"
        self.shell(f"systemctl {verb} {unit} || {{ tail /run/log-{unit}; exit 1; }}", code=code)

    def back_up(self):
        """Take a base backup. Its end is recorded in whole seconds, so also wait for the next second."""
        self.systemctl("start", "pg_basebackup")
        second = self.shell("date +%s")
        await_that(lambda: self.shell("date +%s") != second, interval_s=0.1)

    def log(self, template="pg_receivewal"):
        return self.shell(f"cat /run/log-{template}@*")

    def await_stream(self):
        await_that(lambda: is_streamed(self.sandbox), self.log, within_s=60, interval_s=0.2)

    def lose_database(self):
        self.await_stream()
        destroy(self.sandbox, self.version)

    def restore(self, options="", *, code=0):
        return self.shell(f"orderwright-backup restore {self.cluster} {options} 2>&1", code=code)


@pytest.fixture
def server(tmp_path):
    with Sandbox(tmp_path) as sandbox:
        server = Server(sandbox)
        sandbox.write("/etc/orderwright/alarm", ALARM_SCRIPT)
        server.sql("CREATE TABLE orders (id int PRIMARY KEY); CREATE ROLE orderwright LOGIN; SELECT pg_reload_conf()")
        server.shell(f"""
            mount -t tmpfs -o size=400m,mode=755 tmpfs /var/backups
            systemctl enable --now pg_receivewal@{server.cluster} pg_basebackup@{server.cluster}.timer
        """)
        server.back_up()
        yield server


@pytest.mark.night
def test_a_restore_marks_the_installations_in_every_database_and_schema(server):
    table = "installation (single_row, events_oid) AS VALUES (true, 7::oid)"
    connect = """\\connect "dbname='shop\\'s = staging'"\n"""
    server.sql(f"""
        CREATE TABLE {table}; CREATE DATABASE "shop's = staging";
        {connect}
        CREATE SCHEMA "Own"; CREATE TABLE "Own".{table}; CREATE TABLE installation AS SELECT 'unrelated'
    """)
    server.restore()
    assert server.sql("SELECT events_oid FROM installation") == "0"
    assert server.sql(f'{connect}SELECT events_oid, i.* FROM "Own".installation, installation i') == "0|unrelated"


def test_orders_after_a_point_in_time_restore_survive_the_next_restore(server):
    time = server.add_order(1)
    server.add_order(2)
    server.add_order(3)
    server.shell("mkdir -p /opt/orderwright; echo orderwright.service >/opt/orderwright/stopped-units")
    server.restore(f"--time '{time}'")
    assert server.orders() == [1]
    assert "stopped-units" not in server.shell("ls /opt/orderwright"), "upgrade.sh would start the services"

    server.add_order(4)
    server.lose_database()
    server.shell(f"mkdir {server.archive}/2999-01-01T000000Z.backup")  # an unfinished backup
    server.shell("rm -r /etc/systemd/system/*.wants; echo DESTINATION=/srv/ >/etc/default/orderwright-offsite")
    server.restore()
    assert set(server.shell("basename --multiple /etc/systemd/system/*.wants/*").split()) == {
        f"pg_receivewal@{server.cluster}.service",
        f"pg_basebackup@{server.cluster}.timer",
        f"orderwright-trial-restore@{server.cluster}.timer",
        "orderwright-offsite.timer",
    }
    assert server.orders() == [1, 4]
    assert server.alerts() == set()


@pytest.mark.night
def test_a_restore_to_the_wrong_time_can_be_repeated_and_abandoned_files_expire(server):
    too_early = server.add_order(1)
    server.add_order(2)
    server.back_up()
    right = server.add_order(3)
    server.add_order(4)
    server.restore(f"--time '{too_early}'")
    server.add_order(5)
    assert server.orders() == [1, 5]
    server.restore(f"--time '{right}'")
    server.add_order(6)
    server.lose_database()
    server.shell(f"rm -r $(ls -d {server.archive}/*.backup | tail -n 1)")  # the replay must follow the new timeline
    server.restore()
    assert server.orders() == [1, 2, 3, 6]

    assert ".backup" in server.shell(f"ls {server.archive}/abandoned")
    server.shell(f"pg_backupcluster {server.cluster} expirebasebackups 1")
    server.back_up()
    assert server.shell(f"ls {server.archive}/abandoned") == ""


@pytest.mark.night
def test_a_full_disk_raises_alerts_and_the_stream_resumes_once_there_is_space(server):
    server.add_order(1)
    server.await_stream()
    server.shell("cat /dev/zero >/var/backups/filler || truncate --size=-5M /var/backups/filler")
    server.add_order(2)
    await_that(lambda: "is full" in server.log(), server.log, within_s=30, interval_s=0.3)
    assert server.alerts() == {"backup stream", DISK}

    server.shell("rm /var/backups/filler")
    server.await_stream()
    assert server.log().endswith("The stream is starting.\n")
    assert server.alerts() == set()
    server.lose_database()
    server.restore()
    assert server.orders() == [1, 2]


@pytest.mark.night
def test_the_stream_takes_a_new_backup_after_the_server_has_discarded_its_segments(server):
    server.systemctl("stop", "pg_receivewal")
    server.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'; SELECT pg_reload_conf()")
    for number in range(4):
        server.add_order(number)
    assert server.sql("CHECKPOINT; SELECT wal_status FROM pg_replication_slots") == "lost"
    server.sql("ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()")

    server.systemctl("start", "pg_receivewal")
    await_that(lambda: "gap" in server.log() and not server.alerts(), server.log, within_s=90, interval_s=0.5)
    server.add_order(4)
    server.lose_database()
    server.restore()
    assert server.orders() == [0, 1, 2, 3, 4]


@pytest.mark.night
def test_a_missing_segment_fails_the_trial_and_a_restore_needs_consent(server):
    server.add_order(1)
    server.add_order(2)
    segment = server.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
    server.add_order(3)
    server.systemctl("start", "orderwright-trial-restore")
    server.shell(f"rm {server.archive}/wal/{segment}")
    server.systemctl("start", "orderwright-trial-restore", code=1)
    assert "would lack recent commits" in server.log("orderwright-trial-restore")
    assert server.shell("cat /tmp/alarms") == f"orderwright-trial-restore@{server.cluster}.service\n"
    assert "trial" not in server.shell("ls /var/lib/postgresql")

    assert "no complete base backup" in server.restore("--time 2001-01-01", code=1)
    assert "--allow-gap" in server.restore(code=1)
    server.systemctl("start", "postgresql")
    assert server.orders() == [1, 2, 3]
    server.restore("--allow-gap")
    assert server.orders() == [1]


@pytest.mark.night
def test_an_empty_database_does_not_write_to_the_backups_of_the_lost_one(server):
    server.add_order(1)
    server.lose_database()
    server.systemctl("stop", "postgresql")
    server.shell(f"pg_dropcluster {server.version} main; pg_createcluster {server.version} main --port 5432")
    server.systemctl("start", "postgresql")
    server.systemctl("start", "pg_receivewal")
    await_that(lambda: "another database" in server.log(), server.log, within_s=30, interval_s=0.3)
    server.systemctl("start", "pg_basebackup", code=1)
    server.restore()
    assert server.orders() == [1]


@pytest.mark.night
def test_a_lagging_stream_and_an_old_backup_raise_alerts_only_while_their_units_are_enabled(server):
    receiver = "-$(cat /run/units/pg_receivewal@*)"
    server.shell(f"kill -STOP -- {receiver}; touch --date '27 hours ago' /var/lib/orderwright-backup/*")
    for number in range(3):
        server.add_order(number)
    assert server.alerts() == {"backup stream", "base backup"}
    server.shell(f"kill -CONT -- {receiver}")
    server.shell(f"systemctl disable --now pg_receivewal@{server.cluster} pg_basebackup@{server.cluster}.timer")
    assert server.alerts() == set()


@pytest.mark.night
def test_the_off_site_copy_follows_each_backup_omits_the_keys_and_survives_an_empty_disk(server):
    server.shell("cd /etc/orderwright; touch master_key new_master_key customer_link_keys code/steps.py")
    copy_off_site(server.sandbox)
    assert server.shell("cd /srv/orderwright; find * -type f").split() == ["alarm", "code/steps.py"]
    server.back_up()
    server.shell(f"rm -r {server.archive}; systemctl start orderwright-offsite", code=1)
    assert len(server.shell("ls /srv/postgresql/*/*.backup/status").split()) == 2
    assert server.shell("cat /tmp/alarms") == "orderwright-offsite.service\n"


@pytest.mark.night
def test_a_new_backup_disk_gets_a_full_backup_and_the_off_site_copy_keeps_the_earlier_one(server):
    [steps] = Page("docs/operations/runbook.md").shell_blocks_under("Replace the backup disk")
    server.add_order(1)
    copy_off_site(server.sandbox)
    server.shell(for_version(steps, server.version).replace("/dev/YOUR-DISK", "-t tmpfs -o size=400m,mode=755 tmpfs"))
    await_that(lambda: "gap" in server.log() and not server.alerts(), server.log, within_s=90, interval_s=0.5)

    server.add_order(2)
    server.await_stream()
    server.shell("systemctl start orderwright-offsite")
    assert len(server.shell(f"ls {server.archive}/*.backup/status").split()) == 1
    assert len(server.shell("ls /srv/postgresql/*/*.backup/status").split()) == 2
    server.lose_database()
    server.restore()
    assert server.orders() == [1, 2]
