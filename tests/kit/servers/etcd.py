"""A private etcd cluster on 127.0.0.1 with fault injection.

    cluster = EtcdCluster(directory)  # tls=True requires client certificates
    url = cluster.start()             # etcd://127.0.0.1:2001,127.0.0.1:2002,127.0.0.1:2003
    member = cluster.leader()
    member.kill(); member.start()     # crash, then restart with the same data
    member.freeze(); member.thaw()    # suspend; connections stay open
    member.cut_off(); member.heal()   # isolate from peers, but not from clients
    cluster.wipe()                    # delete all data, keep the addresses
    cluster.snapshot(file); cluster.restore(file)

Peer traffic goes through `tests.kit.faults.network_partitions`; clients connect directly. Data is stored in /dev/shm
if there is space, which survives a killed process and avoids disk contention between tests.
"""

import json
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import urllib.request
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest

from tests.kit.faults import signals
from tests.kit.faults.network_partitions import Links
from tests.kit.retryable_failures import ServerStartError
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import comes_true

START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 15.0
REQUEST_TIMEOUT_S = 1.0
SHARED_MEMORY, MIN_FREE_BYTES = Path("/dev/shm"), 2 * 1024**3


def find_etcd() -> str | None:
    """Return the path of `etcd`, or None if it is not installed."""
    return shutil.which("etcd")


def find_etcdctl() -> str | None:
    """Return the path of `etcdctl`, or None if it is not installed."""
    return shutil.which("etcdctl")


def _data_parent(folder: Path) -> Path:
    """Prefer /dev/shm if it has enough space. Each member preallocates 64 MB at a time."""
    if (
        SHARED_MEMORY.is_dir()
        and os.access(SHARED_MEMORY, os.W_OK)
        and shutil.disk_usage(SHARED_MEMORY).free > MIN_FREE_BYTES
    ):
        return SHARED_MEMORY
    return folder


def _etcdctl(*arguments: str, stdin: str = "") -> None:
    result = subprocess.run(
        ["etcdctl", *arguments],
        env={"PATH": "/usr/bin:/bin", "ETCDCTL_API": "3"},
        input=stdin,
        capture_output=True,
        text=True,
        check=False,
        timeout=START_TIMEOUT_S,
    )
    assert result.returncode == 0, result.stdout + result.stderr


