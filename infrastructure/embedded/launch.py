"""Run `initdb` and `postgres` for the embedded PostgreSQL server, and raise an exception if either fails.

This module initializes the data directory under a temporary name and renames it when it is complete. A crash therefore
cannot leave a partly initialized directory under the final name.

After a server is killed, its child processes can briefly prevent a new server from starting. This module retries the
startup until those processes have exited.
"""

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded.binaries import Binaries
from orderwright.infrastructure.embedded.directory_layout import Layout, write_private
from orderwright.infrastructure.embedded.os_account import Account
from orderwright.infrastructure.embedded.postmaster import find_postmaster, find_stale_pid

SUPERUSER = "postgres"
RETRY_PAUSE_S = 0.25
SETTINGS = {
    "listen_addresses": "",
    "port": "5432",  # without TCP, only used in the socket's file name
    "shared_buffers": "128MB",
    "max_connections": "100",
    "max_locks_per_transaction": "256",
    "max_prepared_transactions": "10",
    "max_wal_size": "2GB",
    "fsync": "on",
    "full_page_writes": "on",
    "synchronous_commit": "on",
    "password_encryption": "scram-sha-256",
    "unix_socket_permissions": "0700",
    "log_line_prefix": "%m [%p] ",
    "log_timezone": "UTC",
    "timezone": "UTC",
    "logging_collector": "off",
}
INITDB_FLAGS = [
    "--encoding=UTF8",
    "--no-locale",
    "--auth=scram-sha-256",
    "--no-instructions",
    f"--username={SUPERUSER}",
]
ORPHAN_ERRORS = re.compile(
    r"pre-existing shared memory block|lock file .* already exists|is still in use", re.IGNORECASE
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Launch:
    """Parameters for starting the server."""

    layout: Layout
    binaries: Binaries
    account: Account
    settings: Mapping[str, str]

    def arguments(self, socket_directory: Path, *, data: Path) -> list[str]:
        """Build the command. `find_postmaster` recognizes the server by the first -D, and PostgreSQL uses the last."""
        alias = [] if data == self.layout.data else ["-D", str(data)]
        settings = {"unix_socket_directories": str(socket_directory), **self.settings}
        flags = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
        return self.account.command(self.binaries.postgres, "-D", self.layout.data, *alias, *flags)


def make_cluster(layout: Layout, binaries: Binaries, account: Account, *, sync: bool) -> None:
    """Run `initdb` with SCRAM authentication (never `trust`), discarding any interrupted earlier attempt."""
    unfinished = layout.directory / "data.unfinished"
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir(mode=0o700)
    account.chown(unfinished)
    password = layout.socket_directory(account) / "initdb.password"
    flags = [f"--pwfile={password}", *INITDB_FLAGS, *([] if sync else ["--no-sync"])]
    try:
        write_private(password, layout.password())
        account.chown(password)
        _run_initdb(account, account.command(binaries.initdb, *flags), unfinished)
    finally:
        password.unlink(missing_ok=True)
    unfinished.chmod(0o700)
    try:
        unfinished.replace(layout.data)
    except OSError as error:
        raise Misconfigured(
            f"{layout.data} exists but is not a PostgreSQL data directory. Move it elsewhere, so that "
            "Orderwright can create a database at that path."
        ) from error


def _run_initdb(account: Account, command: list[str], data: Path) -> None:
    directory = data.parent
    try:
        with account.access_to(data) as (path, descriptors):
            result = subprocess.run(
                [*command, "-D", str(path)],
                env=environment(),
                cwd="/",
                pass_fds=descriptors,
                capture_output=True,
                text=True,
                timeout=120,
                check=False,
                **account.process_options(),
            )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Misconfigured(f"Could not initialize a database in {directory}: {error}.") from error
    if result.returncode != 0:
        raise Misconfigured(f"Could not initialize a database in {directory}: {_last_error(result.stderr)}")


def start_server(launch: Launch, *, timeout_s: float) -> subprocess.Popen[bytes]:
    """Start the server and wait until it accepts connections. Retry while orphaned backends block startup."""
    deadline = time.monotonic() + timeout_s
    while True:
        log_offset = launch.layout.log.stat().st_size if launch.layout.log.exists() else 0
        child = _spawn(launch)
        if _became_ready(launch.layout, child, timeout_s=max(deadline - time.monotonic(), 1.0)):
            return child
        with launch.layout.log.open("rb") as log_file:
            log_file.seek(log_offset)
            log_output = log_file.read().decode(errors="replace")
        if child.returncode is None:
            child.send_signal(signal.SIGQUIT)
            with suppress(subprocess.TimeoutExpired):
                child.wait(timeout=10)
            raise Misconfigured(f"PostgreSQL was not ready within {timeout_s:.0f} s; see {launch.layout.log}.")
        if not ORPHAN_ERRORS.search(log_output) or time.monotonic() > deadline:
            raise Misconfigured(f"PostgreSQL did not start: {_last_error(log_output)} See {launch.layout.log}.")
        time.sleep(RETRY_PAUSE_S)


def _spawn(launch: Launch) -> subprocess.Popen[bytes]:
    account = launch.account
    sockets = launch.layout.socket_directory(account)
    socket_lock = sockets / f".s.PGSQL.{launch.settings['port']}.lock"
    socket_lock.unlink(missing_ok=True)  # stale: no other server uses this directory
    stale_pid = find_stale_pid(launch.layout)
    try:
        with (
            os.fdopen(os.open(launch.layout.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab") as log,
            account.access_to(launch.layout.data) as (data, descriptors),
        ):
            return subprocess.Popen(
                launch.arguments(sockets, data=data),
                pass_fds=descriptors,
                env=environment(stale_pid),
                cwd="/",
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C reaches only this process, which then stops the server
                **account.process_options(),
            )
    except OSError as error:
        raise Misconfigured(f"PostgreSQL could not be started: {error}.") from error


def environment(stale_pid: int | None = None) -> dict[str, str]:
    """Build the server's environment: no inherited PG* variables, and English messages because the log is parsed.

    PostgreSQL does not start while the PID in `postmaster.pid` exists, even as a zombie or an unrelated program.
    Passing a known stale PID as PG_GRANDPARENT_PID, as `pg_ctl` does, makes PostgreSQL ignore it. The shared memory
    check still applies.
    """
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    variables["LC_ALL"] = "C"
    if stale_pid is not None:
        variables["PG_GRANDPARENT_PID"] = str(stale_pid)
    return variables


def _became_ready(layout: Layout, child: subprocess.Popen[bytes], *, timeout_s: float) -> bool:
    def is_ready() -> bool:
        postmaster = find_postmaster(layout)
        return postmaster is not None and postmaster.pid == child.pid and postmaster.ready

    wait_until(lambda: child.poll() is not None or is_ready(), timeout_s=timeout_s)
    return child.poll() is None and is_ready()


def _last_error(text: str) -> str:
    lines = [line for line in text.splitlines() if re.search(r"FATAL|error|could not", line)] or text.splitlines()
    return re.sub(r"^.*?(FATAL|LOG|initdb: error):\s*", "", lines[-1]).rstrip(".") + "." if lines else "no output."
