"""Run the optional steps of the single-server guide, its incident runbook and the upgrade guide in a sandbox."""

import sys

import pytest

from tests.kit.docs.page import Page
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.deploy.one_server import (
    MONITORING,
    ORDERWRIGHT,
    PROCESSES,
    await_closed_orders,
    install_separate_processes,
    is_streamed,
    run_section,
    submit,
)
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

UPGRADE = Page("docs/operations/upgrade.md")
ROLES = Page("docs/operations/database-roles.md")
RUNBOOK = Page("docs/operations/runbook.md")
SETTINGS = "/etc/orderwright/orderwright.toml"
MAIL_SETTINGS = """
mail_service = "smtp://127.0.0.1:25"
mail_from = "a@shop.example"
ship_from.MAIN = {name = "Example Shop", street = "Teeweg 1", postal_code = "10115", city = "Berlin", country = "DE"}
"""


@pytest.mark.night
@pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())
@pytest.mark.timeout(900)
def test_an_installed_server_is_extended_upgraded_and_repaired(tmp_path):
    with Sandbox(tmp_path) as sandbox:
        shell = sandbox.run_script

        def override(unit, text):
            """Write the file that `systemctl edit` would."""
            shell(
                f"mkdir -p /etc/systemd/system/{unit}.d && cat >/etc/systemd/system/{unit}.d/override.conf", stdin=text
            )

        def await_response(url, text):
            def logs():
                return f"{url}\n{shell('tail -n 5 /run/log-orderwright*')}"

            await_that(lambda: text in shell(f"curl -sL {url} || true"), logs, within_s=60, interval_s=0.5)

        version = install_separate_processes(sandbox)
        submit(sandbox, range(1))

        shell("sudo -u postgres psql --set ON_ERROR_STOP=1", stdin=ROLES.span("CREATE ROLE"))
        shell(ROLES.span("sudo usermod"))
        application = "import sys; from orderwright import Client; Client.connect().submit(sys.stdin.read())"
        shell(
            f"sudo -u www-data env ORDERWRIGHT_CONFIG={SETTINGS} {sys.executable} -c '{application}'",
            stdin=order_line(1).decode(),
        )
        await_closed_orders(sandbox, 2)

        [unit] = PROCESSES.blocks("ini")
        override("orderwright@worker2.service", unit)
        shell(PROCESSES.span("sudo systemctl enable --now orderwright@worker2"))
        await_that(lambda: "registered" in shell("cat /run/log-orderwright@worker2.service"), within_s=60)
        shell(f"{ORDERWRIGHT} users add ada", stdin="a long test password\n")
        override("orderwright@web.service", unit.replace("orderwright worker", PROCESSES.span("orderwright web")))
        shell("systemctl enable --now orderwright@web.service orderwright@api.service")
        await_response("http://127.0.0.1:8080/", "Sign in")
        await_response("http://127.0.0.1:8081/api/v1/openapi.json", "openapi")

        shell(f"cat >>{SETTINGS}", stdin=f"{MONITORING.span('metrics_address =')}\n")
        run_section(sandbox, "Upgrade one server", version, UPGRADE)
        shell(MONITORING.span("systemctl enable"))
        await_response("http://127.0.0.1:9460/metrics", "orderwright_database_up 1")
        await_response("http://127.0.0.1:9461/metrics", "orderwright_heartbeat_age_seconds")

        shell(f"systemctl restart pg_receivewal@{version}-main")
        shell(f"systemctl start pg_basebackup@{version}-main")
        shell(f"systemctl start orderwright-trial-restore@{version}-main orderwright-alarm@test")
        [diagnose] = RUNBOOK.shell_blocks_under("Incidents on a single server")
        shell(diagnose.splitlines()[0])  # the other lines need a running systemd
        run_section(sandbox, "Backups", version, RUNBOOK)
        shell(f"rm -r /var/backups/postgresql/old-*; systemctl start orderwright-trial-restore@{version}-main")
        submit(sandbox, range(2, 4))
        await_closed_orders(sandbox, 4)
        await_that(lambda: is_streamed(sandbox), within_s=30)
        assert ".backup" in shell(f"sudo pg_backupcluster {version} main list")

        alerts = MONITORING.blocks("toml")[0]
        shell(f"cat >>{SETTINGS}", stdin=alerts + MAIL_SETTINGS)
        shell(PROCESSES.console_commands()[0])
        await_that(lambda: shell("ls /run/orderwright/watch"), lambda: shell("cat /run/log-*watch*"), within_s=60)

        shell("systemctl disable --now orderwright.target")
        shell("systemctl enable --now orderwright.service")
        await_response("http://127.0.0.1:8080/api/v1/openapi.json", "openapi")
        assert "orderwright@" not in shell("ls /run/units")
