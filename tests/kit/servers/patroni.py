"""Three PostgreSQL hosts on 127.0.0.1 that run `deploy/patroni`, with fault injection.

    cluster = PatroniCluster(directory, etcd)  # etcd must use TLS
    cluster.start()
    host = cluster.primary()
    host.kill(); host.start()      # Patroni and PostgreSQL
    host.freeze(); host.thaw()
    host.cut_off(); host.heal()    # from etcd, the other hosts and clients
    host.kill_postgres()           # Patroni keeps running

Each host uses `patroni.yml` unchanged, and `site.yml` with its own addresses, paths and passwords.
"""

import os
import secrets
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import psycopg
import yaml
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.embedded.os_account import choose_account
from tests.kit.faults import signals
from tests.kit.faults.network_partitions import Links
from tests.kit.faults.proxy import Proxy
from tests.kit.paths import ROOT
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

SHIPPED = ROOT / "deploy" / "patroni"
PROGRAMS = Path(sys.executable).parent
SIZE = 3
START_TIMEOUT_S = 180.0
COMMAND_TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.5
REPLICAS = "SELECT application_name, sync_state FROM pg_stat_replication WHERE state = 'streaming'"


def site_config(folder: Path, password: str) -> dict[str, Any]:
    """Return the shipped `site.yml` with its passwords set and its files in `folder`."""
    text = (SHIPPED / "site.yml").read_text(encoding="utf-8").replace("password:\n", f"password: '{password}'\n")
    for directory in ("/etc/patroni", "/var/lib/postgresql", "/run/postgresql"):
        text = text.replace(directory, str(folder))
    site: dict[str, Any] = yaml.safe_load(text)
    site["postgresql"]["bin_dir"] = str(find_binaries().directory)
    return site


