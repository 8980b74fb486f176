"""Reserve TCP ports for servers that tests stop and restart.

While a server is down, the kernel could assign its port to an outgoing connection and block the restart. Reserved ports
are therefore below the ephemeral range. A file lock, held until the process exits, keeps other test processes from
choosing the same port.
"""

import fcntl
import os
import secrets
import socket
import tempfile
from contextlib import suppress
from pathlib import Path

MIN_PORT = 10_000
EPHEMERAL_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
DEFAULT_PORT_LIMIT = 32_000
ATTEMPTS = 1_000

_lock_files: list[int] = []  # descriptors that stay open and locked until the process exits


def reserve_port() -> int:
    """Reserve and return a free port on 127.0.0.1."""
    return reserve_ports(1)[0]


def reserve_ports(count: int) -> range:
    """Reserve and return consecutive free ports on 127.0.0.1."""
    for _ in range(ATTEMPTS):
        first = MIN_PORT + secrets.randbelow(_port_limit() - MIN_PORT - count)
        ports = range(first, first + count)
        if all(_is_free(port) and _claim(port) for port in ports):
            return ports
    raise RuntimeError("no port is free")


def close_listener(listener: socket.socket) -> None:
    """Close a listening socket, and make a thread that waits in `accept` raise `OSError`."""
    with suppress(OSError):  # Linux wakes the thread only after `shutdown`; macOS rejects it, and wakes it on `close`
        listener.shutdown(socket.SHUT_RDWR)
    listener.close()


def _port_limit() -> int:
    return int(EPHEMERAL_RANGE.read_text().split()[0]) if EPHEMERAL_RANGE.exists() else DEFAULT_PORT_LIMIT


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def _claim(port: int) -> bool:
    folder = Path(tempfile.gettempdir()) / f"orderwright-ports-{os.getuid()}"
    folder.mkdir(exist_ok=True)
    descriptor = os.open(folder / str(port), os.O_CREAT | os.O_RDWR)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        return False
    _lock_files.append(descriptor)
    return True
