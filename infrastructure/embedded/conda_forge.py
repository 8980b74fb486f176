"""Download the binaries for the embedded PostgreSQL server from the conda-forge package repository.

The download happens once and requires `pip install 'orderwright[embedded]'`. The files go into the Python environment,
or into the user's data directory if the environment is not writable.
"""

import asyncio
import fcntl
import importlib.util
import shutil
import sysconfig
from collections.abc import Iterator
from pathlib import Path

import structlog

log = structlog.get_logger()

CHANNEL = "conda-forge"
MAJOR = 18  # a data directory is tied to one major version
MIN_VERSION = f"{MAJOR}.6"  # raising this makes every installation download a newer release
PACKAGE = f"postgresql >={MIN_VERSION},<{MAJOR + 1}"
INSTALL_PATH = f"share/orderwright/postgresql-{MIN_VERSION}"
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


def installed() -> Path | None:
    """Return the `bin` directory of a completed download, or None."""
    return next(
        (directory / "bin" for directory in install_directories() if (directory / COMPLETE_MARKER).exists()), None
    )


def fetch() -> Path:
    """Download PostgreSQL if necessary and return its `bin` directory. A file lock serializes concurrent calls."""
    directory = _writable_directory()
    with _lock_path(directory).open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (existing := installed()) is not None:
            return existing
        log.info("fetching PostgreSQL from conda-forge", path=str(directory))
        shutil.rmtree(directory, ignore_errors=True)  # left by an attempt that was killed
        try:
            asyncio.run(asyncio.wait_for(_install(directory), DOWNLOAD_TIMEOUT_S))
        except TimeoutError:
            raise DownloadFailed(f"the download timed out after {DOWNLOAD_TIMEOUT_S:.0f} s") from None
        except Exception as error:  # rattler's exceptions have no common base class
            raise DownloadFailed(" ".join(str(error).split())) from error
        (directory / COMPLETE_MARKER).touch()
    return directory / "bin"


def _writable_directory() -> Path:
    """Return the first installation directory that can be created."""
    errors = []
    for directory in install_directories():
        try:
            directory.parent.mkdir(parents=True, exist_ok=True)
            _lock_path(directory).touch()
        except OSError as error:
            errors.append(f"{directory.parent}: {error.strerror}")
        else:
            return directory
    raise DownloadFailed(f"no writable installation directory ({'; '.join(errors)})")


def _lock_path(directory: Path) -> Path:
    return directory.with_name(f"{directory.name}.lock")


async def _install(directory: Path) -> None:
    """Install the latest minor release; minor releases fix bugs and share the data format."""
    from rattler import VirtualPackage, install, solve

    packages = await solve([CHANNEL], [PACKAGE], virtual_packages=VirtualPackage.detect())
    await install(packages, directory, show_progress=False)
