"""Run the one-server guide in a sandbox."""

import json
import re
import sys
import sysconfig
from pathlib import Path

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.deploy.sandbox import Sandbox

GUIDE = Page("docs/operations/one-server.md")
BACKUP_GUIDE = Page("docs/operations/backup.md")
BACKUP_HOST = "YOUR-BACKUP-HOST:orderwright/"
MONITORING = Page("docs/operations/monitoring.md")
PROCESSES = Page("docs/operations/processes.md")
UPGRADE_GUIDE = Page("docs/operations/upgrade.md")
PROGRAM = "/opt/orderwright/current/bin/orderwright"
RELEASE = "/opt/orderwright/now"
ALARM_SCRIPT = '#!/bin/sh\necho "$1" >>/tmp/alarms\n'
GATEWAY = "http://127.0.0.1:8077"
ORDERWRIGHT = "sudo -u orderwright orderwright"
PROVIDER_URLS = "/run/provider-urls"
CERTIFICATE_AUTHORITY = "/tmp/caddy/pki/authorities/local/root.crt"
LOCAL_CADDY = """{
    admin off
    default_bind 127.0.0.1
    local_certs
    skip_install_trust
    storage file_system /tmp/caddy
}
"""


def prepare(sandbox: Sandbox) -> str:
    """Emulate a fresh Debian after `apt install` and `git clone`. Return the PostgreSQL version.

    The release is this test environment, and the host names resolve to 127.0.0.1.
    """
    sandbox.write("/usr/local/bin/apt", "#!/bin/sh\n")
    sandbox.write("/usr/local/bin/git", "#!/bin/sh\necho now\n")
    sandbox.write("/usr/local/bin/journalctl", '#!/bin/sh\ntail "/run/log-$2"\n')
    sandbox.write("/tmp/alarms", "")
    sandbox.write(PROVIDER_URLS, "")
    sandbox.run_script(f"""
        mkdir -p /opt/orderwright/source
        cp -r {ROOT}/deploy /opt/orderwright/source
        {sys.executable} -m venv --without-pip {RELEASE}
        touch {RELEASE}/complete
        cd {RELEASE}/lib/*/site-packages
        echo 'import site; site.addsitedir("{sysconfig.get_path("purelib")}")' >environment.pth
    """)
    program = f"{RELEASE}/bin/python {Path(sys.executable).with_name('orderwright')}"
    sandbox.write(f"{RELEASE}/bin/orderwright", f'#!/bin/sh\n. {PROVIDER_URLS}\nexec {program} "$@"\n')
    sandbox.write("/etc/caddy/Caddyfile", LOCAL_CADDY + sandbox.run_script("cat /etc/caddy/Caddyfile"))
    sandbox.write("/root/.curlrc", f"cacert = {CERTIFICATE_AUTHORITY}\n")
    version = sandbox.run_script("ls /usr/lib/postgresql | sort -n | tail -n 1").strip()
    sandbox.run_script(f"""
        chmod 666 /tmp/alarms
        echo 127.0.0.1 localhost admin.shop.example orders.shop.example >/etc/hosts
        echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start  # in the sandbox's network, for Caddy
        if [ -e /etc/postgresql/{version}/main ]; then pg_dropcluster {version} main; fi
        pg_createcluster {version} main --port 5432 -- --no-sync
        systemctl start postgresql@{version}-main
        sudo -u postgres psql -c "ALTER SYSTEM SET checkpoint_completion_target = 0"
    """)
    return version


def install_units(sandbox: Sandbox) -> str:
    """Install the units and their scripts, but no schema or settings. Return the PostgreSQL version."""
    version = prepare(sandbox)
    sandbox.run_script("""
        ln -s "$(/opt/orderwright/source/deploy/release.sh)" /opt/orderwright/current
        cp -r /opt/orderwright/source/deploy/systemd/. /etc/systemd/system
        useradd --system orderwright
        mkdir -p /etc/orderwright/code
    """)
    return version


