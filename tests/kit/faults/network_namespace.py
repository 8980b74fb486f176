"""Simulate packet loss with a network namespace, a veth pair and iptables.

The kernel still acknowledges packets sent to a stalled proxy, so only real packet loss exercises TCP timeouts. Requires
root, `ip` and `iptables`.

    with NetworkNamespace() as namespace:
        namespace.bridge(5432)                      # make 127.0.0.1:5432 reachable from inside
        command = [*namespace.prefix, "psql", ...]  # or pass namespace.environment to the fork server
        namespace.drop_packets(); namespace.heal()
"""

import ctypes
import os
import shutil
import subprocess
from itertools import count
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.kit.faults.proxy import Proxy

NAMESPACE_ENV = "TEST_NETWORK"
PATH = "/usr/sbin:/sbin:/usr/bin:/bin"
CLONE_NEWNET = 0x40000000
_numbers = count(1)


def skip_reason() -> str:
    """Return the reason a network namespace cannot be created here, or an empty string."""
    if os.geteuid() != 0:
        return "only root can make a network namespace"
    for program in ("ip", "iptables"):
        if shutil.which(program, path=PATH) is None:
            return f"{program} is not installed"
    name = f"ow-probe-{os.getpid()}"
    if subprocess.run(["ip", "netns", "add", name], capture_output=True, check=False, timeout=10).returncode != 0:
        return "this system does not support network namespaces"
    _run("ip", "netns", "del", name)
    return ""


def enter(name: str) -> None:
    """Move this process into the namespace. The process must be single-threaded."""
    with Path(f"/var/run/netns/{name}").open("rb") as namespace:
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.setns(namespace.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"the namespace {name} cannot be entered")


class NetworkNamespace:
    """A network namespace whose processes can reach only the bridged ports."""

    def __init__(self) -> None:
        number = next(_numbers)
        self.name = f"ow-{os.getpid()}-{number}"
        subnet = os.getpid() % 250
        self._host_ip = f"10.213.{subnet}.{4 * number + 1}"
        self._namespace_ip = f"10.213.{subnet}.{4 * number + 2}"
        self._veth = f"ow{os.getpid()}.{number}"[:13]
        self._proxies: list[Proxy] = []

    @property
    def environment(self) -> dict[str, str]:
        """Environment variables that make a fork server child enter this namespace."""
        return {NAMESPACE_ENV: self.name}

    @property
    def prefix(self) -> list[str]:
        """The prefix that runs a command in this namespace."""
        return ["ip", "netns", "exec", self.name]

    @property
    def _nat(self) -> list[str]:
        return [*self.prefix, "iptables", "-t", "nat"]

    def __enter__(self) -> Self:
        _run("ip", "netns", "add", self.name)
        try:
            _run("ip", "link", "add", self._veth, "type", "veth", "peer", "name", "eth0", "netns", self.name)
            _run("ip", "addr", "add", f"{self._host_ip}/30", "dev", self._veth)
            _run("ip", "link", "set", self._veth, "up")
            _run(*self.prefix, "ip", "addr", "add", f"{self._namespace_ip}/30", "dev", "eth0")
            for device in ("lo", "eth0"):
                _run(*self.prefix, "ip", "link", "set", device, "up")
            _run(*self.prefix, "sysctl", "-w", "net.ipv4.conf.all.route_localnet=1")
            _run(*self._nat, "-A", "POSTROUTING", "-o", "eth0", "-j", "MASQUERADE")
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def bridge(self, *ports: int) -> None:
        """Forward these ports from the namespace's 127.0.0.1 to the host's."""
        for port in ports:
            proxy = Proxy("127.0.0.1", port, listen=self._host_ip)
            self._proxies.append(proxy)
            destination = ["-d", "127.0.0.1", "-p", "tcp", "--dport", str(port)]
            _run(
                *self._nat,
                "-A",
                "OUTPUT",
                *destination,
                "-j",
                "DNAT",
                "--to-destination",
                f"{self._host_ip}:{proxy.port}",
            )

    def drop_packets(self) -> None:
        """Silently drop all packets in both directions."""
        for chain in ("INPUT", "OUTPUT"):
            _run(*self.prefix, "iptables", "-A", chain, "-j", "DROP")

    def heal(self) -> None:
        _run(*self.prefix, "iptables", "-F")

    def close(self) -> None:
        """Close the proxies and delete the veth pair and the namespace."""
        for proxy in self._proxies:
            proxy.close()
        _run("ip", "link", "del", self._veth, check=False)
        _run("ip", "netns", "del", self.name, check=False)


def _run(*command: str, check: bool = True) -> None:
    subprocess.run(command, check=check, capture_output=True, timeout=20, env={**os.environ, "PATH": PATH})
