"""Run the trial restore on the off-site copy, and check the saved keys against it.

A rehearsal only reads the copy. It does not download the settings with the providers' keys, starts no Orderwright
service, and has no network access after the download.
"""

import ctypes
import os
from pathlib import Path

from orderwright_backup import keys
from orderwright_backup.archive import Archive
from orderwright_backup.cluster import BACKUP_ROOT, BackupError, Cluster
from orderwright_backup.offsite import find_copy
from orderwright_backup.restore import NEXT_STEPS, require_end_of_archive, scratch_directory, trial_cluster

_CLONE_NEWNET = 0x40000000


def rehearse(destination: str, cluster: Cluster, name: str | None) -> None:
    if not keys.MASTER_KEY.exists():
        raise BackupError(f"put your saved keys in {keys.MASTER_KEY} and {keys.LINK_KEYS} first")
    copy = find_copy(destination, cluster, name)
    for required in ("orderwright/orderwright.toml", keys.CHECKSUMS):
        if Path(required) not in copy.files:
            raise BackupError(
                f"{copy.location} has no {required}; run `systemctl start orderwright-offsite` on the live server, "
                "which must have this release"
            )
    with (
        scratch_directory(f"rehearsal-{cluster}") as scratch,
        scratch_directory(f"orderwright-rehearsal-{cluster}", BACKUP_ROOT.parent) as download,
    ):
        copy.download(keys.CHECKSUMS, scratch)
        keys.check_link_keys(scratch / keys.CHECKSUMS)
        archive = Archive(download / str(cluster))
        copy.download_backups(cluster, archive.directory)
        _disconnect_network()
        archive.remove_unallocated_segments()
        with trial_cluster(cluster, archive, scratch) as position:
            require_end_of_archive(archive, position, advice="Take a new base backup on the live server.")
            keys.check_master_key(scratch)
    print("The rehearsal succeeded, and its download and database are deleted.")
    print(f"After a real restore, the database waits until you run {NEXT_STEPS}.")


def _disconnect_network() -> None:
    """Move this process and its future children to an empty network namespace. Python 3.11 has no `os.unshare`."""
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET) != 0:
        raise BackupError(f"the rehearsal could not disable its network access: {os.strerror(ctypes.get_errno())}")
