"""`orderwright submit`: submit orders from a JSON file, a shop platform's export file or standard input.

The command shows its progress and prints a report, or a preview in a dry run.
"""

import fcntl
import os
import stat
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from io import FileIO
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, BinaryIO

import typer

from orderwright.application.pipeline.queries.display_formatting import counted, format_money, spaced
from orderwright.application.support.diagnostics.log_streams import log_above_progress_bar
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED, Usage
from orderwright.entrypoints.cli.order_file_options import OrderFileOptions
from orderwright.entrypoints.cli.output import can_draw_bar, cell
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.process_tuning import tune_gc

if TYPE_CHECKING:
    from orderwright.application.connectors.imports.converted_batch import Preview
    from orderwright.application.connectors.imports.importer import Importer
    from orderwright.application.connectors.imports.order_file import OrderFile
    from orderwright.application.pipeline.intake.accept import Intake
    from orderwright.application.pipeline.intake.parallel_submit import ProcessPool
    from orderwright.application.pipeline.intake.submit_file import SubmitSettings
    from orderwright.application.pipeline.intake.submit_report import SubmitReport
    from orderwright.entrypoints.bootstrap import Runtime

PREVIEW_ORDERS = 5
PARALLEL_MIN_BYTES = 1_000_000  # a smaller file does not benefit from parallel processing

REPORT_INTERVAL_S = 5.0
PREVIEW_LINES = 10

ProgressCallback = Callable[["SubmitReport"], None]


@command(app, "submit", data=True, example="submit first-order.json")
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
    from orderwright.application.pipeline.intake.submit_file import SubmitSettings
    from orderwright.application.pipeline.intake.submit_report import exit_code

    with _open_source(file) as source, ExitStack() as stack:
        tune_gc()
        path = Path(file) if file != "-" and _size(source) is not None else None
        export = stack.enter_context(options.open(cli, path or source)) if dry_run or options.converts(path) else None
        checked = source if export else _checked_source(cli, source, options.encoding, stack)
        rejects_file = stack.enter_context(_open_rejects(rejects, file, export))
        if dry_run and export:
            from orderwright.application.connectors.imports.converted_batch import preview
            from orderwright.entrypoints.bootstrap.external_services import Gateway

            check_payable = Gateway(cli.settings, stack).validate_payment
            result = preview(export, keep=PREVIEW_ORDERS, rejects=rejects_file, check_payable=check_payable)
            _print_preview(cli, result, rejects)
            return exit_code(result.report)
        report = _submit(
            cli, checked, export, SubmitSettings(batch=batch, rate=rate, encoding=options.encoding), rejects_file
        )
    print_report(cli, report, rejects, imported=export is not None)
    return exit_code(report)


def print_report(cli: Cli, report: "SubmitReport", rejects: Path | None, *, imported: bool) -> None:
    """Print the problems and the counts. An imported shop export has additional counts."""
    print_problems(cli, report, rejects)
    if cli.output_format == "table":
        print(_sentence(report, accepted="accepted"))
        return
    names = ("read", "accepted", "already_known", "differing", "refused", "unknown")
    extra = {"skipped": dict(sorted(report.skipped.items())), "flagged": report.flagged} if imported else {}
    cli.object({name: getattr(report, name) for name in names} | extra)


def print_problems(cli: Cli, report: "SubmitReport", rejects: Path | None) -> None:
    """Print the first rejections, the warnings and the reason for stopping."""
    for line in report.first_refused:
        order = f" ({line.order_id})" if line.order_id else ""
        cli.echo(f"line {line.line}{order}: {line.reason}")
    for line in report.first_differing:
        cli.echo(
            f"line {line.line} ({line.order_id}): an order with this ID was already accepted with different "
            "content; the stored order is unchanged"
        )
    if more := report.refused + report.differing - len(report.first_refused) - len(report.first_differing):
        rest = f"see {rejects} for all of them" if rejects else "use --rejects FILE to save them all"
        cli.echo(f"... and {more} more rejected lines; {rest}")
    for message, (count, order_ids) in report.warnings.items():
        others = f" and {count - len(order_ids)} more" if count > len(order_ids) else ""
        cli.echo(f"{', '.join(order_ids)}{others}: {message}")
    if report.unknown:
        cli.echo(
            f"{report.unknown} orders were sent but not confirmed, so they may not have been stored; submit the file "
            "again (duplicates are skipped)"
        )
    if not (report.read or report.stopped or report.interrupted):
        cli.echo("warning: the input contains no orders")
    if report.stopped:
        cli.echo(f"stopped: {report.stopped}")
    if report.interrupted:
        cli.echo(f"interrupted: {report.accepted} orders were accepted; submit the file again to continue")


