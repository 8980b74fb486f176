"""`orderwright submit`: submit orders from a JSON file, a shop platform's export file or standard input."""

import fcntl
import os
import stat
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, BinaryIO

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.order_file_options import OrderFileOptions
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.submit_output import print_preview, print_report, submit_progress
from orderwright.entrypoints.process_tuning import tune_gc

if TYPE_CHECKING:
    from io import FileIO

    from orderwright.application.imports.importer import Importer
    from orderwright.application.imports.order_file import OrderFile
    from orderwright.application.intake.accept import Intake
    from orderwright.application.intake.parallel_submit import ProcessPool
    from orderwright.application.intake.submit_file import SubmitSettings
    from orderwright.application.intake.submit_report import SubmitReport
    from orderwright.entrypoints.bootstrap import Runtime

PREVIEW_ORDERS = 5
PARALLEL_MIN_BYTES = 1_000_000  # a smaller file does not benefit from parallel processing


@command(app, "submit", data=True)
def submit(  # noqa: PLR0913 - one argument per option
    cli: Cli,
    file: Annotated[
        str,
        typer.Argument(
            help="order file, either JSON or a shop export (Shopify, WooCommerce or Amazon). Other CSV and XLSX "
            "files need --mapping. Pass - to read standard input",
            metavar="FILE|-",
        ),
    ],
    *,
    rate: Annotated[float | None, typer.Option(help="maximum number of orders to submit per second", min=0.01)] = None,
    rejects: Annotated[Path | None, typer.Option(help="file to write rejected orders to, with the reasons")] = None,
    batch: Annotated[
        int, typer.Option(help="number of orders to store per database transaction", min=1, max=5000)
    ] = 500,
    options: OrderFileOptions,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="validate the file and preview the parsed orders, without submitting them")
    ] = False,
) -> int:
    """Submit orders from a file. Safe to repeat, because orders that were submitted earlier are not stored again.

    Exit codes: 0 all accepted (now or earlier) or skipped, 4 some accepted, 1 none accepted, 5 database unreachable
    or new orders paused, 130 interrupted. After 5 or 130, submit the file again.
    """
    from orderwright.application.intake.submit_file import SubmitSettings
    from orderwright.application.intake.submit_report import exit_code

    with _open_source(file) as source, ExitStack() as stack:
        tune_gc()
        path = Path(file) if file != "-" and _size(source) is not None else None
        export = stack.enter_context(options.open(cli, path or source)) if dry_run or options.converts(path) else None
        rejects_file = stack.enter_context(_open_rejects(rejects, file, export))
        if dry_run and export:
            from orderwright.application.imports.converted_batch import preview

            result = preview(export, keep=PREVIEW_ORDERS, rejects=rejects_file)
            print_preview(cli, result, rejects)
            return exit_code(result.report)
        report = _submit(
            cli, source, export, SubmitSettings(batch=batch, rate=rate, encoding=options.encoding), rejects_file
        )
    print_report(cli, report, rejects, imported=export is not None)
    return exit_code(report)


def _submit(
    cli: Cli, source: "FileIO", export: "OrderFile | None", settings: "SubmitSettings", rejects: BinaryIO | None
) -> "SubmitReport":
    from orderwright.application.intake.parallel_submit import submit_parallel
    from orderwright.application.intake.submit_file import submit_lines
    from orderwright.entrypoints.bootstrap import processes

    parallel = (_size(source) or 0) >= PARALLEL_MIN_BYTES and settings.rate is None
    with cli.runtime() as runtime, _process_pool(cli, settings, export) if parallel else nullcontext() as pool:
        intake = processes.intake(runtime, actor="cli")
        stop = threading.Event()
        with stopping() as stopper, submit_progress(None if export else _size(source)) as show:
            stopper.on_stop(stop.set)
            if pool:
                batches = export.batches(settings.batch) if export else source
                report = submit_parallel(batches, pool, rejects=rejects, on_progress=show, stop=stop)
            elif export:
                report = _importer(runtime, intake, export, settings).submit_all(
                    rejects=rejects, on_progress=show, stop=stop
                )
            else:
                report = submit_lines(source, intake, settings, rejects=rejects, on_progress=show, stop=stop)
        if report.accepted and runtime.settings.replica_url:
            cli.echo(
                "the read replica may not have these orders yet; to make a later query wait for them, run the query "
                f"with --min-position {runtime.queries.event_log.head()}"
            )
    return report


def _importer(runtime: "Runtime", intake: "Intake", export: "OrderFile", settings: "SubmitSettings") -> "Importer":
    from orderwright.application.imports.importer import Importer

    return Importer(
        file=export, intake=intake, handler=runtime.handler(), settings=settings, zone=runtime.settings.zone
    )


def _process_pool(
    cli: Cli, settings: "SubmitSettings", export: "OrderFile | None"
) -> "AbstractContextManager[ProcessPool | None]":
    from orderwright.application.intake.parallel_submit import ProcessPool, process_count
    from orderwright.entrypoints.bootstrap import Runtime, processes

    @contextmanager
    def open_intake(before_storing: Callable[[], None]) -> "Iterator[Intake | Importer]":
        with Runtime(cli.settings) as runtime:
            intake = processes.intake(runtime, actor="cli", before_storing=before_storing)
            yield _importer(runtime, intake, export, settings) if export else intake

    if count := process_count():
        with suppress(OSError):
            return ProcessPool(count, open_intake, settings)
    return nullcontext()


@contextmanager
def _open_source(name: str) -> "Iterator[FileIO]":
    from orderwright.application.intake.submit_file import UnreadableSourceError, open_source

    if name == "-" and fcntl.fcntl(0, fcntl.F_GETFL) & os.O_ACCMODE == os.O_WRONLY:  # see `entrypoints.cli`
        raise Usage("standard input is closed; specify a file to read the orders from")
    try:
        source = open_source(name)
    except UnreadableSourceError as error:
        raise Usage(str(error)) from None
    with source:
        yield source


@contextmanager
def _open_rejects(path: Path | None, source: str, export: "OrderFile | None") -> "Iterator[BinaryIO | None]":
    if path is None:
        yield None
        return
    if source != "-" and path.exists() and path.samefile(source):
        raise Usage("--rejects would overwrite the input file; choose another path")
    if export:
        path.touch(mode=0o600)  # the rows contain personal data
    with path.open("wb") as file:
        file.write(export.rejects_header() if export else b"")
        file.flush()  # before child processes inherit the buffer
        yield file


def _size(source: "FileIO") -> int | None:
    state = os.fstat(source.fileno())
    return state.st_size if stat.S_ISREG(state.st_mode) else None
