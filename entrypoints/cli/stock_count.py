"""`orderwright stock count`: set the stock on hand to counted quantities."""

from collections import Counter
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import StockRow, describe_sums, merge_rows
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.time_input import is_age, parse_time_of_day
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli import stock
from orderwright.entrypoints.cli.arguments import Encoding, QuantityColumn, SkuColumn, checked_id
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, REFUSED, Usage, usage_errors
from orderwright.entrypoints.cli.output import progress
from orderwright.entrypoints.cli.stock import Sku, Warehouse, app
from orderwright.entrypoints.cli.write_commands import MAX_MESSAGES, WRITE_OPTIONS

if TYPE_CHECKING:
    from orderwright.application.back_office.stock.count_batches import CountedSku
    from orderwright.application.pipeline.commands.result import CommandResult

_OPTIONS = {
    "confirm": "; pass --yes to apply it anyway",
    "packed_included": " with --packed included or --packed excluded",
}


@command(app, "count", options=WRITE_OPTIONS)
def count(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None, typer.Argument(parser=stock.signed_units, metavar="QUANTITY", help="number of units counted")
    ] = None,
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV or XLSX file with `warehouse`, `sku` and `quantity`, or a shop's or Odoo's export", exists=True
        ),
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
    location: Annotated[
        list[str] | None, typer.Option(help="read only this location of an export; repeat it to add up several")
    ] = None,
    add_reserved: Annotated[
        str | None, typer.Option(metavar="SHOP", help="add the units of this shop's open orders to its export")
    ] = None,
    at: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="when the units were counted, such as 2026-11-23T06:00 or 2h; default: now"),
    ] = None,
    packed: Annotated[
        Literal["included", "excluded"] | None,
        typer.Option(help="whether the count includes the units in packed parcels; required if any were recorded"),
    ] = None,
    picked: Annotated[
        int | None,
        typer.Option(
            min=0, metavar="UNITS", help="the picked or packed units that a count of one SKU left out, scanned or not"
        ),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="also apply the changes that need confirmation")] = False,
) -> int:
    """Set the stock on hand to a counted quantity, keeping the shipments and receipts since the count.

    A file needs --key, or --at with a date, so that a rerun changes nothing. A SKU that it does not list keeps its
    stock. Rows for the same SKU are summed, except at one location of a shop's export, where the SKU is skipped. So is
    a SKU whose quantity is empty, negative or a word, or whose change needs confirmation. The command then exits with
    code 4. It also skips the rows without a SKU. It lists the first skipped rows, and with --dry-run all of them.

    To enter the number of units lost or found instead of the total, use `stock adjust`.
    """
    from orderwright.application.back_office.stock.count_batches import CountRun
    from orderwright.application.back_office.stock.count_stock import CountStock
    from orderwright.application.pipeline.commands.result import ConfirmationRequired

    if cli.key:
        checked_id(cli.key, "--key")
    with usage_errors():
        counted_at = None if at is None else parse_time_of_day(at, cli.settings.zone, field="--at")
    if picked is not None and (file or packed == "included"):
        raise Usage("--picked cannot be combined with --file or --packed included; add the units to the quantity")
    names = stock.column_names(file, sku_column, quantity_column)
    has_skipped_rows = False
    if file is None:
        if location or add_reserved:
            raise Usage("--location and --add-reserved need --file")
        rows = [stock.single_row(warehouse, sku, quantity)]
    elif cli.key or cli.dry_run or (at and not is_age(at)):
        reserved = _reserved_units(cli, add_reserved) if add_reserved else None
        table = CountFile(
            path=file,
            warehouse=warehouse or "",
            locations=location or (),
            reserved=reserved,
            names=names,
            encoding=encoding,
        )
        rows, has_skipped_rows = _read(cli, table, sku, quantity)
    else:
        raise Usage(
            "--file needs --at with the date and time of the count, or an idempotency --key such as count-2026-11-23"
        )
    included = None if packed is None else packed == "included"
    if picked is not None:
        included = True
    create = partial(CountStock, at=counted_at, packed_included=included, confirm=yes)
    counts = [create(row.warehouse, decode_id(row.sku), row.units + (picked or 0)) for row in rows]
    with cli.runtime() as runtime:
        stock.check_warehouses(cli, runtime, rows, strict=True)
        run = CountRun(runtime.handler(dry_run=cli.dry_run), cli.actor, cli.key)
        with progress("SKUs compared") as show:
            run.review(counts, show)
        if (doubt := run.doubt()) and not yes:
            if not cli.dry_run:
                raise ConfirmationRequired(
                    f"{doubt}, so nothing was changed; check them with --dry-run, then pass --yes"
                )
            cli.echo(f"warning: {doubt}, so they need --yes")
        with progress("SKUs recorded") as show:
            run.record(show, dry_run=cli.dry_run)
    _print_skus(cli, rows, run.skus)
    code = _summarize(cli, run.skus)
    return PARTIAL if code == OK and has_skipped_rows else code


