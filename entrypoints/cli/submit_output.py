"""The progress display, report and dry-run preview of `orderwright submit`."""

import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from orderwright.application.queries.display_formatting import counted, format_money, spaced
from orderwright.entrypoints.cli.command_decorator import Cli

if TYPE_CHECKING:
    from orderwright.application.imports.converted_batch import Preview
    from orderwright.application.intake.submit_report import SubmitReport

REPORT_INTERVAL_S = 5.0
PREVIEW_LINES = 10

ProgressCallback = Callable[["SubmitReport"], None]


def print_report(cli: Cli, report: "SubmitReport", rejects: Path | None, *, imported: bool) -> None:
    """Print the problems and the counts. An imported shop export has additional counts."""
    print_problems(cli, report, rejects)
    if cli.output_format == "table":
        print(_sentence(report, accepted="accepted"))
        return
    names = ("read", "accepted", "already_known", "differing", "refused", "unknown")
    extra = {"skipped": dict(sorted(report.skipped.items())), "flagged": report.flagged} if imported else {}
    cli.object({name: getattr(report, name) for name in names} | extra)


def print_preview(cli: Cli, preview: "Preview", rejects: Path | None) -> None:
    """Print the result of a dry run."""
    from orderwright.application.diagnostics.logs import printable

    report = preview.report
    print_problems(cli, report, rejects)
    if cli.output_format == "table":
        for order in preview.first_orders:
            print(*map(printable, _describe(order)), "", sep="\n")
        print(_sentence(report, accepted="valid"))
        if preview.totals:
            print(f"Total: {', '.join(format_money(total, code) for code, total in preview.totals.items())}")
    else:
        skipped = dict(sorted(report.skipped.items()))
        counts = {"read": report.read, "valid": report.accepted, "refused": report.refused, "skipped": skipped}
        cli.object({**counts, "totals": preview.totals, "first_orders": preview.first_orders})
    cli.echo("dry run: nothing was stored, and Orderwright did not check whether these orders were already submitted")


def print_problems(cli: Cli, report: "SubmitReport", rejects: Path | None) -> None:
    """Print the first rejections, the warnings and the reason for stopping."""
    from orderwright.application.submission import NOT_UTF8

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
    if any(error.reason == NOT_UTF8 for line in report.first_refused for error in line.errors):
        cli.echo("specify the file's encoding, such as --encoding cp1252 for Western European Windows files")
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
    charges = [("shipping", order["shipping"]), ("tax", order.get("tax", 0)), ("discount", -order.get("discount", 0))]
    charges += [(fee["name"], fee["amount"]) for fee in order.get("fees", ())]
    amounts += [*(charge for charge in charges if charge[1]), ("total", order["total"])]
    amounts += [(f"settled by {part['by']}", part["amount"]) for part in order.get("settled", ())]
    return [
        f"{order['order_id']}  {order.get('service', 'standard')}  {order.get('ordered_at', '')}".rstrip(),
        f"  to {', '.join(address.values())}" if address else "  no shipping address",
        *(f"  {label:44} {format_money(amount, currency):>16}" for label, amount in amounts),
    ]


def submit_progress(size: int | None) -> AbstractContextManager[ProgressCallback]:
    return _progress_bar(size) if sys.stderr.isatty() else nullcontext(_progress_lines())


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
    """Show a terminal progress bar. Log lines appear above it."""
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
