"""`orderwright dev --reload`: restart the processes that run the shop's code when that code changes.

The database and the simulator keep running. All old workers stop before a new one starts, so no order meets two
versions of the code at once.
"""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import REFUSED
from orderwright.entrypoints.cli.signals import Stopper
from orderwright.entrypoints.supervisor import Child, Supervisor

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime


class Reloader:
    """Reacts to the changes after its creation, so create it before any child imports the shop's code."""

    def __init__(self, cli: Cli, runtime: "Runtime", stopper: Stopper) -> None:
        from orderwright.entrypoints.code_watcher import CodeWatcher, code_directories

        self._cli = cli
        self._runtime = runtime
        self._stopper = stopper
        self._watcher = CodeWatcher(code_directories(cli.settings), data_dir=cli.settings.data_dir)

    def should_restart(self, name: str, code: int) -> bool:
        """Leave a child that rejected the shop's code stopped, so that its error stays on the screen."""
        if code != REFUSED or name == "simulator":
            return True
        self._cli.echo(f"{name} cannot start; correct the error above, and save a Python file to try again")
        return False

    @contextmanager
    def watching(self, supervisor: Supervisor, pipeline: Child) -> Iterator[None]:
        """Reload the pipeline in the background. If that fails, request a shutdown and raise the error on exit."""
        with ThreadPoolExecutor(1, thread_name_prefix="reload") as pool:
            reloading = pool.submit(self._reload_on_changes, supervisor, pipeline)
            reloading.add_done_callback(lambda _: self._stopper.stop())
            try:
                yield
            finally:
                self._stopper.stop()
            reloading.result()

    def _reload_on_changes(self, supervisor: Supervisor, pipeline: Child) -> None:
        for first, *others in self._watcher.changes(self._stopper.is_set):
            more = f" and {len(others)} more" if others else ""
            self._cli.echo(f"reloading, because {os.path.relpath(first)}{more} changed")
            stopped_pids: list[int] = []
            with suppress(StoreUnavailable):  # the next block reports it
                stopped_pids = self._runtime.coordination.local_pids("worker", session=supervisor.pids()[pipeline.name])
            supervisor.stop(pipeline)
            try:
                self._runtime.maintenance.release_stopped_workers(stopped_pids)
                self._runtime.maintenance.remove_unused_shop_code()
            except StoreUnavailable as error:
                self._cli.echo(f"warning: crash recovery will resume any interrupted steps: {error.reason}")
            if not self._stopper.is_set():
                supervisor.start(pipeline)
