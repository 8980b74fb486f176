"""Share one embedded PostgreSQL server between client processes, and stop the server when the last client exits.

Each client holds a shared file lock to show that it is using the server. The kernel releases a client's lock even if
the client is killed. A killed client cannot stop the server, so a watchdog process does so once no client holds the
lock.
"""

import fcntl
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from orderwright.application.support.concurrency.file_lock import try_lock
from orderwright.infrastructure.embedded import stop_orphaned_postgres
from orderwright.infrastructure.embedded.server import EmbeddedPostgres

_STOP_SCRIPT = (
    "import sys, pathlib; from orderwright.infrastructure.embedded import shared_server; "
    "shared_server.stop_left_behind(pathlib.Path(sys.argv[1]) / 'postgres')"
)


def stop_left_behind(directory: Path) -> None:
    """Stop a server that a killed process left running."""
    server = EmbeddedPostgres(directory)
    if directory.exists() and server.status().pid is not None:
        server.start()
        server.stop()


@contextmanager
def embedded_server(data_dir: Path) -> Iterator[EmbeddedPostgres]:
    """Yield the data directory's running server. On exit, stop it unless another process is still using it."""
    data_dir.mkdir(parents=True, exist_ok=True)
    server, pid = EmbeddedPostgres(data_dir / "postgres"), os.getpid()
    with (data_dir / "users.lock").open("ab") as users_lock:
        fcntl.flock(users_lock, fcntl.LOCK_SH)
        try:
            server.start()
            if server.owns:
                _start_watchdog(data_dir)
            yield server
        finally:
            if sys.is_finalizing():
                # Imports fail now, so the watchdog must stop the server. It cannot while the owner is alive, so a
                # duplicate descriptor keeps the lock until this process has ended.
                os.dup(users_lock.fileno())
            elif os.getpid() == pid:  # a forked child shares its parent's lock and must not release it
                _release(server, data_dir, users_lock.fileno())


def _release(server: EmbeddedPostgres, data_dir: Path, users_lock: int) -> None:
    with (data_dir / "leaving.lock").open("ab") as exit_lock:  # serialize exits, so that one process is last
        fcntl.flock(exit_lock, fcntl.LOCK_EX)
        if try_lock(users_lock):  # no other process uses the server
            server.start()
            server.stop()
        else:
            fcntl.flock(users_lock, fcntl.LOCK_SH)  # if the watchdog took the lock, wait for it to finish
        fcntl.flock(users_lock, fcntl.LOCK_UN)


def _start_watchdog(data_dir: Path) -> None:
    command = [sys.executable, "-I", "-S", stop_orphaned_postgres.__file__, str(data_dir.absolute()), _STOP_SCRIPT]
    subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        check=True,
    )
