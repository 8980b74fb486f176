"""`orderwright stock`: receive, adjust and show stock.

The other `stock` commands share this module's arguments, and its checks of files and warehouses.
"""

from collections.abc import Collection, Sequence
from dataclasses import asdict
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.application.back_office.stock.stock_csv import (
    NAME,
    REASON,
    ColumnNames,
    StockRow,
    StockTable,
    merge_rows,
    product_names,
    skip_totals,
)
from orderwright.application.support.files.csv_cells import parse_units
from orderwright.application.support.files.csv_reader import normalize_header
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.arguments import (
    AsOfOption,
    Encoding,
    QuantityColumn,
    Reason,
    SkuColumn,
    check_column_options,
    checked_id,
    parse_as_of_option,
    parse_id,
    required_reason,
)
from orderwright.entrypoints.cli.command_decorator import Cli, MinPosition, command, group
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, Usage, usage_errors
from orderwright.entrypoints.cli.write_commands import (
    KEYLESS_WRITE_OPTIONS,
    MAX_MESSAGES,
    WRITE_OPTIONS,
    apply,
    describe,
    execute_rows,
    report,
)

if TYPE_CHECKING:
    from orderwright.application.back_office.stock.count_file import CountFile
    from orderwright.application.pipeline.commands.result import CommandResult
    from orderwright.entrypoints.bootstrap import Runtime

app = group("stock", "Receive, count, transfer and show stock.")

Warehouse = Annotated[
    str | None, typer.Argument(metavar="WAREHOUSE", help="warehouse ID; omit it if --file has a warehouse column")
]
Sku = Annotated[str | None, typer.Argument(metavar="SKU", help="product SKU; omit with --file")]
COLUMNS = ["warehouse", "sku", "available", "on_hand", "allocated", "reserved", "backordered", "incoming"]
HISTORY_COLUMNS = ["recorded_at", "warehouse", "cause", "change", "on_hand", "actor", "order_id", "reference", "reason"]
_FURTHER_PART = "; if these are further units, pass a new --part"


def signed_units(text: str) -> int:
    """Parse a quantity with the same rules as in CSV files. The default parser reads `1.000` as 1."""
    try:
        return parse_units(text, "it", signed=True)
    except CommandRefused as error:
        raise typer.BadParameter(error.reason) from None


def positive_units(text: str) -> int:
    if (units := signed_units(text)) < 1:
        raise typer.BadParameter("it must be at least 1")
    return units


@command(app, "receive", options=KEYLESS_WRITE_OPTIONS, example="stock receive MAIN CUP-BLUE 100 --delivery truck-1")
def receive(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None,
        typer.Argument(parser=positive_units, metavar="QUANTITY", help="number of units received"),
    ] = None,
    delivery: Annotated[
        str,
        typer.Option(
            help="ID of the incoming stock delivery; if you repeat the command with the same ID, the stock is added "
            "only once"
        ),
    ],
    part: Annotated[
        str,
        typer.Option(
            help="ID of a further partial delivery under the same --delivery, such as the number of its delivery note",
            show_default=False,
        ),
    ] = "",
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV or XLSX file of received stock, with the columns `warehouse`, `sku` and `quantity`", exists=True
        ),
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
) -> int:
    """Add delivered goods to stock. Repeating the command with the same delivery ID adds only SKUs not yet recorded.

    The units reduce those that are expected or in transit under the delivery ID. The rest stays expected.

    All rows of a file are recorded together, so that each backordered order is allocated its stock in one step. A file
    with more than 10,000 SKUs is recorded in several batches. Thousands of rows pause other writes for a few seconds.
    A changed quantity in a repeated delivery rejects the whole delivery. Rows with quantity 0 are skipped, and the
    command then exits with code 4. A column `Name` gives the products the names that customers see.

    If you scan goods one by one, give each scan its own delivery ID, and set `consolidation_window_s` for this command.
    With 600, a backordered order waits until ten minutes after the last scan that gave it more units. The wait ends
    early if something else triggers its allocation, such as a whole delivery or stock freed by another order. New
    orders do not wait.
    """
    from orderwright.application.back_office.stock.commands import ReceiveStock

    checked_id(delivery, "--delivery")
    names = column_names(file, sku_column, quantity_column)
    if file is not None:
        table = StockTable(file, "quantity", [NAME], warehouse=warehouse or "", names=names, encoding=encoding)
        return _receive_rows(cli, merge_rows(read_rows(cli, table, sku, quantity)), delivery, part)
    row = single_row(warehouse, sku, quantity)
    request = ReceiveStock(row.warehouse, decode_id(row.sku), row.units, delivery=delivery, part=part)
    with cli.runtime() as runtime:
        check_warehouses(cli, runtime, [row])
        result = apply(cli, runtime, request)
        window_s = runtime.settings.consolidation_window_s
    if cli.dry_run or not result.applied:
        duplicate = f"delivery {delivery} was already recorded{_FURTHER_PART}"
        return report(cli, request, result, duplicate=duplicate)
    cli.outcome(result)
    remarks = [*map(str, result.effect.incoming), *filter(None, [result.notice])]
    cli.echo("; ".join([f"received {quantity} of {sku} at {warehouse}", *remarks]))
    if window_s and (orders := result.effect.other_orders):
        cli.echo(
            f"this stock will be allocated to {len(orders)} waiting order(s) after a delay of {window_s:g} s. If "
            "other products for the same order arrive during the delay, all of them can ship in one parcel. To "
            "change the delay, set `consolidation_window_s`"
        )
    return OK


