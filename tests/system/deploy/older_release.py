"""Install an earlier release in a sandbox, operate it, and upgrade it to this checkout."""

import json
import sys
from contextlib import contextmanager
from pathlib import Path

from tests.kit.paths import ROOT
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.deploy.one_server import (
    ALARM_SCRIPT,
    GATEWAY,
    GUIDE,
    ORDERWRIGHT,
    RELEASE,
    UPGRADE_GUIDE,
    prepare,
    run_section,
)
from tests.system.deploy.sandbox import Sandbox
from tests.system.upgrade import hosted_checkout
from tests.system.upgrade.releases import ROLLING_MIGRATION, checkout_release

OLD = "/opt/orderwright/old"
DEPLOY = "/opt/orderwright/source/deploy"
[UPGRADE] = UPGRADE_GUIDE.shell_blocks_under("Upgrade one server")
PSQL = "sudo -u postgres psql -X --set ON_ERROR_STOP=1 orderwright"
STEP = """
from orderwright import CustomStep, StepResult

notify = CustomStep("notify_erp", before="dispatch", run=lambda *_: StepResult.done())
"""
PAYMENTS = "/srv/payments/ledger.db"
SIMULATOR_LEDGER = "/srv/ledger.db"
PROVIDER = f"""
from hosted_checkout import HostedCheckout
from orderwright.adapters import Provider

PROVIDER = Provider(name="hosted", service="payment", build=lambda _: HostedCheckout("{PAYMENTS}"), checkout_prefixes=())
"""


@contextmanager
def installed_release(commit, directory):
    """Yield a stopped installation with a custom step in its own environment, and this checkout as the source."""
    source = checkout_release(commit, directory, {}).source
    with Sandbox(directory) as sandbox:
        shell = sandbox.run_script
        version = prepare(sandbox)
        shell(f"""
            cp -a {RELEASE} {OLD}
            cp -a {source} {OLD}/source
            chmod 755 {OLD}/source
            {OLD}/bin/python -m compileall -q {OLD}/source/src/orderwright/*/
            rm -r {DEPLOY}
            cp -r {source}/deploy {DEPLOY}
            sed -i s/now/old/ /usr/local/bin/git
            setsid {RELEASE}/bin/orderwright simulator --port 8077 --ledger /srv/ledger.db >/dev/null 2>&1 &
        """)
        program = f'PYTHONPATH={OLD}/source/src exec {OLD}/bin/python -m orderwright "$@"'
        sandbox.write(f"{OLD}/bin/orderwright", f"#!/bin/sh\n{program}\n")
        sandbox.write(f"{OLD}/source/src/shop_steps.py", STEP)
        run_section(sandbox, "Install", version)
        [settings] = GUIDE.shell_blocks_under("Settings")
        shell(settings.replace("orderwright init", f"orderwright init --gateway-url {GATEWAY}"))
        shell(f"""
            sed -i '1i custom_steps = ["shop_steps:notify"]' /etc/orderwright/orderwright.toml
            systemctl enable --now pg_receivewal@{version}-main pg_basebackup@{version}-main.timer
            rm -r {DEPLOY}
            cp -r {ROOT}/deploy {DEPLOY}
            sed -i s/old/now/ /usr/local/bin/git
        """)
        sandbox.write("/etc/orderwright/alarm", ALARM_SCRIPT)
        yield sandbox


def upgrade(server, *, code=0):
    return server.run_script(f"exec 2>&1\n{UPGRADE}", code=code, within_s=600)


def repair_step(server):
    server.run_script(f"cp {OLD}/source/src/shop_steps.py /etc/orderwright/code")


def current_release(server):
    return server.run_script("readlink /opt/orderwright/current").strip()


def add_migration(server, sql):
    """Give this checkout a further migration, which only the sandbox sees."""
    server.run_script(f"cp -r {ROOT}/migrations /srv/migrations && mount --bind /srv/migrations {ROOT}/migrations")
    server.write("/srv/migrations/9999_later.sql", sql)


def open_report(server, *, name="report"):
    """Open a transaction that blocks a new migration but no running process, and return its server process.

    `migrate preflight` ignores the transaction if its application name starts with "orderwright".
    """
    add_migration(server, ROLLING_MIGRATION)
    query = "SELECT FROM events"
    server.run_script(f"({{ echo 'BEGIN; {query};'; sleep infinity; }} | PGAPPNAME={name} {PSQL}) >/dev/null 2>&1 &")
    session = f"SELECT pid FROM pg_stat_activity WHERE application_name = '{name}' AND query LIKE 'SELECT%'"
    await_that(lambda: Operator(server).psql(session), within_s=60)
    return Operator(server).psql(session)[0]