def _submit(
    cli: Cli, source: FileIO, export: "OrderFile | None", settings: "SubmitSettings", rejects: BinaryIO | None
) -> "SubmitReport":
    from orderwright.application.pipeline.intake.parallel_submit import submit_parallel
    from orderwright.application.pipeline.intake.submit_file import submit_lines
    from orderwright.entrypoints.bootstrap import order_intake

    parallel = (_size(source) or 0) >= PARALLEL_MIN_BYTES and settings.rate is None
    if cli.settings.database_connections:  # each child process would open its own connections
        parallel = False
    with (
        log_above_progress_bar(is_drawn=can_draw_bar()),
        cli.runtime() as runtime,
        _process_pool(cli, settings, export) if parallel else nullcontext() as pool,
    ):
        stop = threading.Event()
        size = None if export else _size(source)
        display = _progress_bar(size) if sys.stderr.isatty() else nullcontext(_progress_lines())
        with stopping() as stopper, display as show:
            stopper.on_stop(stop.set)
            if pool:
                batches = export.batches(settings.batch) if export else source
                report = submit_parallel(batches, pool, rejects=rejects, on_progress=show, stop=stop)
            elif export:
                report = _importer(runtime, export, settings).submit_all(rejects=rejects, on_progress=show, stop=stop)
            else:
                intake = order_intake.intake(runtime, actor="cli")
                report = submit_lines(source, intake, settings, rejects=rejects, on_progress=show, stop=stop)
        if report.accepted and runtime.settings.replica_url:
            cli.echo(
                "the read replica may not have these orders yet; to make a later query wait for them, run the query "
                f"with --min-position {runtime.queries.event_log.head()}"
            )
        if (report.accepted or report.already_known) and not (report.stopped or report.interrupted):
            _warn_without_worker(cli, runtime)
    return report


def _warn_without_worker(cli: Cli, runtime: "Runtime") -> None:
    with suppress(StoreUnavailable):  # the orders are stored, so the command has succeeded
        if runtime.maintenance.has_worker():
            return
        if cli.settings.database_url:
            cli.echo("warning: no worker is running, so orders wait until you start `orderwright run`")
        else:
            cli.echo(
                f"warning: no worker is running on the database in {cli.settings.data_dir.absolute()}, so orders wait "
                "until you start `orderwright dev` with that data directory"
            )


def _importer(
    runtime: "Runtime",
    export: "OrderFile",
    settings: "SubmitSettings",
    before_storing: Callable[[], None] = lambda: None,
) -> "Importer":
    from orderwright.application.connectors.imports.importer import Importer
    from orderwright.application.connectors.imports.skipped_orders import SkippedOrders
    from orderwright.entrypoints.bootstrap import order_intake

    handler = runtime.handler()
    zone = runtime.settings.zone
    skipped = SkippedOrders(handler, zone)
    intake = order_intake.intake(runtime, actor="cli", before_storing=before_storing, follow_up=skipped.hold)
    return Importer(file=export, intake=intake, skipped=skipped, handler=handler, settings=settings, zone=zone)


def _process_pool(
    cli: Cli, settings: "SubmitSettings", export: "OrderFile | None"
) -> "AbstractContextManager[ProcessPool | None]":
    from orderwright.application.pipeline.intake.parallel_submit import ProcessPool, process_count
    from orderwright.entrypoints.bootstrap import Runtime, order_intake

    @contextmanager
    def open_intake(before_storing: Callable[[], None]) -> "Iterator[Intake | Importer]":
        with Runtime(cli.settings) as runtime:
            if export:
                yield _importer(runtime, export, settings, before_storing)
            else:
                yield order_intake.intake(runtime, actor="cli", before_storing=before_storing)

    if count := process_count():
        with suppress(OSError):
            return ProcessPool(count, open_intake, settings)
    return nullcontext()


def _open_source(name: str) -> FileIO:
    from orderwright.application.pipeline.intake.submit_file import UnreadableSourceError, open_source

    if name == "-" and fcntl.fcntl(0, fcntl.F_GETFL) & os.O_ACCMODE == os.O_WRONLY:  # see `entrypoints.cli`
        raise Usage("standard input is closed; specify a file to read the orders from")
    try:
        return open_source(name)
    except UnreadableSourceError as error:
        raise Usage(str(error)) from None


def _checked_source(cli: Cli, source: FileIO, encoding: str | None, stack: ExitStack) -> FileIO:
    from orderwright.application.pipeline.intake.submit_file import checked_source
    from orderwright.application.support.files.text_files import UnreadableTextError

    try:
        return stack.enter_context(checked_source(source, encoding))
    except UnreadableTextError as error:
        problem = str(error)
    except OSError as error:
        problem = str(error.strerror)
        if _size(source) is None:
            problem += "; piped input needs room for a copy in the directory that TMPDIR names"
    cli.echo(f"nothing was submitted: {problem}")
    raise typer.Exit(FAILED)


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


