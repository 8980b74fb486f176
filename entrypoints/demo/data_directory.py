"""Manage the data directory of `orderwright demo` or `orderwright dev`: its locks, ports and leftover files.

The demo creates a marker file in its directory, and deletes only the files that a demo generates. If a directory
contains files but no marker file, the demo refuses to use that directory.
"""

import fcntl
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pydantic import SecretStr

from orderwright.application.pipeline.settings.startup_settings import DEMO_LOCK_FILE, DEV_LOCK_FILE, Settings
from orderwright.application.support.concurrency.close_on_fork import close_on_fork
from orderwright.application.support.concurrency.file_lock import try_lock
from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints import bootstrap

EXIT_TIMEOUT_S = 20.0
CUSTOMER_PAGE_FILE = "customer-page"
POSTGRES_DIR = "postgres"
GENERATED_PATHS = (
    POSTGRES_DIR,
    "logs",
    "ledger.db",
    "ledger.db-wal",
    "ledger.db-shm",
    "ledger.db.lock",
    "simulator.port",
    "orderwright.toml",
)


@contextmanager
def fresh_demo_directory(directory: Path) -> Iterator[Path]:
    """Reset the directory, and lock it against other demo runs for the duration of the block."""
    _require_demo_directory(directory)
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / DEMO_LOCK_FILE).open("ab") as marker, (directory / "users.lock").open("ab") as users:
        if not try_lock(marker.fileno()):
            raise Misconfigured(f"a demo is already running in {directory}: stop it, or choose another --data-dir")
        # The child processes of a killed run need time to exit.
        if not wait_until(lambda: try_lock(users.fileno()), timeout_s=EXIT_TIMEOUT_S):
            raise Misconfigured(f"another program is using {directory}: stop it, or choose another --data-dir")
        bootstrap.stop_left_behind(directory / POSTGRES_DIR)
        for name in GENERATED_PATHS:
            _remove(directory / name)
        fcntl.flock(users.fileno(), fcntl.LOCK_UN)
        yield directory


@contextmanager
def lock_dev_directory(directory: Path) -> Iterator[None]:
    """Lock the directory for `dev`. Raises `Misconfigured` if another `dev` or a demo is using it."""
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / DEV_LOCK_FILE).open("ab") as dev_lock:
        close_on_fork(dev_lock)
        if not try_lock(dev_lock.fileno()):
            raise Misconfigured(
                f"orderwright dev is already running in {directory}: stop it, or choose another --data-dir"
            )
        if (directory / DEMO_LOCK_FILE).exists():
            with (directory / DEMO_LOCK_FILE).open("ab") as marker:
                if not try_lock(marker.fileno()):
                    raise Misconfigured(f"a demo is running in {directory}: stop it, or choose another --data-dir")
        (directory / "simulator.port").unlink(missing_ok=True)
        yield


def dev_simulator_url(directory: Path) -> str | None:
    """Return the URL of the simulator if `dev` is running one in this directory."""
    try:
        port = int((directory / "simulator.port").read_text())
    except (OSError, ValueError):
        return None
    return f"http://127.0.0.1:{port}" if is_dev_running(directory) else None


def read_dev_customer_page(directory: Path) -> tuple[int, str] | None:
    """Return the port and the link key with which `dev` last served the customer's page."""
    try:
        port, key = (directory / CUSTOMER_PAGE_FILE).read_text(encoding="ascii").split()
        return int(port), key
    except (OSError, ValueError):
        return None


def write_dev_customer_page(directory: Path, port: int, key: str) -> None:
    (directory / CUSTOMER_PAGE_FILE).touch(mode=0o600)
    (directory / CUSTOMER_PAGE_FILE).write_text(f"{port} {key}\n", encoding="ascii")


def with_dev_customer_page(settings: Settings) -> Settings:
    """Add the customer's page of a running `dev` to settings that have no `customer_url`."""
    page = None if settings.customer_url else read_dev_customer_page(settings.data_dir)
    if not (page and is_dev_running(settings.data_dir)):
        return settings
    keys = settings.customer_link_keys or SecretStr(page[1])
    return settings.model_copy(update={"customer_url": f"http://127.0.0.1:{page[0]}", "customer_link_keys": keys})


def is_dev_running(directory: Path) -> bool:
    """Return whether `dev` is running in this directory."""
    try:
        with (directory / DEV_LOCK_FILE).open("rb") as dev_lock:
            return not try_lock(dev_lock.fileno())
    except OSError:
        return False


def _require_demo_directory(directory: Path) -> None:
    if directory.exists() and not directory.is_dir():
        raise Misconfigured(f"{directory} is not a directory: choose another --data-dir")
    if directory.exists() and not (directory / DEMO_LOCK_FILE).exists() and any(directory.iterdir()):
        raise Misconfigured(
            f"{directory} contains non-demo files, and running the demo there could delete them: choose another "
            "--data-dir"
        )


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
