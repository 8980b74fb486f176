"""Choose the operating system user that runs the embedded PostgreSQL server.

The server normally runs as the current user. If the current user is root, the server runs as the user `nobody`, because
PostgreSQL refuses to run as root. This module never creates a user account.

Without user namespaces, `nobody` cannot pass through a private directory such as /root, and Orderwright does not change
that directory's permissions. The data stays there, and the server inherits a file descriptor for it. The socket
(`directory_layout.py`) and the downloaded programs (`conda_forge.py`) go to directories that `nobody` can enter.
"""

import os
import pwd
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orderwright.domain.errors import Misconfigured

NOBODY = 65534
UNSHARE = ("unshare", "--user", f"--map-user={NOBODY}", f"--map-group={NOBODY}", "--")
DESCRIPTORS = Path("/proc/self/fd")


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
            os.chown(path, *self.owner, follow_symlinks=False)

    def take_over(self, data: Path) -> None:
        """Transfer a database that belongs to root, because it was copied or was created in a user namespace."""
        if self.owner is None or data.stat().st_uid != 0:
            return
        for parent, directories, files in os.walk(data, topdown=False):
            for name in directories + files:
                self.chown(Path(parent, name))
        self.chown(data.resolve())  # last, so that the next start completes an interrupted transfer

    def can_enter(self, directory: Path) -> bool:
        """Return whether the account can enter the directory or, if that is missing, its nearest existing parent."""
        if self.owner is None:
            return True
        existing = next(path for path in (directory, *directory.parents) if path.exists())
        command = ["/bin/sh", "-c", 'cd "$0"', str(existing)]
        try:
            result = subprocess.run(command, capture_output=True, timeout=20, check=False, **self.process_options())
        except (OSError, subprocess.TimeoutExpired) as error:
            raise _cannot_use_nobody(f"Orderwright cannot switch to the user `nobody` ({error})") from error
        return result.returncode == 0

    @contextmanager
    def access_to(self, directory: Path) -> Iterator[tuple[Path, tuple[int, ...]]]:
        """Yield a path by which a child process can open `directory`, and the descriptors that it must inherit."""
        if self.can_enter(directory):
            yield directory, ()
            return
        if not DESCRIPTORS.is_dir():
            raise _cannot_use_nobody(f"the user `nobody` cannot access {directory}")
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            yield DESCRIPTORS / str(descriptor), (descriptor,)
        finally:
            os.close(descriptor)


def choose_account(data: Path | None = None) -> Account:
    """Choose the account for the data directory `data`, or for a new one.

    If `unshare` works, root is mapped to `nobody` in a user namespace, and file ownership is unchanged. Otherwise the
    server runs as the real `nobody`, which owns only the data and socket directories. Data that already belongs to
    `nobody` keeps that owner.
    """
    if os.geteuid() != 0:
        return Account()
    owned_by_root = data is None or not data.exists() or data.stat().st_uid == 0
    if owned_by_root and user_namespaces_work():
        return Account(prefix=UNSHARE)
    try:
        entry = pwd.getpwnam("nobody")
    except KeyError:
        raise _cannot_use_nobody("there is no account `nobody` to use instead") from None
    return Account(owner=(entry.pw_uid, entry.pw_gid))


def user_namespaces_work() -> bool:
    if shutil.which("unshare") is None:
        return False
    try:
        subprocess.run([*UNSHARE, "true"], check=True, capture_output=True, timeout=10)
    except (OSError, subprocess.SubprocessError):
        return False
    return True


def _cannot_use_nobody(reason: str) -> Misconfigured:
    return Misconfigured(
        f"PostgreSQL does not run as root, and {reason}. Run Orderwright as an ordinary user, or set DATABASE_URL to "
        "use your own PostgreSQL server."
    )
