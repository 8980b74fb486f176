"""Restore the backup into a scratch cluster, and then either check and delete it or replace the database with it.

The scratch cluster accepts only the user `postgres`, on a private socket. The current database is moved only after the
recovery has succeeded, and after its installations have been marked as restored.
"""

import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from orderwright_backup.archive import Archive, BaseBackup, parse_position, read_history
from orderwright_backup.cluster import BackupError, Cluster, as_postgres, query, run
from orderwright_backup.offsite import DESTINATION_FILE
from orderwright_backup.stream import await_streaming

DATA_ROOT = Path("/var/lib/postgresql")
GET_WAL = "/usr/share/postgresql-common/pg_getwal"
UNITS_STOPPED_BY_UPGRADE = Path("/opt/orderwright/stopped-units")
"""A failed `upgrade.sh` leaves this list. Its next run would start these units before the operator runs `recover`."""
SPARE_BYTES = 2 * 1024**3
"""The space that a trial needs besides the backup, for the replayed WAL and for the running database."""
UNFINISHED_RECORD_BYTES = 64 * 1024
"""A complete recovery can end this far before the last segment, if that holds only a part of one record."""
NEXT_STEPS = '`orderwright recover` and then `orderwright resume`, as in "After a restore" in the backup guide'
_DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2"  # -2: partly dropped
_MARK_AS_RESTORED = """
DO $$
DECLARE
    schema regnamespace;
BEGIN
    FOR schema IN
        SELECT c.relnamespace FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
        WHERE c.relname = 'installation' AND c.relkind = 'r' AND a.attname = 'events_oid'
    LOOP
        EXECUTE format('UPDATE %s.installation SET events_oid = 0 WHERE single_row', schema);
    END LOOP;
END $$"""


def restore(cluster: Cluster, *, target: datetime | None, allow_gap: bool) -> None:
    """Replace the database with its state at `target` or at the end of the archive, and resume the backups."""
    archive = Archive(cluster.backups)
    backup = _select_backup(archive, target)
    run("chown", "--recursive", "postgres:", archive.directory)  # for a copy from another machine
    run("chown", "postgres:", archive.directory.parent)
    _stop_units(cluster)
    with scratch_directory(f"restore-{cluster}") as scratch:
        try:
            archive.remove_unallocated_segments()
            with _recover(cluster, archive, backup, scratch, target=target) as position:
                if target is None and not allow_gap:
                    advice = "Copy the backups again, or add --allow-gap to accept the loss of those commits."
                    require_end_of_archive(archive, position, advice=advice)
        except BackupError as error:
            raise BackupError(
                f"{error}\nThe database is unchanged. To use it again, run `systemctl start postgresql@{cluster}` "
                "and start Orderwright."
            ) from error
        _stop_units(cluster)  # the backup timer may have started PostgreSQL again
        UNITS_STOPPED_BY_UPGRADE.unlink(missing_ok=True)
        _replace_database(cluster, scratch)

    print(f"The database is restored. Before you start Orderwright, run {NEXT_STEPS}.")
    print("Resuming the stream and taking a new base backup.")
    cluster.backup_stamp.unlink(missing_ok=True)
    units = [f"pg_receivewal@{cluster}", f"pg_basebackup@{cluster}.timer", f"orderwright-trial-restore@{cluster}.timer"]
    if DESTINATION_FILE.exists():
        units.append("orderwright-offsite.timer")
    run("systemctl", "enable", *units)
    run("systemctl", "start", f"postgresql@{cluster}", *units)
    await_streaming(cluster)
    run("systemctl", "start", f"pg_basebackup@{cluster}")
    print(
        f"The base backup is complete, and new commits reach the backup. These units are enabled: {', '.join(units)}."
    )
    if not DESTINATION_FILE.exists():
        print('This server has no off-site copy. To set one up, follow "Off-site copy" in the backup guide.')


def trial(cluster: Cluster) -> None:
    """Verify that a restore would recover everything that is committed now."""
    committed = await_streaming(cluster)
    archive = Archive(cluster.backups)
    with scratch_directory(f"trial-{cluster}") as scratch, trial_cluster(cluster, archive, scratch) as position:
        if position < committed:
            raise BackupError(
                "a restore would lack recent commits, because a WAL segment is missing or damaged; "
                f"take a new backup with `systemctl start pg_basebackup@{cluster}`"
            )
    print("The trial restore succeeded.")


@contextmanager
def trial_cluster(cluster: Cluster, archive: Archive, scratch: Path) -> Iterator[int]:
    """Recover the archive and yield the position reached. After the caller's checks, check all tables and indexes."""
    backup = _select_backup(archive, None)
    needed = backup.unpacked_bytes + SPARE_BYTES
    if shutil.disk_usage(scratch).free < needed:
        raise BackupError(f"the trial restore needs {needed / 1024**3:.1f} GB of free space in {DATA_ROOT}")
    with _recover(cluster, archive, backup, scratch, target=None) as position:
        yield position
        server = (f"--host={scratch}", "--port=5432")
        run(*as_postgres(cluster.program("pg_amcheck"), *server, "--all", "--install-missing"))


def _select_backup(archive: Archive, target: datetime | None) -> BaseBackup:
    """Select the newest suitable backup. Each restore takes one, so its timeline was the current one at `target`."""
    if target is None:
        history = read_history(archive.wal, archive.newest_timeline())
        backups = [backup for backup in archive.backups() if backup.belongs_to(history)]
    else:
        backups = [backup for backup in archive.backups() if backup.finished_at <= target]
    if not backups:
        period = f" from before {target}" if target else ""
        raise BackupError(f"{archive.directory} has no complete base backup{period}")
    return backups[-1]


