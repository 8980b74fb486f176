"""A private PgBouncer in transaction mode on 127.0.0.1.

A small round-robin pool exposes any reliance on session state: consecutive statements rarely use the same server
connection, and leftover state reaches other clients.
"""

import shutil
import socket
import subprocess
from contextlib import suppress
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.infrastructure.embedded.os_account import choose_account
from tests.kit.retryable_failures import ServerStartError
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import comes_true

START_TIMEOUT_S = 20.0
STOP_TIMEOUT_S = 10.0
CONFIGURATION = """
[databases]
* = host={host} port={server_port} user={user} password={password}

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
pool_mode = {mode}
default_pool_size = {sessions}
server_round_robin = 1
max_client_conn = 500
server_lifetime = 3600
logfile = {log}
"""


def find_pgbouncer() -> str | None:
    """Return the path of `pgbouncer`. Debian installs it outside a regular user's PATH."""
    return shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin:/usr/local/sbin")


class PgBouncer:
    """A connection pooler for one PostgreSQL server."""

    def __init__(
        self, folder: Path, program: str, server: str, *, mode: str = "transaction", sessions: int = 4
    ) -> None:
        self._folder = folder
        self._program = program
        self.port = reserve_port()
        parameters = {name: str(value) for name, value in conninfo_to_dict(server).items()}
        host = parameters.get("host", "")
        self._configuration = CONFIGURATION.format(
            host=host if host and "/" not in host else "127.0.0.1",
            server_port=parameters.get("port", "5432"),
            user=parameters.get("user", "postgres"),
            password=parameters.get("password", ""),
            port=self.port,
            mode=mode,
            sessions=sessions,
            log=folder / "pgbouncer.log",
        )
        self._process: subprocess.Popen[bytes] | None = None

    def dsn_for(self, dsn: str) -> str:
        """Return a DSN for the same database through the pooler."""
        return make_conninfo(
            host="127.0.0.1", port=self.port, user="anybody", dbname=conninfo_to_dict(dsn)["dbname"], connect_timeout=3
        )

    def start(self) -> None:
        """Start the pooler and wait until it accepts connections."""
        configuration = self._folder / "pgbouncer.ini"
        configuration.write_text(self._configuration)
        account = choose_account(self._folder)
        account.chown(self._folder)
        self._process = subprocess.Popen(
            account.command(self._program, "-q", configuration),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            **account.process_options(),
        )
        if not comes_true(self._is_ready_or_exited, within_s=START_TIMEOUT_S) or self._process.poll() is not None:
            log_tail = (self._folder / "pgbouncer.log").read_text(errors="replace")[-2000:]
            self.stop()
            raise ServerStartError(f"pgbouncer did not start:\n{log_tail}")

    def stop(self) -> None:
        if self._process is None:
            return
        self._process.terminate()
        try:
            self._process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait(STOP_TIMEOUT_S)
        self._process = None

    def _is_ready_or_exited(self) -> bool:
        assert self._process is not None
        if self._process.poll() is not None:
            return True
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), timeout=1.0):
            return True
        return False