def copy_off_site(sandbox: Sandbox) -> None:
    """Set up the off-site copy, with the directory /srv as its destination."""
    [commands] = BACKUP_GUIDE.shell_blocks_under("Off-site copy")
    sandbox.run_script(commands.replace(BACKUP_HOST, "/srv/"))


def start_fake_providers(sandbox: Sandbox) -> None:
    """Start the Stripe and EasyPost fakes and an SMTP server in the sandbox."""
    module = "tests.system.deploy.fake_providers"
    sandbox.run_script(f"cd {ROOT}; setsid {sys.executable} -m {module} {PROVIDER_URLS} >/run/log-fakes 2>&1 &")
    await_that(
        lambda: sandbox.run_script(f"cat {PROVIDER_URLS}"),
        lambda: sandbox.run_script("cat /run/log-fakes"),
        within_s=60,
    )


def install_separate_processes(sandbox: Sandbox) -> str:
    """Install a server with a unit for each role and simulated services. Return the PostgreSQL version."""
    version = prepare(sandbox)
    simulator = "/opt/orderwright/now/bin/orderwright simulator --port 8077 --ledger /srv/ledger.db"
    sandbox.run_script(f"setsid {simulator} >/dev/null 2>&1 &")
    run_section(sandbox, "Install", version)
    [settings] = GUIDE.shell_blocks_under("Settings")
    sandbox.run_script(settings.replace("orderwright init", f"orderwright init --gateway-url {GATEWAY}"))
    sandbox.write("/etc/orderwright/alarm", ALARM_SCRIPT)
    run_section(sandbox, "Alerts for failed units", version, MONITORING)
    [start] = GUIDE.shell_blocks_under("Start")
    sandbox.run_script(for_version(start.partition(ORDERWRIGHT)[0], version))
    run_section(sandbox, "Use systemd", version, PROCESSES)
    return version


def for_version(script: str, version: str) -> str:
    """Put the installed PostgreSQL version in place of Debian 12's."""
    return re.sub(r"\b15(?=[- /]main)", version, script)


def run_section(sandbox: Sandbox, title: str, version: str, page: Page = GUIDE) -> None:
    """Run the commands in one section of a guide."""
    for block in page.shell_blocks_under(title):
        sandbox.run_script(for_version(block, version))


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
        f"kill -9 -- -$(cat /run/units/pg_receivewal@*) $(head -n 1 {data}/postmaster.pid) && rm -rf {data}/base"
    )


def restore(sandbox: Sandbox, version: str, options: str = "") -> None:
    """Follow the backup guide, up to the start of the services."""
    [command] = BACKUP_GUIDE.shell_blocks_under("Single-server restore")
    sandbox.run_script(for_version(f"{command.strip()} {options}", version).replace(BACKUP_HOST, "/srv/"))
    run_section(sandbox, "Single-server backup", version, BACKUP_GUIDE)
    recover_and_resume(sandbox)


def recover_and_resume(sandbox: Sandbox) -> None:
    """Run the commands of "After a restore", and check that the database waits until the last one."""
    sandbox.run_script("sudo -u orderwright touch /var/lib/orderwright/forgotten.jsonl")
    for block in BACKUP_GUIDE.shell_blocks_under("After a restore"):
        assert is_waiting(sandbox)
        sandbox.run_script(block.replace("orderwright", ORDERWRIGHT))
    assert not is_waiting(sandbox)


def is_waiting(sandbox: Sandbox) -> bool:
    findings = json.loads(sandbox.run_script(f"{ORDERWRIGHT} doctor --json || true"))
    return any((finding["check"], finding["state"]) == ("restore", "fail") for finding in findings)


def written_directories(sandbox: Sandbox) -> set[str]:
    """Return the directories that the roles wrote to. Their units allow only the state directory."""
    user = int(sandbox.run_script("id -u orderwright"))
    files = [file for file in sandbox.changed.rglob("*") if file.is_file() and file.lstat().st_uid == user]
    return {str(Path("/", file.relative_to(sandbox.changed)).parent) for file in files}
