"""`orderwright submit`: stream orders from a file or standard input."""

import fcntl
import os
import stat
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, BinaryIO

import typer

from orderwright.application.support.gc_tuning import tune_gc
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from io import FileIO

    from orderwright.application.intake.accept import Intake
    from orderwright.application.intake.parallel_submit import ProcessPool
    from orderwright.application.intake.submit import SubmitSettings
    from orderwright.application.intake.submit_report import RejectedLine, SubmitReport

REPORT_INTERVAL_S = 5.0
PARALLEL_MIN_BYTES = 1_000_000

ProgressCallback = Callable[["SubmitReport"], None]


@command(app, "submit", data=True)
def submit(
    cli: Cli,
    file: Annotated[
        str,
        typer.Argument(
            help="orders as JSON Lines, a JSON array or multi-line JSON; - is standard input",
            metavar="FILE|-",
        ),
    ],
    rate: Annotated[float | None, typer.Option(help="maximum orders per second", min=0.01)] = None,
    rejects: Annotated[Path | None, typer.Option(help="file to write rejected orders to, as JSON Lines")] = None,
    batch: Annotated[int, typer.Option(help="orders per database transaction", min=1, max=5000)] = 500,
    encoding: Annotated[str | None, typer.Option(help="encoding of a non-Unicode file, such as cp1252")] = None,
) -> int:
    """Submit orders from a file. Safe to repeat, because orders are deduplicated by ID.

    Exit codes: 0 all accepted, 4 some accepted, 1 none accepted, 5 database unreachable, 130 interrupted.
    """
    from orderwright.application.intake.parallel_submit import submit_parallel
    from orderwright.application.intake.submit import SubmitSettings, submit_lines
    from orderwright.application.intake.submit_report import exit_code
    from orderwright.entrypoints.bootstrap import processes

    _check_encoding(encoding)
    settings = SubmitSettings(batch=batch, rate=rate, encoding=encoding)
    with (
        _open_source(file) as source,
        cli.runtime() as runtime,
        _open_rejects(rejects, file) as rejects_file,
        ExitStack() as stack,
    ):
        tune_gc()
        pool = stack.enter_context(_process_pool(cli, settings)) if _is_large(source) and rate is None else None
        intake = processes.intake(runtime, actor="cli")
        stop = threading.Event()
        with stopping() as stopper, _progress(source) as show:
            stopper.on_stop(stop.set)
            if pool is None:
                report = submit_lines(source, intake, settings, rejects=rejects_file, on_progress=show, stop=stop)
            else:
                report = submit_parallel(source, pool, rejects=rejects_file, on_progress=show, stop=stop)
        if report.accepted and runtime.settings.replica_url:
            cli.echo(f"to list these orders from the replica, pass --min-position {runtime.queries.event_log.head()}")
    _print_report(cli, report, rejects)
    return exit_code(report)


def _is_large(source: "FileIO") -> bool:
    """Return whether the file is large enough to benefit from parallel processing."""
    return (_size(source) or 0) >= PARALLEL_MIN_BYTES


def _process_pool(cli: Cli, settings: "SubmitSettings") -> "AbstractContextManager[ProcessPool | None]":
    from orderwright.application.intake.parallel_submit import ProcessPool, process_count
    from orderwright.entrypoints.bootstrap import Runtime, processes

    @contextmanager
    def intake(before_storing: Callable[[], None]) -> "Iterator[Intake]":
        with Runtime(cli.settings) as runtime:
            yield processes.intake(runtime, actor="cli", before_storing=before_storing)

    if count := process_count():
        with suppress(OSError):
            return ProcessPool(count, intake, settings)
    return nullcontext()


def _check_encoding(name: str | None) -> None:
    try:
        "".encode(name or "utf-8")
    except (LookupError, ValueError):
        raise Usage(f"--encoding: unknown encoding {name!r}; common ones are cp1252, cp1250 and latin-1") from None


