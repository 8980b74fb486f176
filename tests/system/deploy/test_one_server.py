"""Single-server deployment: check the systemd units, and follow the guide through a database loss and restore."""

import json
import re
import sys
from pathlib import Path

import pytest

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.deploy.manifests import is_command
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

GUIDE = Page("docs/operations/one-server.md")
BACKUP_GUIDE = Page("docs/operations/backup.md")
UPGRADE_GUIDE = Page("docs/operations/upgrade.md")
UNITS = ROOT / "deploy" / "systemd"
PROGRAM = "/opt/orderwright/current/bin/orderwright"
GATEWAY = "http://127.0.0.1:8077"
ORDERWRIGHT = "sudo -u orderwright orderwright"


def test_every_unit_runs_an_existing_command() -> None:
    roles = re.findall(r"orderwright@([\w-]+)\.service", (UNITS / "orderwright.target").read_text())
    assert sorted(roles) == ["intake", "keeper", "projector", "relay", "shop-sync", "webhook-sender", "worker"]
    lines = [
        line.replace("%i", role)
        for unit in UNITS.glob("*.service")
        for line in re.findall(rf"^ExecStart={PROGRAM} (.+)$", unit.read_text(), re.MULTILINE)
        for role in (roles if "%i" in line else [""])
    ]
    assert len(lines) > len(roles)
    assert all(is_command(line.split()) for line in lines)


@pytest.mark.e2e
@pytest.mark.night
@pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())
@pytest.mark.timeout(600)
def test_server_installed_from_the_guide_survives_database_loss(tmp_path: Path) -> None:
    """Take a backup, submit orders, destroy the database, and verify that the restore recovers every order."""
    with Sandbox(tmp_path) as sandbox:
        version = prepare(sandbox)
        for title in ("Install", "Settings", "Database", "Start"):
            run_section(sandbox, title, version)
        units = "$(ls -d /etc/systemd/system/orderwright* | grep -v '[.]d$') orderwright@api.service"
        assert sandbox.run_script(f"systemd-analyze verify --man=no {units} orderwright@metrics.service 2>&1") == ""
        assert sent_alerts(sandbox) == ["test"]

        submit(sandbox, range(20))
        before = await_closed_orders(sandbox, 20)
        await_that(lambda: is_streamed(sandbox), within_s=30)
        destroy(sandbox, version)
        sandbox.run_script("systemctl start orderwright-check.service", code=1)
        assert sent_alerts(sandbox) == ["test", "orderwright-check.service"]

        for title in ("Single-server backup", "Single-server restore"):
            run_section(sandbox, title, version, BACKUP_GUIDE)
        sandbox.run_script(BACKUP_GUIDE.shell_blocks_under("After a restore")[0].replace("orderwright", ORDERWRIGHT))
        sandbox.run_script(BACKUP_GUIDE.span("sudo systemctl start orderwright.target"))
        assert await_closed_orders(sandbox, 20) == before
        sandbox.run_script(f"{ORDERWRIGHT} replay --verify")

        run_section(sandbox, "Upgrade one server", version, UPGRADE_GUIDE)
        submit(sandbox, range(20, 25))
        assert await_closed_orders(sandbox, 25)[-20:] == before
        sandbox.run_script("systemctl start orderwright-check.service")
        assert written_directories(sandbox) == {"/var/lib/orderwright"}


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


def destroy(sandbox: Sandbox, version: str) -> None:
    """Simulate a power failure with disk loss: kill PostgreSQL and the WAL receiver, and delete the data."""
    data = f"/var/lib/postgresql/{version}/main"
    sandbox.run_script(
        f"kill -9 $(cat /run/units/pg_receivewal@*) $(head -n 1 {data}/postmaster.pid) && rm -rf {data}/base"
    )


def sent_alerts(sandbox: Sandbox) -> list[str]:
    return sandbox.run_script("cat /tmp/alarms").split()


def written_directories(sandbox: Sandbox) -> set[str]:
    """Return the directories that the roles wrote to. Their units allow only the state directory."""
    user = int(sandbox.run_script("id -u orderwright"))
    files = [file for file in sandbox.changed.rglob("*") if file.is_file() and file.lstat().st_uid == user]
    return {str(Path("/", file.relative_to(sandbox.changed)).parent) for file in files}