def _size(source: FileIO) -> int | None:
    state = os.fstat(source.fileno())
    return state.st_size if stat.S_ISREG(state.st_mode) else None


def _print_preview(cli: Cli, preview: "Preview", rejects: Path | None) -> None:
    """Print the result of a dry run."""
    report = preview.report
    print_problems(cli, report, rejects)
    if cli.output_format == "table":
        for order in preview.first_orders:
            print(*map(cell, _describe(order)), "", sep="\n")
        print(_sentence(report, accepted="valid"))
        if preview.totals:
            print(f"Total: {', '.join(format_money(total, code) for code, total in preview.totals.items())}")
    else:
        skipped = dict(sorted(report.skipped.items()))
        counts = {"read": report.read, "valid": report.accepted, "refused": report.refused, "skipped": skipped}
        cli.object({**counts, "totals": preview.totals, "first_orders": preview.first_orders})
    cli.echo("dry run: nothing was stored, and Orderwright did not check whether these orders were already submitted")


def _sentence(report: "SubmitReport", *, accepted: str) -> str:
    """Name only the outcomes that occurred, such as `2 orders were accepted, 1 was rejected`."""
    outcomes = {
        accepted: report.accepted,
        "already submitted": report.already_known,
        "rejected": report.refused + report.differing,
        "not confirmed": report.unknown,
        **{f"skipped ({spaced(reason)})": count for reason, count in sorted(report.skipped.items())},
    }
    parts: list[str] = []
    for outcome, count in outcomes.items():
        if count:
            subject = count if parts else counted(count, "order")
            parts.append(f"{subject} {'was' if count == 1 else 'were'} {outcome}")
    flagged = f" Orderwright flagged {counted(report.flagged, 'change')} in the shop." if report.flagged else ""
    return f"{', '.join(parts) or f'No order was {accepted}'}.{flagged}"


def _describe(order: Mapping[str, Any]) -> list[str]:
    currency, lines, address = order["currency"], order["lines"], order.get("ship_to", {})
    amounts = [(f"{line['quantity']} x {line['sku']}", line["amount"]) for line in lines[:PREVIEW_LINES]]
    if rest := lines[PREVIEW_LINES:]:
        amounts.append((f"{len(rest)} more lines", sum(line["amount"] for line in rest)))
    shipping = order["shipping"]
    tax = order.get("tax", 0)
    goods_include_tax = any(line.get("tax") for line in lines)
    if goods_include_tax and tax:  # without `tax`, `shipping` already includes `shipping_tax`
        shipping += order.get("shipping_tax", 0)
        tax -= order.get("shipping_tax", 0)
    tax_label = "other tax" if goods_include_tax else "tax"
    charges = [("shipping", shipping), (tax_label, tax), ("discount", -order.get("discount", 0))]
    charges += [(fee["name"], fee["amount"]) for fee in order.get("fees", ())]
    amounts += [*(charge for charge in charges if charge[1]), ("total", order["total"])]
    amounts += [(f"settled by {part['by']}", part["amount"]) for part in order.get("settled", ())]
    return [
        f"{order['order_id']}  {order.get('service', 'standard')}  {order.get('ordered_at', '')}".rstrip(),
        f"  to {', '.join(address.values())}" if address else "  no shipping address",
        *(f"  {label:44} {format_money(amount, currency):>16}" for label, amount in amounts),
    ]


def _progress_lines() -> ProgressCallback:
    """Print a progress line every few seconds."""
    next_report_at = time.monotonic() + REPORT_INTERVAL_S

    def show(report: "SubmitReport") -> None:
        nonlocal next_report_at
        if time.monotonic() >= next_report_at:
            next_report_at += REPORT_INTERVAL_S
            rejected = report.refused + report.differing
            Cli.echo(f"{report.accepted} accepted, {report.already_known} duplicates, {rejected} rejected")

    return show


@contextmanager
def _progress_bar(size: int | None) -> Iterator[ProgressCallback]:
    """Show a terminal progress bar."""
    from rich.console import Console
    from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

    columns = (BarColumn(), TextColumn("{task.description}"), TimeElapsedColumn())
    bar = Progress(*columns, console=Console(stderr=True, markup=False), transient=True)
    task = bar.add_task("reading", total=size)
    started_at = time.monotonic()

    def show(report: "SubmitReport") -> None:
        rate = (report.accepted + report.already_known) / max(0.001, time.monotonic() - started_at)
        text = f"{report.accepted:,} accepted  {report.refused + report.differing:,} rejected  {rate:,.0f}/s"
        bar.update(task, completed=report.bytes_read, description=text)

    with bar:
        yield show
