"""Run the one-server guide in a sandbox."""

import json
import re
import sys
from pathlib import Path

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.deploy.sandbox import Sandbox

GUIDE = Page("docs/operations/one-server.md")
PROGRAM = "/opt/orderwright/current/bin/orderwright"
GATEWAY = "http://127.0.0.1:8077"
ORDERWRIGHT = "sudo -u orderwright orderwright"


def prepare(sandbox: Sandbox) -> str:
    """Emulate a fresh Debian with fake downloads, email and external services. Return the PostgreSQL version."""
    for name in ("apt", "git"):
        sandbox.write(f"/usr/local/bin/{name}", "#!/bin/sh\n")
    sandbox.write("/tmp/alarms", "")
    sandbox.write("/usr/local/bin/mail", '#!/bin/sh\necho "${2%% *}" >>/tmp/alarms\n')
    sandbox.write("/usr/local/bin/journalctl", "#!/bin/sh\n")
    source = "/opt/orderwright/source/deploy"
    sandbox.run_script(f"mkdir -p /opt/orderwright/source /opt/orderwright/now/bin && cp -r {ROOT}/deploy {source}")
    sandbox.write(f"{source}/release.sh", "#!/bin/sh\necho /opt/orderwright/now\n")
    sandbox.run_script(f"ln -s {Path(sys.executable).with_name('orderwright')} /opt/orderwright/now/bin/")
    version = sandbox.run_script("ls /usr/lib/postgresql | sort -n | tail -n 1").strip()
    sandbox.run_script(f"""
        chmod 666 /tmp/alarms
        if [ -e /etc/postgresql/{version}/main ]; then pg_dropcluster {version} main; fi
        pg_createcluster {version} main --port 5432 -- --no-sync
        systemctl start postgresql@{version}-main
        sudo -u postgres psql -c "ALTER SYSTEM SET checkpoint_completion_target = 0"
        setsid {PROGRAM.replace("current", "now")} simulator --port 8077 --ledger /srv/ledger.db >/dev/null 2>&1 &
    """)
    return version


def run_section(sandbox: Sandbox, title: str, version: str, page: Page = GUIDE) -> None:
    """Run the commands in one section of a guide."""
    for block in page.shell_blocks_under(title):
        sandbox.run_script(re.sub(r"\b15(?=[- /]main)", version, block).replace("https://YOUR-GATEWAY", GATEWAY))


def submit(sandbox: Sandbox, numbers: range) -> None:
    if numbers.start == 0:
        sandbox.run_script(f"{ORDERWRIGHT} stock receive MAIN TEA 1000 --delivery D-1")
    sandbox.run_script(f"{ORDERWRIGHT} submit -", stdin="\n".join(order_line(number).decode() for number in numbers))


def await_closed_orders(sandbox: Sandbox, count: int) -> list[dict[str, object]]:
    """Wait until all orders are closed and their last emails are sent, then return their read model rows."""
    orders: list[dict[str, object]] = []

    def is_stable() -> bool:
        before = orders[:]
        orders[:] = json.loads(sandbox.run_script(f"{ORDERWRIGHT} orders list --json"))
        return orders == before and [order["stage"] for order in orders] == ["closed"] * count

    await_that(is_stable, within_s=60)
    return orders


def is_streamed(sandbox: Sandbox) -> bool:
    """Return whether the WAL archive contains everything committed so far."""
    query = "SELECT pg_current_wal_flush_lsn()"
    now = sandbox.run_script(f"sudo -u postgres psql -XAtc '{query}'").strip()
    reached = f"SELECT flush_lsn >= '{now}' FROM pg_stat_replication WHERE application_name = 'pg_receivewal'"
    return sandbox.run_script(f'sudo -u postgres psql -XAtc "{reached}"').strip() == "t"
