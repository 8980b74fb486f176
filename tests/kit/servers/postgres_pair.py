"""A PostgreSQL primary and streaming replica on 127.0.0.1, for failover tests.

    with PrimaryAndReplica(directory) as pair:
        pair.primary_dsn, pair.replica_dsn  # swapped by a promotion
        pair.dsn                            # multi-host DSN that selects the writable server
        pair.cut_replica()                  # stop replication; a failover now loses new writes
        pair.kill_primary(); pair.promote()
        pair.rejoin()                       # rebuild the old primary as a replica

Both use the embedded binaries, which include `pg_basebackup`. `primary` and `replica` are
`tests.kit.faults.postgres.Cluster` objects and support the same faults.
"""

import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.infrastructure.embedded.binaries import Binaries, find_binaries
from orderwright.infrastructure.embedded.os_account import choose_account
from tests.kit.faults.postgres import Cluster
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

BACKUP_TIMEOUT_S = 120
TIMEOUT_S = 30.0
SETTINGS: Final = {
    "wal_level": "replica",
    "max_wal_senders": "8",
    "wal_keep_size": "512MB",
    "hot_standby": "on",
    "wal_receiver_status_interval": "1s",
    "wal_retrieve_retry_interval": "200ms",
    "wal_sender_timeout": "5s",
    "wal_receiver_timeout": "5s",
}


class PrimaryAndReplica:
    """A replicated pair of servers, created by `start` and shut down by `stop`."""

    def __init__(
        self, folder: Path, *, settings: Mapping[str, str] | None = None, binaries: Binaries | None = None
    ) -> None:
        self._folder = folder
        self._settings = {**SETTINGS, **(settings or {})}
        self._binaries = binaries or find_binaries()
        self._ports: list[int] = []
        self.primary: Cluster
        self.replica: Cluster

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def start(self) -> str:
        """Start both servers, wait for replication and return the multi-host DSN."""
        self._folder.mkdir(parents=True, exist_ok=True)
        self.primary = self._server(self._folder / "one")
        self.replica = self._create_replica(self.primary, self._folder / "two")
        self._ports = [self.primary.port, self.replica.port]
        return self.dsn

    def stop(self) -> None:
        for server in (getattr(self, name, None) for name in ("replica", "primary")):
            if server is not None:
                server.close()

    @property
    def primary_dsn(self) -> str:
        return self.primary.dsn

    @property
    def replica_dsn(self) -> str:
        return self.replica.dsn

    @property
    def dsn(self) -> str:
        """A DSN that lists both servers in a fixed order. libpq selects the writable one."""
        return make_conninfo(
            self.primary.dsn,
            host="127.0.0.1,127.0.0.1",
            port=",".join(map(str, self._ports)),
            target_session_attrs="read-write",
        )

    def promote(self) -> None:
        """Promote the replica and swap `primary` and `replica`, even if the old primary is down."""
        with self.replica.connect() as connection:
            assert connection.execute("SELECT pg_promote(true, 30)").fetchone() == (True,)
        self.primary, self.replica = self.replica, self.primary

    def kill_primary(self) -> None:
        """Send SIGKILL to the primary. It does not restart automatically."""
        self.primary.kill()

    def cut_replica(self) -> None:
        """Stop replication. The replica still serves queries."""
        self.replica.alter(primary_conninfo=" ")
        await_that(lambda: not self._is_streaming(), within_s=TIMEOUT_S)

    def heal_replica(self) -> None:
        """Resume replication."""
        self.replica.alter(primary_conninfo=_replication_dsn(self.primary.dsn))
        await_that(self._is_streaming, within_s=TIMEOUT_S)

    def pause_replay(self) -> None:
        """Pause WAL replay. The replica still receives and stores WAL."""
        with self.replica.connect() as connection:
            connection.execute("SELECT pg_wal_replay_pause()")
        await_that(lambda: self._check_replica("SELECT pg_get_wal_replay_pause_state() = 'paused'"), within_s=TIMEOUT_S)

    def resume_replay(self) -> None:
        with self.replica.connect() as connection:
            connection.execute("SELECT pg_wal_replay_resume()")

    def await_replica(self) -> None:
        """Wait until the replica has replayed all transactions committed so far."""
        with self.primary.connect() as connection:
            # Use the insert LSN: a projector's asynchronous commits may not have been written yet.
            row = connection.execute("SELECT pg_current_wal_insert_lsn()::text").fetchone()
        assert row is not None
        await_that(lambda: self._check_replica(f"SELECT pg_last_wal_replay_lsn() >= '{row[0]}'"), within_s=TIMEOUT_S)

    def rejoin(self) -> None:
        """Rebuild the old primary as a replica of the new one, on the same port."""
        folder, port = self.replica.folder, self.replica.port
        self.replica.close()
        shutil.rmtree(folder)
        self.replica = self._create_replica(self.primary, folder, port=port)

    def _server(self, folder: Path, *, port: int | None = None) -> Cluster:
        return Cluster(folder, self._settings, port=port or reserve_port(), binaries=self._binaries)

    def _create_replica(self, origin: Cluster, folder: Path, *, port: int | None = None) -> Cluster:
        folder.mkdir(mode=0o700, parents=True)
        shutil.copy2(origin.folder / "password", folder / "password")
        base_backup(origin.dsn, folder / "data", self._binaries, streaming=True)
        copy = self._server(folder, port=port)
        self.replica = copy
        await_that(self._is_streaming, within_s=TIMEOUT_S)
        return copy

    def _is_streaming(self) -> bool:
        return self._check_replica("SELECT count(*) = 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")

    def _check_replica(self, query: str) -> bool:
        try:
            with self.replica.connect() as connection:
                return connection.execute(query.encode()).fetchone() == (True,)
        except psycopg.OperationalError:
            return False


def base_backup(dsn: str, data: Path, binaries: Binaries, *, streaming: bool = False) -> None:
    """Copy a running server with `pg_basebackup`, including the required WAL."""
    account = choose_account(data)
    account.chown(data.parent)
    command = [
        binaries.directory / "pg_basebackup",
        "-d",
        _replication_dsn(dsn),
        "-D",
        data,
        "-X",
        "stream",
        "-c",
        "fast",
        "--no-sync",
    ]
    result = subprocess.run(
        [*map(str, command), *(["-R"] if streaming else [])],
        capture_output=True,
        text=True,
        timeout=BACKUP_TIMEOUT_S,
        check=False,
        **account.process_options(),
    )
    assert result.returncode == 0, result.stderr


def _replication_dsn(dsn: str) -> str:
    """Return the DSN without a database name, which replication does not use."""
    parameters = conninfo_to_dict(dsn)
    return make_conninfo("", **{name: str(value) for name, value in parameters.items() if name != "dbname"})