class PatroniHost:
    """Patroni and its PostgreSQL server. All their network connections go through proxies."""

    def __init__(self, cluster: "PatroniCluster", number: int, folder: Path) -> None:
        self._cluster = cluster
        self._number = number
        self.name = f"pg{number + 1}"
        self.folder = folder.resolve() / self.name
        self.log = folder / f"{self.name}.txt"
        self.port, self.api_port = reserve_port(), reserve_port()
        self.clients = Proxy("127.0.0.1", self.port)
        self._etcd = [Proxy("127.0.0.1", member.port) for member in cluster.etcd.members]
        self._account = choose_account(self.folder / "orderwright")
        self._patroni: subprocess.Popen[bytes] | None = None

    def install(self) -> None:
        """Write the configuration and certificates."""
        cluster, certificates = self._cluster, self._cluster.certificates
        self.folder.mkdir(parents=True)
        files = (SHIPPED / "patroni.yml", certificates.ca, *certificates.server(self.name))
        for source, name in zip(files, ("patroni.yml", "ca.crt", "host.crt", "host.key"), strict=True):
            shutil.copy(source, self.folder / name)
        site = site_config(self.folder, cluster.password) | {"name": self.name}
        # Without `use_proxies`, Patroni would switch to the addresses that the etcd members advertise.
        site["etcd3"] |= {"hosts": [f"127.0.0.1:{proxy.port}" for proxy in self._etcd], "use_proxies": True}
        for section, port, links in (
            ("postgresql", self.port, cluster.database_links),
            ("restapi", self.api_port, cluster.api_links),
        ):
            site[section] |= {
                "listen": f"127.0.0.1:{port}",
                "connect_address": f"127.0.0.1:{links.ports[self._number]}",
            }
        site["watchdog"] = {"mode": "off"}  # a watchdog device would reboot this machine when a host is frozen
        (self.folder / "site.yml").write_text(yaml.safe_dump(site), encoding="utf-8")
        for path in (self.folder, *self.folder.iterdir()):
            self._account.chown(path)

    def start(self) -> None:
        """Start Patroni without waiting for it."""
        with self.log.open("ab") as log:
            self._patroni = subprocess.Popen(
                self._account.command(PROGRAMS / "patroni", self.folder),
                env={"PATH": os.defpath, "HOME": str(self.folder), "LC_ALL": "C.UTF-8"},
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                **self._account.process_options(),
            )

    def patroni_pids(self) -> list[int]:
        return [] if self._patroni is None else [self._patroni.pid]

    def processes(self) -> list[int]:
        """Return the PIDs of Patroni and all that it started, identified by their working directory.

        Patroni detaches PostgreSQL, so the process tree does not show them.
        """
        pids = []
        for pid in filter(str.isdigit, os.listdir("/proc")):  # noqa: PTH208 - pathlib is too slow for every connection
            with suppress(OSError):
                if f"{os.readlink(f'/proc/{pid}/cwd')}/".startswith(f"{self.folder}/"):  # noqa: PTH115
                    pids.append(int(pid))
        return pids

    def kill(self) -> None:
        """Kill all processes. They are stopped first, so that none can react to the death of another."""
        while pids := self.processes():
            signals.freeze(pids)
            for pid in pids:
                signals.kill(pid)
        if self._patroni is not None:
            self._patroni.wait(COMMAND_TIMEOUT_S)

    def kill_postgres(self) -> None:
        """Kill the postmaster. Its children exit when they notice."""
        signals.kill(int((self.folder / "orderwright" / "postmaster.pid").read_text(encoding="utf-8").split()[0]))

    def freeze(self) -> None:
        for _ in range(2):  # the second pass stops the processes that started during the first
            signals.freeze(self.processes())

    def thaw(self) -> None:
        signals.thaw(self.processes())

    def cut_off(self) -> None:
        """Isolate the host from etcd, the other hosts and clients."""
        self.cut_off_from_peers()
        self.clients.blackhole()

    def cut_off_from_peers(self) -> None:
        """Isolate the host from etcd and the other hosts, but not from clients."""
        for links in (self._cluster.database_links, self._cluster.api_links):
            links.cut_off(self._number)
        for proxy in self._etcd:
            proxy.blackhole()

    def heal(self) -> None:
        for links in (self._cluster.database_links, self._cluster.api_links):
            links.heal(self._number)
        for proxy in (*self._etcd, self.clients):
            proxy.heal()

    def close(self) -> None:
        self.kill()
        for proxy in (*self._etcd, self.clients):
            proxy.close()

    def replicas(self) -> dict[str, str]:
        """Return the `sync_state` of each replica that streams from this host, by name."""
        try:
            with psycopg.connect(
                host=str(self.folder),
                port=self.port,
                user="postgres",
                password=self._cluster.password,
                connect_timeout=3,
            ) as connection:
                return dict(connection.execute(REPLICAS).fetchall())
        except psycopg.OperationalError:
            return {}

    def run(self, script: str, **environment: str) -> str:
        """Run shell commands from the manual as this host's administrator, and return their output."""
        for path, replacement in (("/opt/patroni/bin", PROGRAMS), ("/etc/patroni", self.folder)):
            script = script.replace(path, str(replacement))
        result = subprocess.run(
            ["bash", "-euc", script],
            env={
                "PATH": f"{find_binaries().directory}{os.pathsep}{os.defpath}",
                "LC_ALL": "C.UTF-8",
                "PGHOST": str(self.folder),
                "PGPORT": str(self.port),
                "PGPASSWORD": self._cluster.password,
                **environment,
            },
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout


class PatroniCluster:
    """A primary, a synchronous replica and an asynchronous replica."""

    def __init__(self, folder: Path, etcd: EtcdCluster) -> None:
        assert etcd.certificates is not None, "the shipped configuration requires TLS for etcd"
        self.etcd = etcd
        self.certificates = etcd.certificates
        self.password = secrets.token_hex(16)
        self.hosts = [PatroniHost(self, number, folder) for number in range(SIZE)]
        self.database_links = Links([host.port for host in self.hosts], lambda number: self.hosts[number].processes())
        self.api_links = Links(
            [host.api_port for host in self.hosts], lambda number: self.hosts[number].patroni_pids(), short_lived=True
        )

    @property
    def dsn(self) -> str:
        """A DSN that lists all hosts, for the role and database that the manual creates."""
        return make_conninfo(
            host=",".join("127.0.0.1" for _ in self.hosts),
            port=",".join(str(host.clients.port) for host in self.hosts),
            dbname="orderwright",
            user="orderwright",
            password=self.password,
            sslmode="verify-full",
            sslrootcert=str(self.certificates.ca),
            target_session_attrs="read-write",
        )

    def start(self) -> None:
        """Start all hosts and wait until both replicas are streaming."""
        for host in self.hosts:
            host.install()
            host.start()
        self.primary()

    def stop(self) -> None:
        for host in self.hosts:
            host.close()
        self.database_links.close()
        self.api_links.close()

    def is_healthy(self) -> bool:
        """Return whether two replicas stream from the primary, one of them synchronously."""
        return self._find_primary() is not None

    def primary(self) -> PatroniHost:
        """Wait until the cluster is healthy and return its primary."""
        found: list[PatroniHost | None] = []

        def is_found() -> bool:
            found.append(self._find_primary())
            return found[-1] is not None

        await_that(is_found, self._log_tails, within_s=START_TIMEOUT_S, interval_s=POLL_INTERVAL_S)
        assert found[-1] is not None
        return found[-1]

    def synchronous_replica(self) -> PatroniHost:
        states = self.primary().replicas()
        return next(host for host in self.hosts if states.get(host.name) == "sync")

    def _find_primary(self) -> PatroniHost | None:
        return next((host for host in self.hosts if sorted(host.replicas().values()) == ["async", "sync"]), None)

    def _log_tails(self) -> str:
        return "\n".join(f"{host.name}:\n{host.log.read_text(errors='replace')[-2000:]}" for host in self.hosts)