def _stop_units(cluster: Cluster) -> None:
    run("systemctl", "stop", "orderwright.service", "orderwright.target", f"pg_basebackup@{cluster}")
    run("systemctl", "stop", f"postgresql@{cluster}")  # before the receiver, which then gets the last commits
    run("systemctl", "stop", f"pg_receivewal@{cluster}")


@contextmanager
def scratch_directory(name: str, parent: Path = DATA_ROOT) -> Iterator[Path]:
    scratch = parent / name
    if scratch.exists():
        raise BackupError(f"{scratch} exists; delete it unless another restore is running")
    run("install", "--directory", "--mode=700", "--owner=postgres", "--group=postgres", scratch)
    try:
        yield scratch
    finally:
        shutil.rmtree(scratch)


@contextmanager
def _recover(
    cluster: Cluster, archive: Archive, backup: BaseBackup, scratch: Path, *, target: datetime | None
) -> Iterator[int]:
    """Unpack and verify the backup, and replay the archive. Yield the position reached while the server runs."""
    print(f"Restoring {backup.path} to {target or 'the end of the archive'}.")
    data = scratch / "data"
    run(*as_postgres("mkdir", "--mode=700", data, scratch / "config"))
    for name, directory in (("config", scratch / "config"), ("base", data), ("pg_wal", data / "pg_wal")):
        file = backup.path / f"{name}.tar.gz"
        run(*as_postgres("tar", "--extract", "--preserve-permissions", "--file", file, "--directory", directory))
    run(*as_postgres(cluster.program("pg_verifybackup"), "--manifest-path", backup.path / "backup_manifest", data))
    run(*as_postgres("touch", data / "recovery.signal"))

    options = [f"--{name}={value}" for name, value in _recovery_settings(archive, scratch, target).items()]
    connection = f"--dbname=host={scratch} port=5432"
    log = scratch / "log"
    with log.open("xb") as output:
        server = subprocess.Popen(as_postgres(cluster.program("postgres"), *options), stdout=output, stderr=output)
    try:
        while subprocess.call(as_postgres(cluster.program("pg_isready"), "--quiet", connection)) != 0:
            if server.poll() is not None:
                lines = [line for line in log.read_text(errors="replace").splitlines() if "postgres@" not in line]
                raise BackupError("\n".join(["PostgreSQL could not recover the backup:", *lines[-10:]]))
            time.sleep(0.2)
        last_commit = query(connection, "SELECT pg_last_xact_replay_timestamp()")
        print(f"The recovered data ends at {last_commit or backup.finished_at}.")
        _mark_as_restored(connection)
        yield parse_position(query(connection, "SELECT pg_last_wal_replay_lsn()"))
    finally:
        server.send_signal(signal.SIGINT)
        server.wait()


def _mark_as_restored(connection: str) -> None:
    """Make every installation wait for `orderwright resume`, because a recent backup otherwise resembles a failover.

    The mark is an object ID that no table has, which `sign_of_restore` treats like a loaded dump.
    """
    for name in query(connection, _DATABASES).splitlines():
        quoted = name.replace("\\", "\\\\").replace("'", "\\'")
        query(f"{connection} dbname='{quoted}'", _MARK_AS_RESTORED)


def _recovery_settings(archive: Archive, scratch: Path, target: datetime | None) -> dict[str, object]:
    """Return the settings that replay the archive and isolate the server. None of them is stored."""
    directories = [directory for directory in (archive.wal, archive.abandoned) if directory.exists()]
    return {
        "restore_command": " || ".join(f"{GET_WAL} {directory}/%f %p" for directory in directories) or "false",
        "recovery_target_time": target or "",
        "recovery_target_timeline": "current" if target else "latest",
        "recovery_target_action": "promote",
        "hot_standby": "off",
        "wal_keep_size": "256MB",  # keeps the start of the new timeline for the stream
        "config_file": scratch / "config/postgresql.conf",
        "hba_file": scratch / "config/pg_hba.conf",
        "ident_file": scratch / "config/pg_ident.conf",
        "data_directory": scratch / "data",
        "external_pid_file": scratch / "pid",
        "unix_socket_directories": scratch,
        "cluster_name": scratch.name,
        "port": 5432,
        "listen_addresses": "",
        "ssl": "off",
        "archive_mode": "off",
        "logging_collector": "off",
        "synchronous_standby_names": "",
        "max_logical_replication_workers": 0,
        "shared_buffers": "128MB",
    }


def require_end_of_archive(archive: Archive, position: int, *, advice: str) -> None:
    """PostgreSQL treats a missing or damaged segment as the end of the archive, and reports success."""
    history = read_history(archive.wal, archive.newest_timeline())
    starts = [segment.start for segment in archive.segments() if segment.belongs_to(history)]
    if position + UNFINISHED_RECORD_BYTES < max(starts, default=0):
        raise BackupError(
            f"the archive has later commits, but a WAL segment before them is missing or damaged. {advice}"
        )


def _replace_database(cluster: Cluster, scratch: Path) -> None:
    previous = DATA_ROOT / f"replaced-{datetime.now(UTC):%Y-%m-%dT%H%M%SZ}"
    previous.mkdir()
    data = DATA_ROOT / cluster.version / cluster.name
    for name, path in (("data", data), ("config", Path("/etc/postgresql", cluster.version, cluster.name))):
        if path.exists():
            run("mv", path, previous / name)
        run(*as_postgres("mkdir", "--parents", path.parent))
        run("mv", scratch / name, path)
    run("pg_conftool", cluster.version, cluster.name, "set", "data_directory", data)
    print(f"The previous database is in {previous}. Delete it when you no longer need it.")
