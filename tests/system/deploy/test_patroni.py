"""The Patroni configuration and its installation. `make drill` runs the configuration under faults."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.etcd import find_etcd
from tests.kit.servers.patroni import PROGRAMS, SHIPPED, site_config
from tests.kit.waiting import await_that
from tests.system.deploy.sandbox import Sandbox, unavailable_reason

GUIDE = Page("docs/operations/cluster.md")


def test_configuration_is_valid(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:  # the validator connects to each address
        address, site = f"127.0.0.1:{listener.getsockname()[1]}", site_config(tmp_path, "secret")
        site["etcd3"]["hosts"] = [address]
        site["restapi"]["listen"] = site["postgresql"]["listen"] = address
        (tmp_path / "site.yml").write_text(yaml.safe_dump(site), encoding="utf-8")
        (tmp_path / "patroni.yml").symlink_to(SHIPPED / "patroni.yml")
        command = [PROGRAMS / "patroni", "--validate-config", "--ignore-listen-port", tmp_path]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout + result.stderr) == (0, "")


def test_no_commit_is_acknowledged_without_a_replica() -> None:
    settings = yaml.safe_load((SHIPPED / "patroni.yml").read_text(encoding="utf-8"))["bootstrap"]["dcs"]
    assert settings["synchronous_mode"] is settings["synchronous_mode_strict"] is True
    assert settings["postgresql"]["parameters"]["synchronous_commit"] == "on"


@pytest.mark.night
@pytest.mark.skipif(bool(unavailable_reason()), reason=unavailable_reason())
@pytest.mark.skipif(find_etcd() is None, reason="etcd is not installed")
def test_host_installed_from_the_guide_becomes_the_primary(tmp_path: Path, certificates: Certificates) -> None:
    """The sandbox has its own network without a package index, so Patroni comes from the test environment."""
    install, start = GUIDE.shell_blocks_under("Install Patroni")
    files = (certificates.ca, *certificates.server("pg1", hosts=["pg1", "etcd1", "127.0.0.1"]))
    contents = dict(zip(("ca.crt", "host.crt", "host.key"), map(Path.read_text, files), strict=True))
    with Sandbox(tmp_path) as sandbox:
        sandbox.run_script(f"mkdir /checkout && cp -r {ROOT}/deploy /checkout")
        for name, text in contents.items():
            sandbox.write(f"/checkout/{name}", text)
        sandbox.run_script(f"ln -s {sys.prefix} /opt/patroni; echo '127.0.0.1 pg1 etcd1 etcd2 etcd3' >>/etc/hosts")
        sandbox.run_script(
            "cd /checkout; etcd --listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://etcd1:2379"
            " --cert-file host.crt --key-file host.key --trusted-ca-file ca.crt --client-cert-auth &>etcd.log &"
        )
        offline = [line for line in install.splitlines() if not any(word in line for word in ("apt ", "venv", "pip "))]
        sandbox.run_script("\n".join(["cd /checkout", *offline]))
        sandbox.run_script(
            "sed -i -e 's/10.0.0.1/127.0.0.1/; s/password:$/password: secret/'"
            ' -e "s|/15/|/$(ls /usr/lib/postgresql | tail -1)/|" /etc/patroni/site.yml'
        )
        assert sandbox.run_script("systemd-analyze verify --man=no /etc/systemd/system/patroni.service 2>&1") == ""
        sandbox.run_script(start)
        members = "sudo -u postgres /opt/patroni/bin/patronictl --config-file /etc/patroni list --format tsv"
        await_that(lambda: "Leader\trunning" in sandbox.run_script(members), within_s=90, interval_s=1)
        query = "PGPASSWORD=secret psql --username postgres -Atc 'SHOW max_locks_per_transaction'"
        assert sandbox.run_script(query) == "256\n"
