"""Single-server deployment: check the systemd units, and follow the guide through a database loss and restore."""

import re
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.waiting import await_that
from tests.system.deploy.manifests import is_command
from tests.system.deploy.one_server import (
    ORDERWRIGHT,
    PROCESSES,
    PROGRAM,
    UPGRADE_GUIDE,
    await_closed_orders,
    destroy,
    install_separate_processes,
    install_units,
    is_streamed,
    restore,
    submit,
    written_directories,
)
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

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


def test_every_optional_unit_in_the_guide_runs_an_existing_command() -> None:
    guide = (ROOT / "docs/operations/processes.md").read_text(encoding="utf-8")
    listing = re.search(r"(?s)Enable the optional units that you need:(.*?)\n\n", guide)[1]
    roles = re.findall(r"`([\w-]+)`", listing)
    run_by_name = [role for role in roles if not (UNITS / f"orderwright@{role}.service.d").exists()]
    assert run_by_name == ["alerts"]
    assert is_command(run_by_name)


def test_the_unit_for_one_process_has_the_restrictions_of_the_separate_units() -> None:
    def service_section(name: str) -> str:
        return (UNITS / name).read_text().split("\nUser=")[1].partition("[Install]")[0]

    assert service_section("orderwright.service") == service_section("orderwright@.service").replace("%i", "run")


@pytest.mark.process
@pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())
def test_the_single_service_cannot_start_after_the_switch_to_separate_processes(tmp_path: Path) -> None:
    """The real `systemd-analyze` evaluates the assertion, because the fake `systemctl` ignores it."""
    may_start = "systemd-analyze condition --unit=orderwright.service"
    with Sandbox(tmp_path) as sandbox:
        install_units(sandbox)
        sandbox.run_script("sed -i 's|^ExecStart=.*|ExecStart=/bin/true|' /etc/systemd/system/orderwright*.service")
        sandbox.run_script(f"systemctl enable orderwright.service orderwright.target; {may_start}")

        [switch] = PROCESSES.shell_blocks_under("Use systemd")
        sandbox.run_script(switch)
        sandbox.run_script("cp -r /opt/orderwright/source/deploy/systemd/. /etc/systemd/system")  # as in an upgrade
        assert "orderwright.target failed" in sandbox.run_script(f"{may_start} 2>&1", code=1)

        sandbox.run_script(f"systemctl disable --now orderwright.target; {may_start}")


@pytest.mark.process
@pytest.mark.night
@pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())
@pytest.mark.timeout(600)
def test_server_with_separate_processes_survives_database_loss(tmp_path: Path) -> None:
    """Take a backup, submit orders, destroy the database, and verify that the restore recovers every order."""
    with Sandbox(tmp_path) as sandbox:
        version = install_separate_processes(sandbox)
        units = "$(ls -d /etc/systemd/system/orderwright* | grep -vE '[.](d|wants)$') orderwright@api.service"
        assert sandbox.run_script(f"systemd-analyze verify --man=no {units} orderwright@metrics.service 2>&1") == ""
        assert sent_alerts(sandbox) == ["test"]

        submit(sandbox, range(20))
        before = await_closed_orders(sandbox, 20)
        await_that(lambda: is_streamed(sandbox), within_s=30)
        destroy(sandbox, version)
        sandbox.run_script("systemctl start orderwright-check.service", code=1)
        assert sent_alerts(sandbox) == ["test", "orderwright-check.service"]

        restore(sandbox, version)
        sandbox.run_script("sudo systemctl start orderwright.target")
        assert await_closed_orders(sandbox, 20) == before
        sandbox.run_script(f"{ORDERWRIGHT} replay --verify")

        [upgrade] = UPGRADE_GUIDE.shell_blocks_under("Upgrade one server")
        sandbox.run_script(upgrade)
        submit(sandbox, range(20, 25))
        assert await_closed_orders(sandbox, 25)[-20:] == before
        sandbox.run_script("systemctl start orderwright-check.service")
        assert written_directories(sandbox) == {"/var/lib/orderwright"}


def sent_alerts(sandbox: Sandbox) -> list[str]:
    return sandbox.run_script("cat /tmp/alarms").split()
