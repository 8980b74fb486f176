"""Single-server deployment: check the systemd units, and follow the guide through a database loss and restore."""

import re
from pathlib import Path

import pytest

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that
from tests.system.deploy.manifests import is_command
from tests.system.deploy.one_server import (
    ORDERWRIGHT,
    PROGRAM,
    await_closed_orders,
    is_streamed,
    prepare,
    run_section,
    submit,
)
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

BACKUP_GUIDE = Page("docs/operations/backup.md")
UPGRADE_GUIDE = Page("docs/operations/upgrade.md")
UNITS = ROOT / "deploy" / "systemd"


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


@pytest.mark.process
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