class EtcdMember:
    """One etcd process in an `EtcdCluster`."""

    def __init__(self, cluster: "EtcdCluster", number: int, folder: Path) -> None:
        self._cluster = cluster
        self._folder = folder
        self.number = number
        self.name = f"member{number}"
        self._data = cluster.data / self.name
        self.port, self.peer_port = reserve_port(), reserve_port()
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def address(self) -> str:
        """The address for client connections."""
        return f"127.0.0.1:{self.port}"

    @property
    def pid(self) -> int | None:
        return None if self.process is None else self.process.pid

    @property
    def pids(self) -> list[int]:
        return [] if (process := self.process) is None else [process.pid]

    def start(self) -> None:
        """Start without waiting, because a member cannot serve until there is a quorum."""
        assert self.process is None, "the member is already running"
        with (self._folder / f"{self.name}.log").open("ab") as log:
            self.process = subprocess.Popen(
                ["etcd", *self._arguments()],
                env={"PATH": "/usr/bin:/bin", "HOME": str(self._folder)},
                cwd=self._folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def restart_if_exited(self) -> None:
        """Restart the member if it exited, as it does when an outgoing connection briefly occupies its port."""
        if self.process is not None and self.process.poll() is not None:
            self.process = None
            self.start()

    def stop(self) -> None:
        self._terminate(signal.SIGTERM)

    def kill(self) -> None:
        """Send SIGKILL. `start` restarts the member with its data."""
        self._terminate(signal.SIGKILL)

    def freeze(self) -> None:
        assert self.process is not None
        signals.freeze([self.process.pid])

    def thaw(self) -> None:
        assert self.process is not None
        signals.thaw([self.process.pid])

    def cut_off(self) -> None:
        """Isolate the member from its peers, but not from clients."""
        self._cluster.links.cut_off(self.number)

    def heal(self) -> None:
        self._cluster.links.heal(self.number)

    def delete_data(self) -> None:
        """Delete the data of a stopped member."""
        shutil.rmtree(self._data, ignore_errors=True)

    def restore(self, snapshot: Path) -> None:
        """Replace the data of a stopped member with a snapshot."""
        self.delete_data()
        prefixes = ("--name=", "--data-dir=", "--initial-")
        _etcdctl("snapshot", "restore", str(snapshot), *(arg for arg in self._arguments() if arg.startswith(prefixes)))

    def status(self) -> dict[str, Any] | None:
        """Return the member's status, or None if it does not respond in time."""
        try:
            return self._cluster.request(self, "/v3/maintenance/status", {})
        except (OSError, ValueError):
            return None

    def log_tail(self) -> str:
        log = self._folder / f"{self.name}.log"
        return log.read_text(errors="replace")[-2000:] if log.exists() else ""

    def _terminate(self, number: signal.Signals) -> None:
        if self.process is None:
            return
        signals.send(self.process.pid, signal.SIGCONT)
        signals.send(self.process.pid, number)
        try:
            self.process.wait(timeout=STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait(timeout=STOP_TIMEOUT_S)
        self.process = None

    def _arguments(self) -> list[str]:
        scheme, cluster = self._cluster.scheme, self._cluster
        peer_urls = [f"{scheme}://127.0.0.1:{port}" for port in cluster.links.ports]
        return [
            f"--name={self.name}",
            f"--data-dir={self._data}",
            f"--listen-client-urls={scheme}://{self.address}",
            f"--advertise-client-urls={scheme}://{self.address}",
            f"--listen-peer-urls={scheme}://127.0.0.1:{self.peer_port}",
            f"--initial-advertise-peer-urls={peer_urls[self.number]}",
            f"--initial-cluster={','.join(f'member{number}={url}' for number, url in enumerate(peer_urls))}",
            f"--initial-cluster-token={cluster.token}",
            "--pre-vote=true",
            "--bcrypt-cost=4",
            "--logger=zap",
            "--log-level=warn",
            *cluster.tls_arguments(),
        ]


class EtcdCluster:
    """A cluster of `size` members that are started and stopped together."""

    def __init__(self, folder: Path, *, tls: bool = False, size: int = 3) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.token = folder.name
        self.scheme = "https" if tls else "http"
        self.data = Path(tempfile.mkdtemp(prefix="orderwright-etcd-", dir=_data_parent(folder)))
        self.members = [EtcdMember(self, number, folder) for number in range(size)]
        self.links = Links([member.peer_port for member in self.members], lambda number: self.members[number].pids)
        self.certificates = Certificates(folder / "certificates") if tls else None

    @property
    def url(self) -> str:
        """The product's `coordination_url`."""
        addresses = ",".join(member.address for member in self.members)
        return f"etcd{'s' if self.certificates else ''}://{addresses}"

    @property
    def ca(self) -> Path | None:
        return self.certificates.ca if self.certificates else None

    def client(self, name: str = "orderwright") -> tuple[Path, Path] | tuple[None, None]:
        """Return a client certificate and key, or (None, None) without TLS."""
        return self.certificates.client(name) if self.certificates else (None, None)

    def start(self) -> str:
        """Start all stopped members, wait for a leader and return the URL."""
        for member in self.members:
            if member.process is None:
                member.start()
        self.leader()
        return self.url

    def stop(self) -> None:
        """Stop all members, close their links and delete their data."""
        self._kill_all()
        self.links.close()
        shutil.rmtree(self.data, ignore_errors=True)

    def recover(self) -> None:
        """Revert all faults and wait until all members agree on a leader."""
        for member in self.members:
            member.heal()
            if member.process is None:
                member.start()
            member.thaw()
        self._wait_for_leader(len(self.members))

    def wipe(self) -> None:
        """Restart the cluster without data."""
        self._kill_all()
        for member in self.members:
            member.delete_data()
        self.start()

    def snapshot(self, file: Path) -> None:
        """Save a snapshot. Not supported with TLS."""
        _etcdctl("snapshot", "save", str(file), f"--endpoints={self.leader().address}")

    def restore(self, snapshot: Path) -> None:
        """Restore every member from the snapshot into an empty directory, as the etcd manual describes."""
        self._kill_all()
        for member in self.members:
            member.restore(snapshot)
        self.start()

    def enable_authentication(self, user: str, password: str, prefix: str) -> None:
        """Require a password, and give the user a role of the same name for the prefix. Not supported with TLS."""
        for command in (
            "user add root:root",
            "user grant-role root root",
            f"user add {user}:{password}",
            f"role add {user}",
            f"role grant-permission {user} --prefix readwrite {prefix}",
            f"user grant-role {user} {user}",
            "auth enable",
        ):
            _etcdctl(*command.split(), f"--endpoints={self.members[0].address}")

    def as_root(self, command: str, stdin: str = "") -> None:
        """Run an `etcdctl` command after `enable_authentication`."""
        _etcdctl(*command.split(), "--user=root:root", f"--endpoints={self.members[0].address}", stdin=stdin)

    @contextmanager
    def alarm(self, name: str) -> Iterator[None]:
        """Keep the alarm NOSPACE or CORRUPT active while the block runs."""
        leader = self.leader()
        member_id = self.request(leader, "/v3/maintenance/status", {})["header"]["member_id"]
        alarm = {"memberID": member_id, "alarm": name}
        self.request(leader, "/v3/maintenance/alarm", {"action": "ACTIVATE", **alarm})
        try:
            yield
        finally:
            self.request(leader, "/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})

    def leader(self) -> EtcdMember:
        """Return the leader that a majority reports."""
        return self._wait_for_leader(len(self.members) // 2 + 1)

    def followers(self) -> list[EtcdMember]:
        leader = self.leader()
        return [member for member in self.members if member is not leader]

    def tls_arguments(self) -> list[str]:
        if self.certificates is None:
            return []
        certificate, key = self.certificates.server("etcd")
        pairs = {"cert-file": certificate, "key-file": key, "trusted-ca-file": self.certificates.ca}
        return [
            *(f"--{name}={path}" for name, path in pairs.items()),
            *(f"--peer-{name}={path}" for name, path in pairs.items()),
            "--client-cert-auth=true",
            "--peer-client-cert-auth=true",
        ]

    def request(self, member: EtcdMember, path: str, body: dict[str, Any]) -> dict[str, Any]:
        """Send a request to one member without the product's client. Raise `OSError` or `ValueError` on failure."""
        request = urllib.request.Request(f"{self.scheme}://{member.address}{path}", data=json.dumps(body).encode())
        with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S, context=self._context()) as response:
            payload: dict[str, Any] = json.loads(response.read())
        return payload

    def _context(self) -> ssl.SSLContext | None:
        if self.certificates is None:
            return None
        context = ssl.create_default_context(cafile=self.certificates.ca)
        context.load_cert_chain(*self.certificates.client("observer"))
        return context

    def _wait_for_leader(self, min_votes: int) -> EtcdMember:
        leaders: list[EtcdMember] = []
        if not comes_true(partial(self._find_leader, min_votes, leaders), within_s=START_TIMEOUT_S):
            raise ServerStartError("etcd has no leader:\n" + "\n".join(member.log_tail() for member in self.members))
        return leaders[-1]

    def _find_leader(self, min_votes: int, leaders: list[EtcdMember]) -> bool:
        """Return whether `min_votes` members report the same responsive leader, and store it in `leaders`."""
        for member in self.members:
            member.restart_if_exited()
        running = [member for member in self.members if member.process is not None]
        responses = {member.number: response for member in running if (response := member.status())}
        votes = Counter(response["leader"] for response in responses.values() if response.get("leader", "0") != "0")
        leader, count = max(votes.items(), key=itemgetter(1), default=("", 0))
        leaders[:] = [self.members[n] for n, response in responses.items() if response["header"]["member_id"] == leader]
        return count >= min_votes and bool(leaders)

    def _kill_all(self) -> None:
        for member in self.members:
            member.kill()


REQUIRE_ETCD = "ORDERWRIGHT_TEST_REQUIRE_ETCD"


def require_etcd() -> None:
    """If etcd is missing, skip the test, or fail it if etcd is required."""
    if find_etcd() is None and os.environ.get(REQUIRE_ETCD) == "1":
        pytest.fail(f"etcd is not installed, but {REQUIRE_ETCD}=1", pytrace=False)
    if find_etcd() is None:
        pytest.skip("etcd is not installed (Debian: apt install etcd-server)")
