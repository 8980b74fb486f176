"""Simulate network partitions between cluster members on one machine.

Each member advertises the address of a listener in this process. The listener passes each connection to the `Proxy` for
that pair of members. It identifies the caller by finding the socket's owner in /proc, which works for any protocol,
including TLS.

    links = Links([2380, 2381, 2382], pids_of=lambda number: ...)  # member i advertises links.ports[i]
    links.cut_off(0)  # block traffic to and from member 0 without closing connections
    links.heal(0)
"""

import socket
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from tests.kit.faults.proxy import Proxy
from tests.kit.servers.ports import close_listener

ADDRESS_COLUMNS = slice(1, 3)  # local and remote, in /proc/net/tcp
INODE_COLUMN = 9
LOOKUP_ATTEMPTS = 3  # /proc/net/tcp can skip a socket while others open or close


class Links:
    """Proxied links between all members. `pids_of` returns the PIDs of a member's running processes.

    With `short_lived`, callers are identified only while a member is isolated, because the lookup is slow on a busy
    machine. An isolation then affects only new connections and those to the isolated member.
    """

    def __init__(
        self, targets: Sequence[int], pids_of: Callable[[int], Sequence[int]], *, short_lived: bool = False
    ) -> None:
        self._pids_of = pids_of
        self._short_lived = short_lived
        self._members = range(len(targets))
        self._listeners = [socket.create_server(("127.0.0.1", 0), backlog=100) for _ in targets]
        self._proxies = {
            (caller, callee): Proxy("127.0.0.1", targets[callee])
            for caller in self._members
            for callee in self._members
        }
        self._isolated: set[int] = set()
        for number in self._members:
            threading.Thread(target=self._accept, args=(number,), name=f"listener-{number}", daemon=True).start()

    @property
    def ports(self) -> list[int]:
        """The ports that members advertise to each other."""
        return [listener.getsockname()[1] for listener in self._listeners]

    def cut_off(self, member: int) -> None:
        """Isolate a member from all others."""
        self._isolated.add(member)
        for pair, proxy in self._proxies.items():
            if member in pair:
                proxy.blackhole()

    def heal(self, member: int) -> None:
        """Reconnect a member to all members that are not isolated."""
        self._isolated.discard(member)
        for pair, proxy in self._proxies.items():
            if member in pair and not self._isolated & set(pair):
                proxy.heal()

    def close(self) -> None:
        for listener in self._listeners:
            close_listener(listener)
        for proxy in self._proxies.values():
            proxy.close()

    def _accept(self, callee: int) -> None:
        while True:
            try:
                client, (_, port) = self._listeners[callee].accept()
            except OSError:
                return
            if self._short_lived and not self._isolated:
                self._proxies[callee, callee].adopt(client)
            else:
                threading.Thread(target=self._route, args=(client, port, callee), daemon=True).start()

    def _route(self, client: socket.socket, port: int, callee: int) -> None:
        caller = self._identify_caller(port, client.getsockname()[1], callee)
        if caller is None:
            client.close()
        else:
            self._proxies[caller, callee].adopt(client)

    def _identify_caller(self, port: int, remote_port: int, callee: int) -> int | None:
        socket_name = f"socket:[{_inode_of(port, remote_port)}]"
        for number in self._members:
            if number != callee and any(socket_name in _files_of(pid) for pid in self._pids_of(number)):
                return number
        return None


def _inode_of(port: int, remote_port: int) -> str:
    """Return the inode of a connection's socket. Connections to different servers can share a local port."""
    addresses = [f"0100007F:{port:04X}", f"0100007F:{remote_port:04X}"]
    for _ in range(LOOKUP_ATTEMPTS):
        for line in Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()[1:]:
            fields = line.split()
            if fields[ADDRESS_COLUMNS] == addresses:
                return fields[INODE_COLUMN]
    return ""


def _files_of(pid: int) -> set[str]:
    files: set[str] = set()
    with suppress(OSError):
        for entry in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(OSError):
                files.add(str(entry.readlink()))
    return files