def _receive_rows(cli: Cli, rows: list[StockRow], delivery: str, part: str) -> int:
    from orderwright.application.back_office.stock.commands import MAX_DELIVERY_ITEMS, ReceiveDelivery, ReceiveStock
    from orderwright.application.back_office.stock.products import save_names

    items = [(row.warehouse, decode_id(row.sku), row.units) for row in rows if row.units]
    starts = range(0, max(1, len(items)), MAX_DELIVERY_ITEMS)
    parts = [ReceiveDelivery(delivery, items[start : start + MAX_DELIVERY_ITEMS], part) for start in starts]
    if len(parts) > 1:
        cli.echo(
            f"warning: the delivery has too many SKUs to record at once, so it is recorded in {len(parts)} "
            "parts; an order that is waiting for this stock may ship in several parcels"
        )
    earlier = len(items)
    with cli.runtime() as runtime:
        check_warehouses(cli, runtime, rows)
        for batch in parts:
            result = apply(cli, runtime, batch)
            cli.outcome(result)
            earlier -= len(result.effect.stock)
            for change in result.effect.stock if cli.dry_run else ():
                cli.echo(str(change))
            duplicate = f"was already recorded{_FURTHER_PART}"
            text = describe(ReceiveStock.operation, result, dry_run=cli.dry_run, duplicate=duplicate)
            cli.echo(f"{'dry run: ' if cli.dry_run else ''}delivery {delivery}: {text}")
        if not cli.dry_run:
            save_names(runtime.queries.products.catalog, product_names(row for row in rows if row.units))
    if empty := [row for row in rows if not row.units]:
        cli.echo(f"skipped {len(empty)} row(s) with quantity 0, starting with {empty[0].location}")
    summary = f"{len(items)} of {len(rows)} SKUs received" + (f" ({earlier} booked earlier)" if earlier else "")
    cli.echo(f"dry run: {summary}" if cli.dry_run else summary)
    return PARTIAL if empty else OK


