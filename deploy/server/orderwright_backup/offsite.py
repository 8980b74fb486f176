"""Write and read the off-site copy. The other host needs only rsync.

A copy has the directories `postgresql` and `orderwright`, and belongs to the database that its file `id-NUMBER` names.
The first copy is at the top of the destination. Any other database, such as that of a newly installed server, gets the
subdirectory `database-NUMBER`, because its WAL segments have the same names.

That a backup is missing locally is no reason to delete it from the copy. It must also have expired or been renamed.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from orderwright_backup import keys
from orderwright_backup.archive import Archive, BaseBackup
from orderwright_backup.cluster import BACKUP_ROOT, SETTINGS, BackupError, Cluster, run

DESTINATION_FILE = Path("/etc/default/orderwright-offsite")
FIRST_COPY = "first"
ATTEMPTS = 3
_RSYNC = ("env", "TZ=UTC", "rsync", "--compress", "--timeout=600")
_LISTED_FILE = re.compile(r"(?m)^-\S+ +\S+ (\S+ \S+) (?:(database-\d+)/)?(.+)$")
_BACKUP_NAME = "%Y-%m-%dT%H%M%SZ.backup"


@dataclass(frozen=True)
class Copy:
    """The off-site copy of one database. `files` has the modification time of each file."""

    location: str
    files: Mapping[Path, datetime]

    def backups(self, cluster: Cluster | str = "[0-9]*") -> list[Path]:
        """Return the complete base backups, oldest first."""
        paths = [path.parent for path in self.files if path.match(f"postgresql/{cluster}/*.backup/status")]
        return sorted(paths, key=lambda path: path.name)

    def download(self, name: str, target: Path, *options: str) -> None:
        _transfer("--no-owner", "--no-group", *options, self.location + name, target)

    def download_backups(self, cluster: Cluster, directory: Path) -> None:
        print(f"Downloading the backups of {cluster} from {self.location}.")
        self.download(f"postgresql/{cluster}/", directory, "--delete")
        run("chown", "--recursive", "postgres:", directory)

    def download_settings(self) -> None:
        """Download the settings and the shop's code in any case, because the next upload replaces them in the copy."""
        if (SETTINGS / "orderwright.toml").exists():
            directory = SETTINGS / f"off-site-{datetime.now(UTC):%Y-%m-%dT%H%M%SZ}"
            self.download("orderwright/", directory)
            print(
                f"{SETTINGS} already has settings, which stay in use. Those of the off-site copy are in {directory}. "
                "Copy what you need, and delete that directory."
            )
            return
        self.download("orderwright/", SETTINGS, "--delay-updates")
        run("chown", "--recursive", "root:orderwright", SETTINGS)
        for path in keys.saved_files():
            path.chmod(0o640)


def upload(destination: str) -> None:
    """Add the new backups to this database's copy, delete the expired ones, and mirror the settings."""
    cluster, newest = _newest_local_backup()
    identifier = newest.system_identifier()
    with TemporaryDirectory() as temporary:
        run(*_RSYNC, "--dirs", f"{temporary}/", _as_directory(destination))  # creates the destination
        copy = _own_copy(destination, identifier)
        marker, checksums, rules = (Path(temporary, name) for name in (f"id-{identifier}", keys.CHECKSUMS, "rules"))
        marker.touch()
        checksums.write_text("\n".join(keys.link_key_checksums()))
        deletable = [f"risk /{path}" for path in _obsolete_files(copy, cluster)]
        rules.write_text("\n".join([*deletable, "risk */", "protect /postgresql/**"]))
        settings = Path(temporary, SETTINGS.name)
        keys.copy_without_keys(SETTINGS, settings)
        filters = (*keys.RSYNC_EXCLUDES, f"--filter=merge {rules}")
        sources = (BACKUP_ROOT, settings, marker, checksums)
        # rsync replaces and deletes files only at the end, so an interrupted transfer leaves the previous copy usable.
        _transfer("--delay-updates", "--delete-after", *filters, *sources, copy.location)
    print(f"The off-site copy in {copy.location} is up to date.")


def find_copy(destination: str, cluster: Cluster, name: str | None) -> Copy:
    """Return the copy to restore. If several databases have one, the operator must name it."""
    copies = {key: copy for key, copy in _list_copies(destination).items() if copy.backups()}
    if not copies:
        raise BackupError(f"{destination} has no complete base backup")
    selected = [copy for key, copy in copies.items() if name in {None, key}]
    if len(selected) == 1 and selected[0].backups(cluster):
        return selected[0]
    lines = [f"select a cluster and a copy that {destination} has:"]
    for key, copy in copies.items():
        backups = copy.backups()
        lines.append(f"  {backups[-1].parent.name} --copy {key}  (from {backups[0].stem} to {backups[-1].stem})")
    raise BackupError("\n".join(lines))


