"""Define the files and permissions in the embedded PostgreSQL server's directory.

    data/         contains the database files (mode 0700)
    run/          contains the Unix socket (mode 0700)
    password      contains the randomly generated superuser password (mode 0600)
    owner.json    identifies the process that is responsible for stopping the server
    postgres.log  contains the server log
    lock          lets only one process at a time start or stop the server

A socket's path must be short. It also must not contain a comma, which PostgreSQL and libpq treat as a list separator.
If the full path of `run/` breaks either rule, or if the server's account cannot reach it, the socket goes in a
temporary directory instead.
"""

import errno
import hashlib
import json
import os
import secrets
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from orderwright.application.support.concurrency.file_lock import try_lock
from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded.os_account import Account
from orderwright.infrastructure.embedded.pid_lookup import Process, find_process

LONGEST_SOCKET_PATH = 103  # the limit on macOS; Linux allows 107 bytes
LONGEST_SOCKET_NAME = ".s.PGSQL.65535"
SYSTEM_TEMP = Path("/tmp")  # noqa: S108 - TMPDIR can be private too
MAX_LOG_BYTES = 10_000_000


@dataclass(frozen=True, slots=True)
class Layout:
    """Paths and bookkeeping files of one embedded server."""

    directory: Path

    @property
    def data(self) -> Path:
        return self.directory / "data"

    @property
    def pid_file(self) -> Path:
        return self.data / "postmaster.pid"

    @property
    def log(self) -> Path:
        return self.directory / "postgres.log"

    def create(self) -> None:
        mode = 0o711 if os.geteuid() == 0 else 0o700  # under root, the server runs as another user
        try:
            self.directory.mkdir(parents=True, exist_ok=True, mode=mode)
        except OSError as error:
            raise Misconfigured(f"The directory {self.directory} cannot be used: {error.strerror}.") from error

    def password(self) -> str:
        """Read the superuser password, generating it on first use."""
        path = self.directory / "password"
        if not path.exists():
            write_private(path, secrets.token_urlsafe(24))
        return path.read_text(encoding="ascii")

    def socket_directory(self, account: Account) -> Path:
        """Create and return a private directory whose path is short enough for a Unix socket."""
        directory = next((path for path in self._socket_directories() if account.can_enter(path.parent)), None)
        if directory is None:
            raise Misconfigured(
                f"Cannot create the PostgreSQL socket in {self.directory} or in the temporary directory: set TMPDIR "
                "to a short path without commas that all users can access."
            )
        try:
            _create_private_directory(directory, account)
        except OSError as error:
            raise Misconfigured(
                f"The PostgreSQL socket directory {directory} cannot be used: {error.strerror}. Remove that "
                "directory, or set --data-dir to a different, short path."
            ) from error
        return directory

    def remove_runtime_directory(self) -> None:
        """Remove the socket directory if it is outside the server's directory."""
        for directory in self._socket_directories():
            if directory.parent != self.directory:
                with suppress(OSError):
                    directory.rmdir()

    def _socket_directories(self) -> Iterator[Path]:
        digest = hashlib.sha256(os.fsencode(self.directory)).hexdigest()[:12]
        name = f"orderwright-{os.geteuid()}-{digest}"
        for directory in (self.directory / "run", Path(tempfile.gettempdir(), name), SYSTEM_TEMP / name):
            if len(os.fsencode(directory / LONGEST_SOCKET_NAME)) <= LONGEST_SOCKET_PATH and "," not in str(directory):
                yield directory

    @contextmanager
    def lock(self, *, timeout_s: float) -> Iterator[None]:
        """Serialize server startup and shutdown across processes. The kernel releases the lock after a crash."""
        with (self.directory / "lock").open("a") as file:
            if not wait_until(lambda: try_lock(file.fileno()), timeout_s=timeout_s):
                raise Misconfigured(
                    f"Timed out after {timeout_s:.0f} s, because another process is still starting or stopping the "
                    f"PostgreSQL server in {self.directory}. Try again later, or terminate that process."
                )
            yield

    def owner(self) -> Process | None:
        """Return the process responsible for stopping the server, or None if it is unknown or has exited."""
        try:
            recorded = json.loads((self.directory / "owner.json").read_text(encoding="utf-8"))
            process = find_process(int(recorded["pid"]))
        except (OSError, ValueError, KeyError):
            return None
        return process if process is not None and process.started == recorded["started"] else None

    def record_owner(self, process: Process) -> None:
        write_private(self.directory / "owner.json", json.dumps({"pid": process.pid, "started": process.started}))

    def clear_owner(self) -> None:
        (self.directory / "owner.json").unlink(missing_ok=True)

    def rotate_log(self) -> None:
        """Rotate the log if it is too large, keeping one previous file."""
        if self.log.exists() and self.log.stat().st_size > MAX_LOG_BYTES:
            self.log.replace(self.log.with_suffix(".log.1"))

    def major(self) -> int | None:
        """Return the PostgreSQL major version of the data, or None before the first start."""
        try:
            return int((self.data / "PG_VERSION").read_text(encoding="ascii"))
        except FileNotFoundError:
            return None


def write_private(path: Path, text: str) -> None:
    """Atomically write a file that only its owner can read."""
    temporary = path.with_suffix(".new")
    temporary.unlink(missing_ok=True)
    with os.fdopen(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="ascii") as file:
        file.write(text)
    temporary.replace(path)


def _create_private_directory(directory: Path, account: Account) -> None:
    """Create or reuse a directory of the account. Other users can write to its parent, so follow no link."""
    directory.mkdir(mode=0o700, exist_ok=True)
    user, group = account.owner or (os.geteuid(), -1)
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        if os.fstat(descriptor).st_uid not in {user, os.geteuid()}:
            raise PermissionError(errno.EPERM, "it belongs to another user")
        os.fchmod(descriptor, 0o700)
        if account.owner is not None:
            os.fchown(descriptor, user, group)
    finally:
        os.close(descriptor)