@contextmanager
def _open_source(name: str) -> "Iterator[FileIO]":
    from orderwright.application.intake.input_files import UnreadableSourceError, open_source

    if name == "-" and fcntl.fcntl(0, fcntl.F_GETFL) & os.O_ACCMODE == os.O_WRONLY:  # see `entrypoints.cli`
        raise Usage("standard input is closed; specify a file")
    try:
        source = open_source(name)
    except UnreadableSourceError as error:
        raise Usage(str(error)) from None
    with source:
        yield source


@contextmanager
def _open_rejects(path: Path | None, source: str) -> "Iterator[BinaryIO | None]":
    if path is None:
        yield None
        return
    if source != "-" and path.exists() and path.samefile(source):
        raise Usage("--rejects would overwrite the input file; choose another path")
    with path.open("wb") as file:
        yield file


def _print_report(cli: Cli, report: "SubmitReport", rejects: Path | None) -> None:
    from orderwright.application.submission import NOT_UTF8

    for line in report.first_refused:
        cli.echo(_format_rejection(line))
    for line in report.first_differing:
        cli.echo(f"line {line.line} ({line.order_id}): ID already accepted with different content; order unchanged")
    if more := report.refused + report.differing - len(report.first_refused) - len(report.first_differing):
        rest = f"see {rejects} for all of them" if rejects else "use --rejects FILE to save them all"
        cli.echo(f"... and {more} more rejected lines; {rest}")
    if any(error.reason == NOT_UTF8 for line in report.first_refused for error in line.errors):
        cli.echo("specify the file's encoding, such as --encoding cp1252 for Western European Windows files")
    if report.unknown:
        cli.echo(f"{report.unknown} orders got no response; submit the file again (duplicates are skipped)")
    if report.stopped:
        cli.echo(f"stopped: {report.stopped}")
    if report.interrupted:
        cli.echo(f"interrupted: {report.accepted} orders were accepted; submit the file again to continue")
    names = ("read", "accepted", "already_known", "differing", "refused", "unknown")
    cli.object({name: getattr(report, name) for name in names})


def _format_rejection(line: "RejectedLine") -> str:
    order = f" ({line.order_id})" if line.order_id else ""
    return f"line {line.line}{order}: " + "; ".join(f"{error.field} {error.reason}" for error in line.errors)


def _progress(source: "FileIO") -> "nullcontext[ProgressCallback] | _BarProgress":
    return _BarProgress(source) if sys.stderr.isatty() else nullcontext(_LineProgress().show)


class _LineProgress:
    """Prints a progress line every few seconds."""

    def __init__(self) -> None:
        self._next_report_at = time.monotonic() + REPORT_INTERVAL_S

    def show(self, report: "SubmitReport") -> None:
        if time.monotonic() >= self._next_report_at:
            self._next_report_at += REPORT_INTERVAL_S
            rejected = report.refused + report.differing
            Cli.echo(f"{report.accepted} accepted, {report.already_known} duplicates, {rejected} rejected")


class _BarProgress:
    """A terminal progress bar. Log lines appear above it."""

    def __init__(self, source: "FileIO") -> None:
        from rich.console import Console
        from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

        columns = (BarColumn(), TextColumn("{task.description}"), TimeElapsedColumn())
        self._bar = Progress(*columns, console=Console(stderr=True, markup=False), transient=True)
        self._task = self._bar.add_task("reading", total=_size(source))
        self._started_at = time.monotonic()

    def __enter__(self) -> ProgressCallback:
        self._bar.start()
        return self._show

    def __exit__(self, *_: object) -> None:
        self._bar.stop()

    def _show(self, report: "SubmitReport") -> None:
        rate = (report.accepted + report.already_known) / max(0.001, time.monotonic() - self._started_at)
        text = f"{report.accepted:,} accepted  {report.refused + report.differing:,} rejected  {rate:,.0f}/s"
        self._bar.update(self._task, completed=report.bytes_read, description=text)


def _size(source: "FileIO") -> int | None:
    state = os.fstat(source.fileno())
    return state.st_size if stat.S_ISREG(state.st_mode) else None