@command(app, "adjust", options=WRITE_OPTIONS, context={"ignore_unknown_options": True})
def adjust(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None,
        typer.Argument(
            parser=signed_units,
            metavar="QUANTITY",
            help="number of units to add or remove: positive for found stock, negative for lost stock",
        ),
    ] = None,
    reason: Reason = "",
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV or XLSX file of stock corrections, with the columns `warehouse`, `sku`, `quantity` and `reason`",
            exists=True,
        ),
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
) -> int:
    """Correct a stock level by the number of units lost or found.

    If the lost units were allocated to orders, those that have progressed least go through stock allocation again.

    To enter the quantity that you have counted instead of the difference, use `stock count`.
    """
    from orderwright.application.back_office.stock.commands import AdjustStock

    names = column_names(file, sku_column, quantity_column)
    if cli.key:
        checked_id(cli.key, "--key")
    elif file is not None and not cli.dry_run:
        raise Usage(
            "--file needs --key. Pass an idempotency key, such as count-2026-06, so that a rerun "
            "does not adjust the stock twice"
        )
    with cli.runtime() as runtime:

        def request(row: StockRow) -> AdjustStock:
            explanation = required_reason(row.extra.get("reason") or reason)
            return AdjustStock(row.warehouse, decode_id(row.sku), row.units, reason=explanation)

        def adjust_row(row: StockRow) -> "CommandResult":
            return apply(cli, runtime, request(row))

        if file is None:
            row = single_row(warehouse, sku, quantity)
            check_warehouses(cli, runtime, [row])
            return report(cli, request(row), adjust_row(row))
        table = StockTable(
            file, "quantity", (REASON,), signed=True, warehouse=warehouse or "", names=names, encoding=encoding
        )
        rows = merge_rows(read_rows(cli, table, sku, quantity))
        for row in rows:  # before anything is recorded
            required_reason(row.extra["reason"] or reason)
        check_warehouses(cli, runtime, rows)
        return execute_rows(cli, rows, adjust_row, operation=AdjustStock.operation, summary="SKUs adjusted")


@command(app, "show", data=True, example="stock show --sku CUP-BLUE")
def show(
    cli: Cli,
    sku: Annotated[
        str | None, typer.Option(help="show only the stock of this SKU, or of this bundle and its components")
    ] = None,
    warehouse: Annotated[str | None, typer.Option(help="show only the stock in this warehouse")] = None,
    at_least: MinPosition = 0,
    as_of: AsOfOption = None,
    *,
    show_all: Annotated[
        bool, typer.Option("--all", help="also show the units in transit, received and shipped")
    ] = False,
) -> None:
    """Show the stock on hand, allocated, reserved, available and incoming per warehouse and SKU."""
    from orderwright.application.back_office.stock.stock_history import stock_as_of
    from orderwright.application.pipeline.bundles.stock import bundle_levels

    encoded_sku = parse_id(sku, "--sku") if sku else None
    cutoff = None if as_of is None else parse_as_of_option(cli, as_of)
    with cli.runtime() as runtime:
        if encoded_sku and cutoff is None:
            encoded_sku = runtime.bundle_catalog().stock_sku(encoded_sku)
        if encoded_sku and cutoff is None and (recipe := runtime.bundle_catalog().recipe(encoded_sku)):
            components = runtime.queries.stock.of_components(recipe, warehouse)
            rows = [*bundle_levels(encoded_sku, recipe, components), *components]
        elif cutoff is None:
            rows = runtime.queries.stock.levels(sku=encoded_sku, warehouse=warehouse, at_least=at_least)
        else:
            rows = list(stock_as_of(runtime.queries.event_log, cutoff, sku=encoded_sku, warehouse=warehouse))
    empty = "no stock (or the projector has not caught up yet)" if as_of is None else "no stock at that time"
    details = ["in_transit", "received", "shipped"] if show_all else []
    cli.rows(map(asdict, rows), [*COLUMNS, *details], empty=empty)


@command(app, "history", example="stock history CUP-BLUE --all -o csv")
def history(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    sku: Annotated[str, typer.Argument(metavar="SKU", help="the product's SKU")],
    *,
    warehouse: Annotated[str | None, typer.Option(help="show only the movements in this warehouse")] = None,
    limit: Annotated[int, typer.Option(min=1, max=1_000_000, help="the number of entries")] = 50,
    show_all: Annotated[bool, typer.Option("--all", help="show every entry, whatever the limit")] = False,
    output_format: Annotated[
        Literal["table", "csv", "json", "jsonl"], typer.Option("--output", "-o", help="output format")
    ] = "table",
    as_json: Annotated[bool, typer.Option("--json", help="shorthand for --output json")] = False,
) -> None:
    """Show why a SKU's stock on hand changed, newest first, with the level after each entry.

    The output includes the reasons that people typed, which can contain personal data.
    """
    from orderwright.application.back_office.stock.movement_history import EXPORT_COLUMNS, export_row

    encoded_sku = parse_id(sku, "SKU")
    warehouse = checked_warehouse(warehouse) if warehouse else None
    cli.has_result = True
    if as_json:
        output_format = "json"
    with cli.runtime() as runtime:
        movements = runtime.queries.stock_history.all(encoded_sku, warehouse=warehouse, personal_data=True)
        shown = islice(movements, None if show_all else limit)
        if output_format == "table":
            cli.rows(map(asdict, shown), HISTORY_COLUMNS, empty="no movements are recorded under this SKU")
        else:
            rows = (export_row(encoded_sku, movement, cli.settings.zone) for movement in shown)
            cli.export(rows, EXPORT_COLUMNS, output_format)
        if next(movements, None):
            cli.echo("older entries exist; --all shows them")


