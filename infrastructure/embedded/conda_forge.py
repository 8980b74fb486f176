"""Download the binaries for the embedded PostgreSQL server from the conda-forge package repository.

The download happens once and requires `pip install 'orderwright[embedded]'`. The files go into the Python environment,
or into the user's data directory if the environment is not writable. If the server's account can enter neither, they go
into /var/cache. They cannot be moved later, because the installation writes its path into the programs.

A download that times out leaves a marker file. A caller that has another PostgreSQL then does not wait for conda-forge again.
"""

import asyncio
import fcntl
import importlib.util
import os
import shutil
import sysconfig
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.infrastructure.embedded.os_account import Account

log = get_logger()

CHANNEL = "conda-forge"
MAJOR = 18  # a data directory is tied to one major version
MIN_VERSION = f"{MAJOR}.6"  # raising this makes every installation download a newer release
PACKAGE = f"postgresql >={MIN_VERSION},<{MAJOR + 1}"
INSTALL_PATH = f"share/orderwright/postgresql-{MIN_VERSION}"
SYSTEM_CACHE = Path("/var/cache/orderwright-embedded")
_ANSWER_TIMEOUT_S = 10.0
DOWNLOAD_TIMEOUT_S = 300.0
COMPLETE_MARKER = "whole"  # marker file, written when the installation is complete


class DownloadFailed(Exception):
    """PostgreSQL could not be downloaded from conda-forge."""


def is_available() -> bool:
    """Return whether the `embedded` extra is installed."""
    return importlib.util.find_spec("rattler") is not None


def install_directories() -> Iterator[Path]:
    """Yield the possible installation directories in order of preference."""
    for scheme in (sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")):
        yield Path(sysconfig.get_path("data", scheme)) / INSTALL_PATH


def installed(account: Account) -> Path | None:
    """Return the `bin` directory of a completed download, or None."""
    complete = (directory for directory in _accessible_directories(account) if (directory / COMPLETE_MARKER).exists())
    return next((directory / "bin" for directory in complete), None)


def fetch(account: Account, *, has_fallback: bool = False) -> Path:
    """Download PostgreSQL if necessary and return its `bin` directory. A file lock serializes concurrent calls."""
    directory = _writable_directory(account)
    timeout_marker = directory.with_name(f"{directory.name}.failed")
    with _lock_path(directory).open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (existing := installed(account)) is not None:
            return existing
        if timeout_marker.exists() and has_fallback:
            raise DownloadFailed(f"an earlier attempt timed out; delete {timeout_marker} to try again")
        log.info("fetching PostgreSQL from conda-forge", path=str(directory))
        shutil.rmtree(directory, ignore_errors=True)  # left by an attempt that was killed
        try:
            if has_fallback:
                asyncio.run(_await_answer())
            asyncio.run(_install(directory))
        except DownloadFailed:  # a timeout
            timeout_marker.touch()
            raise
        except Exception as error:  # rattler's exceptions have no common base class
            raise DownloadFailed(" ".join(str(error).split())) from error
        if account.owner is not None:
            _make_readable([directory, *directory.rglob("*")])
        (directory / COMPLETE_MARKER).touch()
    return directory / "bin"


def _accessible_directories(account: Account) -> Iterator[Path]:
    yield from filter(account.can_enter, install_directories())
    if account.owner is not None:
        yield SYSTEM_CACHE / Path(INSTALL_PATH).name


def _make_readable(paths: list[Path]) -> None:
    """Let the server's account use files and directories that this module created, whatever the umask is."""
    for path in paths:
        if not path.is_symlink():
            path.chmod(0o755 if os.access(path, os.X_OK) else 0o644)


def _writable_directory(account: Account) -> Path:
    """Return the first installation directory that can be created."""
    errors = []
    for directory in _accessible_directories(account):
        try:
            missing = [parent for parent in directory.parents if not parent.exists()]
            directory.parent.mkdir(parents=True, exist_ok=True)
            if account.owner is not None:
                _make_readable(missing)
            _lock_path(directory).touch()
        except OSError as error:
            errors.append(f"{directory.parent}: {error.strerror}")
        else:
            return directory
    raise DownloadFailed(f"no writable installation directory ({'; '.join(errors)})")


def _lock_path(directory: Path) -> Path:
    return directory.with_name(f"{directory.name}.lock")


async def _await_answer() -> None:
    """Tell a silent channel from a slow one, by asking for the index of a platform that has no packages."""
    from rattler import Gateway

    try:
        async with asyncio.timeout(_ANSWER_TIMEOUT_S):
            with suppress(Exception):  # an error is an answer, and the download reports any that matters
                await Gateway().query([CHANNEL], ["wasi-wasm32"], [PACKAGE])
    except TimeoutError:
        raise DownloadFailed(f"the server did not answer within {_ANSWER_TIMEOUT_S:.0f} s") from None


async def _install(directory: Path) -> None:
    """Install the latest minor release; minor releases fix bugs and share the data format."""
    from rattler import VirtualPackage, install, solve

    try:
        async with asyncio.timeout(DOWNLOAD_TIMEOUT_S):
            packages = await solve([CHANNEL], [PACKAGE], virtual_packages=VirtualPackage.detect())
            await install(packages, directory, show_progress=False)
    except TimeoutError:
        raise DownloadFailed(f"the download timed out after {DOWNLOAD_TIMEOUT_S:.0f} s") from None