def install_copy(destination: str, cluster: Cluster, name: str | None) -> None:
    """Download the backups and the settings for a real restore, and record the destination for later uploads."""
    if any(path.is_file() for path in cluster.backups.rglob("*")):
        raise BackupError(
            f"{cluster.backups} is not empty, and may have later commits than the off-site copy. Omit --from to "
            f"restore it, or stop pg_receivewal@{cluster} and move the directory away."
        )
    copy = find_copy(destination, cluster, name)
    download = BACKUP_ROOT / f"download-{cluster}"  # an interrupted download must not look like an archive
    run("install", "--directory", "--owner=postgres", "--group=postgres", BACKUP_ROOT)
    copy.download_backups(cluster, download)
    copy.download_settings()
    if not DESTINATION_FILE.exists():
        DESTINATION_FILE.write_text(f"DESTINATION={destination}\n")
    if cluster.backups.exists():
        run("find", cluster.backups, "-type", "d", "-empty", "-delete")
    download.rename(cluster.backups)


def _newest_local_backup() -> tuple[Cluster, BaseBackup]:
    clusters = [Cluster(*path.name.split("-", 1)) for path in BACKUP_ROOT.glob("[0-9]*-*")]
    backups = {backup: cluster for cluster in clusters for backup in Archive(cluster.backups).backups()}
    if not backups:
        raise BackupError(f"{BACKUP_ROOT} has no complete backup, so the off-site copy was left unchanged.")
    return backups[max(backups)], max(backups)


def _list_copies(destination: str) -> dict[str, Copy]:
    top = _as_directory(destination)
    included = [f"--include=/{name}" for name in ("postgresql", "orderwright", "database-*", "id-*", keys.CHECKSUMS)]
    listing = run(*_RSYNC, "--list-only", "--recursive", *included, "--exclude=/*", "--exclude=.~tmp~", top)
    files: dict[str, dict[Path, datetime]] = {FIRST_COPY: {}}
    for time, name, path in _LISTED_FILE.findall(listing):
        files.setdefault(name or FIRST_COPY, {})[Path(path)] = datetime.strptime(f"{time}Z", "%Y/%m/%d %H:%M:%S%z")
    return {name: Copy(top if name == FIRST_COPY else f"{top}{name}/", files[name]) for name in files}


def _own_copy(destination: str, identifier: int) -> Copy:
    copies = _list_copies(destination)
    name = f"database-{identifier}"
    if name in copies:
        return copies[name]
    first = copies[FIRST_COPY]
    if markers := [str(path) for path in first.files if str(path).startswith("id-")]:
        is_own = markers == [f"id-{identifier}"]
    else:  # the destination is empty, or 0.5.0 wrote it
        is_own = not first.backups() or any((BACKUP_ROOT.parent / path).exists() for path in first.backups())
    return first if is_own else Copy(f"{first.location}{name}/", {})


def _obsolete_files(copy: Copy, cluster: Cluster) -> Iterator[Path]:
    """Yield the files that the copy no longer needs. rsync deletes them only if they do not exist locally."""
    keep = cluster.backups_to_keep()
    backups = copy.backups(cluster)
    oldest_kept = backups[-keep].name if keep and len(backups) >= keep else ""
    local = {_archive_name(path) for path in cluster.backups.rglob("*")}
    for path, modified_at in copy.files.items():
        # The name of a backup is its start time, so the names can be compared as text.
        time = path.parent.name if path.parent.suffix == ".backup" else modified_at.strftime(_BACKUP_NAME)
        has_expired = time < oldest_kept and path.suffix != ".history"
        name = _archive_name(path)
        is_renamed = path.is_relative_to(f"postgresql/{cluster}") and {name, name.removesuffix(".partial")} & local
        if (has_expired or is_renamed) and not (BACKUP_ROOT.parent / path).exists():
            yield path


def _archive_name(path: Path) -> str:
    """Return a name that stays the same when the file is compressed or moves to `abandoned`."""
    return f"{path.parent.name}/{path.name}" if path.parent.suffix == ".backup" else path.name.replace(".gz", "")


def _as_directory(destination: str) -> str:
    return destination if destination.endswith(("/", ":")) else f"{destination}/"


def _transfer(*arguments: str | Path) -> None:
    """Run rsync with retries, because it also fails if a WAL segment is completed or compressed meanwhile."""
    for attempt in range(1, ATTEMPTS + 1):
        try:
            run(*_RSYNC, "--archive", *arguments)
        except BackupError:
            if attempt == ATTEMPTS:
                raise
        else:
            return