def single_row(warehouse: str | None, sku: str | None, quantity: int | None) -> StockRow:
    if warehouse is None or sku is None or quantity is None:
        raise Usage("specify WAREHOUSE SKU QUANTITY, or --file")
    return StockRow("", checked_warehouse(warehouse), parse_id(sku, "SKU"), quantity, {})


def column_names(file: Path | None, sku_column: str, quantity_column: str) -> ColumnNames:
    check_column_options(file, sku_column, quantity_column)
    return ColumnNames(sku_column.strip(), quantity_column.strip())


def read_rows(cli: Cli, table: "StockTable | CountFile", *arguments: object) -> list[StockRow]:
    """Read and check the whole file before any row is recorded. `arguments` are those that the file replaces."""
    if any(argument is not None for argument in arguments):
        raise Usage("--file cannot be combined with SKU or QUANTITY")
    if table.warehouse:
        checked_warehouse(table.warehouse)
    rows = skip_totals(table, known=lambda items: _known_skus(cli, items))
    echo_first(cli, table.warnings, "messages about rows")
    for row in rows:
        checked_warehouse(row.warehouse, f"{row.location}: warehouse")
    return rows


def _known_skus(cli: Cli, items: Collection[tuple[str, str]]) -> set[str]:
    with cli.runtime() as runtime:
        return runtime.queries.products.existing(items)


def echo_first(cli: Cli, lines: Sequence[str], noun: str) -> None:
    """Print the first lines and the number of the others. A dry run prints all."""
    shown = lines if cli.dry_run else lines[:MAX_MESSAGES]
    cli.echo(*shown)
    if len(shown) < len(lines):
        cli.echo(f"... and {len(lines) - len(shown)} more {noun}; --dry-run lists all")


def require_rows(rows: Sequence[object], file: object) -> None:
    if not rows:
        raise CommandRefused("the file has no rows that can be used", field=str(file))


def check_warehouses(cli: Cli, runtime: "Runtime", rows: Sequence[StockRow], *, strict: bool = False) -> None:
    """Warn of unknown warehouses. Stock cannot be added under a misspelled ID or, if `strict`, any unknown one."""
    configured = [warehouse.id for warehouse in runtime.settings.warehouses]
    spellings = {normalize_header(warehouse): warehouse for warehouse in configured}
    for row in rows:
        if row.units > 0 and row.warehouse not in configured:
            if meant := spellings.get(normalize_header(row.warehouse)):
                problem = f"warehouse {row.warehouse} is not in the settings; did you mean {meant}?"
                raise CommandRefused(problem, field=row.location or None)
            if strict:
                problem = f"warehouse {row.warehouse} is not in the `warehouses` setting ({', '.join(configured)})"
                raise CommandRefused(problem, field=row.location or None)
    for warehouse in dict.fromkeys(row.warehouse for row in rows):
        if warehouse not in configured:
            cli.echo(
                f"warehouse {warehouse} is not in the settings ({', '.join(configured)}), so it cannot ship yet; add "
                "it to the `warehouses` setting"
            )


def checked_warehouse(warehouse: str, name: str = "WAREHOUSE") -> str:
    from orderwright.application.pipeline.commands.stock_command import check_warehouse

    with usage_errors():
        check_warehouse(warehouse, name)
    return warehouse
