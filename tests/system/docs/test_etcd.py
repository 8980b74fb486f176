"""Check the etcd settings and run the etcd procedures in `docs/operations/cluster.md`."""

import json
import os
import re
import shlex
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from typer.testing import CliRunner

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap.coordination import etcd
from orderwright.entrypoints.cli.registry import app
from tests.kit.docs.page import Page, run, run_script
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_ports
from tests.kit.waiting import await_that

PAGE = Page("docs/operations/cluster.md")


def test_example_settings_create_an_etcd_client(tmp_path: Path) -> None:
    _cluster, block = PAGE.blocks("ini")
    environment = dict(line.split("=", 1) for line in block.splitlines())
    settings, origins = load(environment=environment, file=None)
    assert [name for name, origin in origins.items() if origin == "environment"] == [
        name.removeprefix("ORDERWRIGHT_").lower() for name in environment
    ]
    without_files = settings.model_copy(update={"etcd_ca": None, "etcd_cert": None, "etcd_key": None})
    etcd(without_files).close()


def test_documented_commands_exist() -> None:
    commands = re.findall(r"^orderwright (\w+) (\w+)(.*)$", "".join(PAGE.blocks("sh")), re.MULTILINE)
    assert len(commands) == 2
    for group, name, arguments in commands:
        result = CliRunner().invoke(app, [group, name, "--help"], env={"COLUMNS": "200", "TERM": "dumb"})
        assert result.exit_code == 0, f"{group} {name}"
        assert all(option in result.output for option in re.findall(r"--\w+", arguments))


@pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed (Debian: apt install etcd-server)")
def test_documented_etcd_flags_exist() -> None:
    (start,) = [block for block in PAGE.blocks("sh") if block.startswith("etcd --name")]
    etcd_help = subprocess.run(["etcd", "--help"], capture_output=True, text=True, check=False, timeout=30)
    flags = re.findall(r" (--[a-z-]+)", start)
    assert len(flags) > 15
    assert [flag for flag in flags if f"{flag} " not in etcd_help.stdout + etcd_help.stderr] == []


@pytest.fixture
def documented_cluster(tmp_path, certificates):
    """Start three members with the documented command, on local ports. Yield their client addresses."""
    if not (shutil.which("etcd") and shutil.which("etcdctl")):
        pytest.skip("etcd is not installed (Debian: apt install etcd-server etcd-client)")
    files = [certificates.ca, *certificates.server("etcd"), *certificates.client("orderwright")]
    for file, name in zip(
        files, ("ca.crt", "server.crt", "server.key", "etcd-client.crt", "etcd-client.key"), strict=True
    ):
        shutil.copy(file, tmp_path / name)
    shutil.copy(certificates.ca, tmp_path / "etcd-ca.crt")
    hosts = [f"etcd{number}:{port}" for port in (2379, 2380) for number in (1, 2, 3)]
    addresses = {host: f"127.0.0.1:{port}" for host, port in zip(hosts, reserve_ports(6), strict=True)}
    [start] = PAGE.shell_blocks_under("etcd")
    with ExitStack() as members:
        for name in ("etcd1", "etcd2", "etcd3"):
            command = re.sub(r"(--name |urls https://)(etcd1|10\.0\.0\.1)", rf"\g<1>{name}", start.replace("\\\n", ""))
            command = re.sub(r"etcd\d:\d+", lambda host: addresses[host[0]], command)
            member = subprocess.Popen(
                shlex.split(command.replace("/var/lib/etcd/orderwright", name)),
                cwd=tmp_path,
                env={"PATH": os.environ["PATH"], "ETCD_QUOTA_BACKEND_BYTES": str(2**21)},
                stderr=subprocess.DEVNULL,
            )
            members.enter_context(member)
            members.callback(member.kill)
        yield {host: addresses[host] for host in hosts[:3]}


@pytest.mark.night
def test_an_installation_moves_to_etcd_survives_full_storage_and_moves_back(tmp_path, database, documented_cluster):
    _cluster, block = PAGE.blocks("ini")
    block = re.sub(r"etcd\d:\d+", lambda host: documented_cluster[host[0]], block).replace("/etc/orderwright/", "")
    with_etcd = dict(line.split("=", 1) for line in block.splitlines())
    program = Program(tmp_path, {"DATABASE_URL": database})
    etcdctl = {
        "ETCDCTL_ENDPOINTS": f"https://{documented_cluster['etcd1:2379']}",
        "ETCDCTL_CACERT": "etcd-ca.crt",
        "ETCDCTL_CERT": "etcd-client.crt",
        "ETCDCTL_KEY": "etcd-client.key",
    }

    def shell(script):
        return run_script(script, tmp_path, DATABASE_URL=database, **with_etcd, **etcdctl).stdout

    def migrate(source, target, batch):
        run(program, f"settings set batch={batch} --reason tuning", **source)
        saved = run(program, "settings get batch --json", **source).json()["value"]
        with program.running("projector", **target) as projector:
            run(program, f"settings set batch={saved} --reason migrated", **target)
            run(program, f"stock receive MAIN TEA 1 --delivery D-{batch}", **target)
            run(program, "projections wait stock_levels", **target)
            assert projector.stop().code == 0
        assert run(program, "settings get batch --json", **target).json()["value"] == batch

    await_that(lambda: program.call("settings", "history", **with_etcd).code == 0, within_s=60)
    migrate({}, with_etcd, 17)
    monitor, back_up, _restore = PAGE.shell_blocks_under("Operate etcd")
    doctor, leases = monitor.splitlines()
    report = run(program, f"{doctor} --json", code=1, **with_etcd)  # the server is not durable
    assert "3 of 3 members reachable" in report.out
    shell(leases)
    shell(back_up)
    assert (tmp_path / "orderwright.snapshot").stat().st_size

    shell("while head -c 500000 /dev/zero | etcdctl put filler; do true; done")
    findings = run(program, f"{doctor} --json", code=1, **with_etcd).json()
    [alarm] = [finding for finding in findings if "NOSPACE" in finding["why"]]
    revision = json.loads(shell("etcdctl del filler -w json"))["header"]["revision"]
    shell("\n".join(re.findall(r"`(etcdctl .*?)`", alarm["fix"])).replace("REVISION", str(revision)))
    migrate(with_etcd, {}, 18)
    assert run(program, "stock show --json").json()[0]["on_hand"] == 2