def _reserved_units(cli: Cli, shop: str) -> Counter[str]:
    """Return, by SKU, the units that a shop has deducted from its stock for its open orders."""
    from orderwright.entrypoints.bootstrap import shops

    reserved = Counter[str]()
    with cli.runtime() as runtime:
        api = shops.connector(runtime, shop, dry_run=True).calls.api
        for ids in batches({key for page in api.open_orders() for key in page.orders}, 100):
            for order in api.read(ids).values():
                reserved.update(order.reserved)
    return reserved


def _read(cli: Cli, table: CountFile, *arguments: object) -> tuple[list[StockRow], bool]:
    """Return one row per SKU, and whether an unusable row was skipped. Its SKU's other rows are skipped too."""
    rows = stock.read_rows(cli, table, *arguments)
    unusable = {(row.warehouse, row.sku): row for row in rows if row.problem or row.units < 0}
    messages = []
    for row in unusable.values():
        problem = row.problem or f"has negative stock ({row.units})"
        messages.append(f"{row.location}: skipped, because {decode_id(row.sku)} {problem}; count it")
    stock.echo_first(cli, messages, "skipped SKUs")
    rows = [row for row in rows if (row.warehouse, row.sku) not in unusable]
    stock.require_rows(rows, table.path)
    if sums := describe_sums(rows):
        cli.echo(sums)
    if table.rows_without_sku:
        cli.echo(f"warning: the units in {format_count(table.rows_without_sku, 'row')} without a SKU were not counted")
    return merge_rows(rows), bool(unusable or table.rows_without_sku)


def _result(sku: "CountedSku") -> "CommandResult":
    from orderwright.application.pipeline.commands.result import CommandResult, Effect, Status, StockChange

    if sku.is_repeat:
        return CommandResult(status=Status.DUPLICATE)
    changes = (StockChange(sku.command.warehouse, sku.command.sku, sku.difference),) if sku.difference else ()
    effect = Effect(stock=changes, other_orders=tuple(sku.losing_orders))
    return CommandResult(status=Status.APPLIED, effect=effect, notice=sku.notice)


def _print_skus(cli: Cli, rows: Sequence[StockRow], skus: "Sequence[CountedSku]") -> None:
    """Print every SKU that was skipped or takes units from orders. A dry run prints all changes."""
    others = 0
    for row, sku in zip(rows, skus, strict=True):
        cli.outcome(sku.refusal or _result(sku), row=row.location or None)
        is_notable = len(skus) == 1 or (not sku.is_repeat and (sku.difference or sku.has_remark))
        is_urgent = sku.refusal or sku.losing_orders
        if is_urgent or (is_notable and (cli.dry_run or (others := others + 1) <= MAX_MESSAGES)):
            prefix = f"{row.location}: " if row.location else "dry run: " if cli.dry_run else ""
            cli.echo(f"{prefix}{sku.command.sku} at {row.warehouse}: {_describe(sku)}")
    if others > MAX_MESSAGES:
        cli.echo(f"... and {others - MAX_MESSAGES} more changes not shown")


def _describe(sku: "CountedSku") -> str:
    if sku.refusal:
        return f"skipped, because {sku.refusal.reason}{_OPTIONS.get(sku.refusal.field or '', '')}"
    if sku.is_repeat:
        return "this count is already recorded"
    return sku.notice + (f"; these orders lose units: {', '.join(sku.losing_orders)}" if sku.losing_orders else "")


def _summarize(cli: Cli, skus: "Sequence[CountedSku]") -> int:
    skipped, repeats = sum(bool(sku.refusal) for sku in skus), sum(sku.is_repeat for sku in skus)
    changes = [sku.difference for sku in skus if sku.difference and not (sku.refusal or sku.is_repeat)]
    if len(skus) > 1:
        units = f"{sum(units for units in changes if units > 0)} units added, {-sum(min(0, n) for n in changes)} written off"
        others = {
            "unchanged": len(skus) - len(changes) - skipped - repeats,
            "already recorded": repeats,
            "skipped": skipped,
        }
        details = "".join(f", {number} {name}" for name, number in others.items() if number)
        cli.echo(f"{'dry run: ' if cli.dry_run else ''}{len(changes)} of {len(skus)} SKUs changed ({units}){details}")
    return OK if not skipped else PARTIAL if skipped < len(skus) else REFUSED
