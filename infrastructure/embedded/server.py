"""Start and stop the embedded PostgreSQL server. Startup also works after a crash.

The process that starts the server becomes its owner and must stop it later. Other processes only connect to the server.
If the owner dies, the next process that tries to start the server becomes the new owner.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import Popen, TimeoutExpired

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded.binaries import Binaries, find_binaries
from orderwright.infrastructure.embedded.directory_layout import Layout
from orderwright.infrastructure.embedded.launch import SETTINGS, SUPERUSER, Launch, make_cluster, start_server
from orderwright.infrastructure.embedded.os_account import choose_account
from orderwright.infrastructure.embedded.pid_lookup import find_process
from orderwright.infrastructure.embedded.postmaster import Postmaster, find_postmaster

DATABASE = "orderwright"
START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 20.0
NOT_DURABLE = {"fsync": "off", "synchronous_commit": "off", "full_page_writes": "off"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerAddress:
    """Connection details for the server's Unix socket."""

    socket_directory: Path
    port: int
    password: str = field(repr=False)

    @property
    def dsn(self) -> str:
        """The DSN for the Unix socket."""
        return self.dsn_for(DATABASE)

    def dsn_for(self, database: str) -> str:
        """Build a DSN with timeouts, which libpq does not set by default."""
        return make_conninfo(
            host=str(self.socket_directory),
            port=self.port,
            user=SUPERUSER,
            password=self.password,
            dbname=database,
            connect_timeout=3,
            tcp_user_timeout=5000,
            keepalives_idle=5,
            keepalives_interval=2,
            keepalives_count=3,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class EmbeddedStatus:
    """Current state of an embedded server."""

    running: bool
    pid: int | None


class EmbeddedPostgres:
    """A PostgreSQL server stored in one directory. `start` and `stop` are idempotent and may be called in any order."""

    def __init__(
        self,
        directory: Path,
        *,
        durable: bool = True,
        settings: Mapping[str, str] | None = None,
        binaries: Binaries | None = None,
    ) -> None:
        self._layout = Layout(Path(os.path.abspath(directory)))  # noqa: PTH100 - resolve() would follow links
        self._durable = durable
        self._settings = {**SETTINGS, **({} if durable else NOT_DURABLE), **(settings or {})}
        self._binaries = binaries
        self.owns = False  # whether this instance owns the server, so that `stop` shuts it down
        self.has_created_data = False
        self._child: Popen[bytes] | None = None

    def start(self) -> ServerAddress:
        """Start the server unless it is running. Return once the database exists and accepts connections.

        The first start creates the data directory. After a crash, startup waits for leftover server processes to exit.
        A file lock serializes concurrent starts.

        This process becomes the server's owner if it started the server or if the previous owner is dead. The owner's
        start time is recorded with its PID, because PIDs can be reused.
        """
        self._layout.create()
        with self._layout.lock(timeout_s=START_TIMEOUT_S + STOP_TIMEOUT_S):
            try:
                return self._start_or_attach()
            except psycopg.OperationalError as error:
                if not wait_until(lambda: find_postmaster(self._layout) is None, timeout_s=STOP_TIMEOUT_S):
                    raise Misconfigured(f"Cannot connect to the server in {self._layout.directory}: {error}") from error
                return self._start_or_attach()  # the server had just been killed but still appeared to be running

    def stop(self) -> None:
        """Stop the server if this instance owns it."""
        if not self.owns:
            return
        with self._layout.lock(timeout_s=START_TIMEOUT_S + STOP_TIMEOUT_S):
            self.owns = False
            self._reap()
            if self._layout.owner() != find_process(os.getpid()):
                return  # the original server died and another process started the current one
            server = find_postmaster(self._layout)
            if server is not None and not server.stop(timeout_s=STOP_TIMEOUT_S):
                raise Misconfigured(f"PostgreSQL (pid {server.pid}) did not stop; see {self._layout.log}.")
            self._layout.clear_owner()
            self._layout.remove_runtime_directory()
            self._reap()

    def status(self) -> EmbeddedStatus:
        server = find_postmaster(self._layout)
        return EmbeddedStatus(running=server is not None and server.ready, pid=None if server is None else server.pid)

    def __enter__(self) -> ServerAddress:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _start_or_attach(self) -> ServerAddress:
        server = self._find_ready_server()
        if server is None:
            try:
                server = self._start()
            except Misconfigured:
                self._layout.remove_runtime_directory()
                raise
            self._become_owner()
        elif self._layout.owner() is None:
            self._become_owner()
        address = ServerAddress(
            socket_directory=server.socket_directory, port=server.port, password=self._layout.password()
        )
        _create_database(address)
        return address

    def _find_ready_server(self) -> Postmaster | None:
        """Wait for any startup or shutdown in progress, then return the running server or None."""
        self._reap()

        def exited_or_ready() -> bool:
            existing = find_postmaster(self._layout)
            return existing is None or existing.ready

        if not wait_until(exited_or_ready, timeout_s=START_TIMEOUT_S):
            raise Misconfigured(f"PostgreSQL in {self._layout.directory} is not responding; see {self._layout.log}.")
        return find_postmaster(self._layout)

    def _start(self) -> Postmaster:
        account = choose_account(self._layout.data)
        binaries = self._binaries or find_binaries(self._layout.major(), account=account)
        self._check_major_version(binaries)
        if self._layout.major() is None:
            make_cluster(self._layout, binaries, account, sync=self._durable)
            self.has_created_data = True
        account.take_over(self._layout.data)
        self._layout.rotate_log()
        if self._child is not None:  # wait for a recently killed child to exit, so that it does not remain a zombie
            with suppress(TimeoutExpired):
                self._child.wait(timeout=STOP_TIMEOUT_S)
        launch = Launch(layout=self._layout, binaries=binaries, account=account, settings=self._settings)
        self._child = start_server(launch, timeout_s=START_TIMEOUT_S)
        server = find_postmaster(self._layout)
        if server is None:
            raise Misconfigured(f"PostgreSQL exited immediately after startup; see {self._layout.log}.")
        return server

    def _check_major_version(self, binaries: Binaries) -> None:
        data_major = self._layout.major()
        if data_major is not None and data_major != binaries.major:
            raise Misconfigured(
                f"The data in {self._layout.data} belongs to PostgreSQL {data_major}, but {binaries.directory} has "
                f"PostgreSQL {binaries.major}: install PostgreSQL {data_major}. To start with an empty database "
                "instead, move the data directory elsewhere."
            )

    def _become_owner(self) -> None:
        process = find_process(os.getpid())
        if process is not None:
            self._layout.record_owner(process)
        self.owns = True

    def _reap(self) -> None:
        """Reap the child process if it has exited."""
        if self._child is not None and self._child.poll() is not None:
            self._child = None


def _create_database(address: ServerAddress) -> None:
    with psycopg.connect(address.dsn_for(SUPERUSER), autocommit=True) as connection:
        existing = connection.execute("SELECT 1 FROM pg_database WHERE datname = %s", [DATABASE]).fetchone()
        if existing is None:
            connection.execute(sql.SQL("CREATE DATABASE {}").format(sql.Identifier(DATABASE)))
