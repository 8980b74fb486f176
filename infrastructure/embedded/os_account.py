"""Choose the operating system user that runs the embedded PostgreSQL server.

The server normally runs as the current user. If the current user is root, the server runs as the user `nobody`, because
PostgreSQL refuses to run as root. This module never creates a user account.
"""

import os
import pwd
import shutil
import stat
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orderwright.domain.errors import Misconfigured

NOBODY = 65534
UNSHARE = ("unshare", "--user", f"--map-user={NOBODY}", f"--map-group={NOBODY}", "--")


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """The command prefix and (UID, GID) used to run the server. `owner=None` means the current user."""

    prefix: tuple[str, ...] = ()
    owner: tuple[int, int] | None = None

    def command(self, *arguments: str | Path) -> list[str]:
        return [*self.prefix, *map(str, arguments)]

    def process_options(self) -> dict[str, Any]:
        """Return the arguments of `subprocess.Popen` that select the user and the groups."""
        if self.owner is None:
            return {}
        return {"user": self.owner[0], "group": self.owner[1], "extra_groups": []}

    def chown(self, path: Path) -> None:
        """Change the owner of `path` to the server account."""
        if self.owner is not None:
            os.chown(path, *self.owner)


def choose_account(data: Path) -> Account:
    """Choose the account for the data directory `data`.

    If `unshare` works, root is mapped to `nobody` in a user namespace, and file ownership is unchanged. Otherwise the
    server runs as the real `nobody`, which owns only the data and socket directories and must be able to reach them.
    The owner of an existing data directory takes precedence, because PostgreSQL rejects one owned by another user.
    """
    if os.geteuid() != 0:
        return Account()
    owned_by_root = not data.exists() or data.stat().st_uid == 0
    if owned_by_root and user_namespaces_work():
        return Account(prefix=UNSHARE)
    if data.exists() and owned_by_root:
        raise Misconfigured(
            f"The data directory {data} belongs to root. The embedded PostgreSQL server can use such a directory"
            " only with Linux user namespaces, which are unavailable on this system. Choose another data "
            "directory, run Orderwright as an ordinary user, or set DATABASE_URL to use your own PostgreSQL "
            "server."
        )
    return _nobody_account(data)


def user_namespaces_work() -> bool:
    if shutil.which("unshare") is None:
        return False
    try:
        subprocess.run([*UNSHARE, "true"], check=True, capture_output=True, timeout=10)
    except (OSError, subprocess.SubprocessError):
        return False
    return True


def _nobody_account(data: Path) -> Account:
    try:
        entry = pwd.getpwnam("nobody")
    except KeyError:
        raise Misconfigured(
            "PostgreSQL does not run as root, and there is no account `nobody` to use instead. Run Orderwright "
            "as an ordinary user, or set DATABASE_URL to use your own PostgreSQL server."
        ) from None
    inaccessible = [directory for directory in data.parent.parents if not directory.stat().st_mode & stat.S_IXOTH]
    if inaccessible:
        raise Misconfigured(
            "PostgreSQL does not run as root, so Orderwright starts it as the user `nobody`. However, `nobody` "
            f"cannot access {inaccessible[-1]}. Choose another data directory (for example under /var/lib), run "
            "Orderwright as an ordinary user, or set DATABASE_URL to use your own PostgreSQL server."
        )
    return Account(owner=(entry.pw_uid, entry.pw_gid))