def document(name, sku="CUP", **changes):
    """Return an order for two units that cost EUR 20.00 together. By default, a saved card pays."""
    lines = [{"sku": sku, "quantity": 2, "amount": 2000}]
    return order_line(0, order_id=name, lines=lines, total=2000, **{"payment": {"token": name}} | changes).decode()


class Operator:
    """Run the installed release's commands, and read the ledgers of the providers."""

    def __init__(self, server):
        self.server = server

    def run(self, command, stdin=""):
        return self.server.run_script(f"cd /tmp; {ORDERWRIGHT} {command}", stdin=stdin)

    def query(self, command):
        """Return a command's JSON output. A command that finds a problem exits with 1."""
        return json.loads(self.run(f"{command} --json || test $? = 1"))

    def submit(self, orders):
        self.run("submit -", stdin="\n".join(document(name, **changes) for name, changes in orders.items()))

    def sql(self, file, statement):
        program = (
            "import json, sqlite3, sys; database = sqlite3.connect(sys.argv[1], timeout=30, isolation_level=None); "
            "print(json.dumps(database.execute(sys.stdin.read()).fetchall()))"
        )
        rows = self.server.run_script(f"{sys.executable} -Ic '{program}' {file}", stdin=statement)
        return [tuple(row) for row in json.loads(rows)]

    def psql(self, statement):
        return self.server.run_script(f"{PSQL} -At", stdin=statement).splitlines()

    def await_event(self, event, *orders):
        query = f"SELECT substring(stream FROM '-([^+]*)') FROM events WHERE type = '{event}'"
        await_that(lambda: set(self.psql(query)) >= set(orders), lambda: (event, self.history()), within_s=90)

    def await_idle(self, *, blocked=()):
        """Wait for all jobs that are due, except those of the blocked steps, and then for the read models."""
        due = "SELECT step FROM step_runs WHERE state IN ('ready', 'running') AND due_at <= now()"
        await_that(lambda: set(self.psql(due)) <= set(blocked), self.history, within_s=90)
        self.run("projections wait --timeout 60")

    def history(self):
        return self.psql("SELECT stream, string_agg(type, ' ' ORDER BY position) FROM events GROUP BY stream")

    def printed_documents(self):
        return {parcel["order_id"]: sorted(parcel["printed"]) for parcel in self.query("parcels list")}

    def open_breakers(self):
        return [breaker["dependency"] for breaker in self.query("breakers list") if breaker["state"] != "closed"]

    def side_effects(self):
        tables = {table: self.sql(SIMULATOR_LEDGER, f"SELECT * FROM {table}") for table in ("labels", "mails")}
        return tables | {"payments": self.sql(PAYMENTS, "SELECT * FROM ledger")}


def connect_adapter_and_shop(operator, shop, *settings):
    """Each of the `settings` is a line of TOML that replaces the installed value."""
    server = operator.server
    repair_step(server)
    server.write("/etc/orderwright/code/hosted_checkout.py", Path(hosted_checkout.__file__).read_text())
    server.write("/etc/orderwright/code/shop_payments.py", PROVIDER)
    server.run_script("install --directory --mode 777 /srv/payments")
    for table in hosted_checkout.TABLES:
        operator.sql(PAYMENTS, table)
    shop.add_product("CUP", stock=100)
    connection = shop.settings() | {"include_unpaid": True, "publish_stock": True, "poll_s": 1, "stock_interval_s": 1}
    lines = [
        'payment_service = "shop_payments:PROVIDER"',
        "sync_payments = true",
        *settings,
        *(f"shops.main.{name} = {json.dumps(value)}" for name, value in connection.items()),
    ]
    names = "|".join(line.split()[0] for line in lines)
    server.write("/tmp/settings", "\n".join(lines) + "\n")
    server.run_script(f"""
        chmod 666 {PAYMENTS}
        sed -i -E -e '/^({names}) /d' /etc/orderwright/orderwright.toml
        sed -i '1r /tmp/settings' /etc/orderwright/orderwright.toml
        curl --fail --silent -X PUT {GATEWAY}/control --json '{{"drop_offs": true, "sample_labels": true}}'
    """)
