"""Detect changes to the shop's Python files, for `orderwright dev --reload`.

Each directory is watched separately. A recursive watch would also cover virtual environments and `node_modules`, which
can exhaust the system's limit on watches, and the embedded database, which writes all the time.

A notification only starts a comparison of the files' times and sizes. That comparison also finds the files that were
saved before their directory was watched.
"""

import logging
import os
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

import watchfiles

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.import_errors import is_installed

_WAIT_MS = 300
_ENVIRONMENT_MARKERS = {"pyvenv.cfg", "conda-meta"}


def code_directories(settings: Settings) -> set[Path]:
    """Return the working directory, PYTHONPATH, and the source of each package that a setting names."""
    services = [settings.payment_service, settings.carrier_service, settings.mail_service, settings.risk_service]
    rules = [settings.hold_rule, settings.warehouse_rule]
    choices = [*services, *settings.warehouse_services, *rules, *settings.custom_steps, *settings.projections]
    modules = [choice.partition(":")[0] for choice in choices if ":" in choice and "://" not in choice]
    directories = [Path.cwd(), *map(Path, os.environ.get("PYTHONPATH", "").split(os.pathsep))]
    for module in modules:
        spec = find_spec(module.partition(".")[0])  # finding a top-level name imports nothing
        if spec and spec.submodule_search_locations:
            directories += map(Path, spec.submodule_search_locations)
        elif spec and spec.origin and spec.has_location:
            directories.append(Path(spec.origin).parent)
    return {directory.resolve() for directory in directories}


class CodeWatcher:
    """Reports the Python files below `roots` that are added, changed or deleted after its creation."""

    def __init__(self, roots: Collection[Path], *, data_dir: Path) -> None:
        logging.getLogger("watchfiles").setLevel(logging.WARNING)  # it logs the changes of all files, even of a log
        self._roots = roots
        self._data_dir = data_dir.resolve()
        self._directories, self._files = self._scan()

    def changes(self, is_stopped: Callable[[], bool]) -> Iterator[list[Path]]:
        """Yield each group of changed files until `is_stopped`. Raises `OSError` if the system refuses a watch."""
        while not is_stopped():
            watched = self._directories
            for is_relevant in _notifications(watched):
                if is_stopped():
                    return
                changed = self._compare() if is_relevant else []
                if changed:
                    yield changed
                if self._directories != watched:
                    break

    def _compare(self) -> list[Path]:
        before = self._files
        self._directories, self._files = self._scan()
        return sorted({path for path, _ in before.items() ^ self._files.items()})

    def _scan(self) -> tuple[set[Path], dict[Path, tuple[int, int]]]:
        """Return the readable directories, and the modification time and size of each Python file in them."""
        directories = set()
        files = {}
        for root in self._roots:
            for name, subdirectories, names in os.walk(root):
                directory = Path(name)
                is_environment = not _ENVIRONMENT_MARKERS.isdisjoint([*names, *subdirectories])
                is_excluded = directory != root and (is_environment or directory == self._data_dir)
                if is_excluded or is_installed(directory):
                    subdirectories.clear()
                    continue
                subdirectories[:] = filter(_may_hold_code, subdirectories)
                directories.add(directory)
                for path in (directory / file for file in names if file.endswith(".py") and _may_hold_code(file)):
                    with suppress(OSError):  # the file was just deleted, or is a broken link
                        status = path.stat()
                        files[path] = (status.st_mtime_ns, status.st_size)
        return directories, files


def _may_hold_code(name: str) -> bool:
    return not name.startswith(".") and name not in watchfiles.DefaultFilter.ignore_dirs


def _notifications(directories: set[Path]) -> Iterator[bool]:
    """Yield several times a second whether code may have changed. End if a watched directory was deleted."""
    batches = watchfiles.watch(
        *directories,
        recursive=False,
        watch_filter=None,
        debounce=_WAIT_MS,
        rust_timeout=_WAIT_MS,
        yield_on_timeout=True,
    )
    with suppress(FileNotFoundError):
        for number, batch in enumerate(batches):
            if any(change == watchfiles.Change.deleted and Path(path) in directories for change, path in batch):
                break  # a new directory with the same name needs a new watch
            yield number == 0 or any(path.endswith(".py") or Path(path).is_dir() for _, path in batch)
    yield True
