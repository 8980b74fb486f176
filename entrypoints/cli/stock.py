"""`orderwright stock`: receive, adjust and show stock."""

from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.files.csv_reader import normalize_header
from orderwright.application.stock_and_cancellation_csv import StockRow, StockTable, parse_units
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.bulk_file_actions import execute_rows
from orderwright.entrypoints.cli.command_decorator import Cli, MinPosition, command
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, Usage
from orderwright.entrypoints.cli.id_arguments import parse_id
from orderwright.entrypoints.cli.operator_identity import Reason, current_actor, required_reason
from orderwright.entrypoints.cli.time_options import AsOfOption, parse_as_of_option
from orderwright.entrypoints.cli.write_command_options import DryRun, Key, checked_id, report

if TYPE_CHECKING:
    from orderwright.application.commands.result import CommandResult
    from orderwright.entrypoints.bootstrap import Runtime

app = group("stock", "Receive, adjust and show stock.")

COLUMNS = ["warehouse", "sku", "on_hand", "allocated", "backordered", "available", "received", "shipped"]


Warehouse = Annotated[str | None, typer.Argument(metavar="WAREHOUSE", help="warehouse ID; omit with --file")]
Sku = Annotated[str | None, typer.Argument(metavar="SKU", help="product SKU; omit with --file")]


def _units(text: str) -> int:
    """Parse a quantity with the same rules as in CSV files. The default parser reads `1.000` as 1."""
    try:
        return parse_units(text, "it", signed=True)
    except CommandRefused as error:
        raise typer.BadParameter(error.reason) from None


def _received_units(text: str) -> int:
    if (units := _units(text)) < 1:
        raise typer.BadParameter("it must be at least 1")
    return units


@command(app, "receive")
def receive(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None, typer.Argument(parser=_received_units, metavar="QUANTITY", help="number of units received")
    ] = None,
    delivery: Annotated[
        str,
        typer.Option(
            help="ID of the incoming stock delivery; if you repeat the command with the same ID, the stock is added "
            "only once"
        ),
    ],
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV file of received stock, with the columns `warehouse`, `sku` and `quantity`", exists=True
        ),
    ] = None,
    dry_run: DryRun = False,
) -> int:
    """Add delivered goods to stock. Repeating the command with the same delivery ID adds only SKUs not yet recorded.

    All rows of a file are recorded together, so that each backordered order is allocated its stock in one step. A file
    with more than 10,000 SKUs is recorded in several batches. Thousands of rows pause other writes for a few seconds.
    A changed quantity in a repeated delivery rejects the whole delivery. Rows with quantity 0 are skipped, and the
    command then exits with code 4.

    If you scan goods one by one, give each scan its own delivery ID, and set `consolidation_window_s` for this command.
    With 600, a backordered order waits until ten minutes after the last scan that gave it more units. The wait ends
    early if something else triggers its allocation, such as a whole delivery or stock freed by another order. New
    orders do not wait.
    """
    from orderwright.application.commands.stock import ReceiveStock

    checked_id(delivery, "--delivery")
    if file is not None:
        _reject_arguments(warehouse, sku, quantity)
        return _receive_file(cli, file, delivery, dry_run=dry_run)
    row = _row(warehouse, sku, quantity)
    request = ReceiveStock(row.warehouse, decode_id(row.sku), row.units, delivery=delivery)
    with cli.runtime() as runtime:
        _check_warehouses(cli, runtime, [row])
        result = runtime.handler(dry_run=dry_run).execute(request, actor=current_actor(), dry_run=dry_run)
        window_s = runtime.settings.consolidation_window_s
    if dry_run or not result.applied:
        duplicate = f"delivery {delivery} was already recorded"
        return report(cli, f"{sku} at {warehouse}", result, dry_run=dry_run, duplicate=duplicate)
    cli.echo(f"received {quantity} of {sku} at {warehouse}")
    if window_s and (orders := result.effect.other_orders):
        cli.echo(
            f"this stock will be allocated to {len(orders)} waiting order(s) after a delay of {window_s:g} s. If "
            "other products for the same order arrive during the delay, all of them can ship in one parcel. To "
            "change the delay, set `consolidation_window_s`"
        )
    return OK


def _receive_file(cli: Cli, file: Path, delivery: str, *, dry_run: bool) -> int:
    from orderwright.application.commands.stock import MAX_DELIVERY_ITEMS, ReceiveDelivery

    rows = _merge_rows(_read(cli, StockTable(file, "quantity")))
    items = [(row.warehouse, decode_id(row.sku), row.units) for row in rows if row.units]
    starts = range(0, max(1, len(items)), MAX_DELIVERY_ITEMS)
    parts = [ReceiveDelivery(delivery, items[start : start + MAX_DELIVERY_ITEMS]) for start in starts]
    if len(parts) > 1:
        cli.echo(
            f"warning: the delivery has too many SKUs to record at once, so it is recorded in {len(parts)} "
            "parts; an order that is waiting for this stock may ship in several parcels"
        )
    earlier = len(items)
    with cli.runtime() as runtime:
        _check_warehouses(cli, runtime, rows)
        for part in parts:
            result = runtime.handler(dry_run=dry_run).execute(part, actor=current_actor(), dry_run=dry_run)
            earlier -= len(result.effect.stock)
            for change in result.effect.stock if dry_run else ():
                cli.echo(f"add {change.quantity} x {change.sku} at {change.warehouse}")
            report(cli, f"delivery {delivery}", result, dry_run=dry_run, duplicate="was already recorded")
    if empty := [row for row in rows if not row.units]:
        cli.echo(f"skipped {len(empty)} row(s) with quantity 0, starting with {empty[0].location}")
    summary = f"{len(items)} of {len(rows)} SKUs received" + (f" ({earlier} booked earlier)" if earlier else "")
    cli.echo(f"dry run: {summary}" if dry_run else summary)
    return PARTIAL if empty else OK


@command(app, "adjust", context={"ignore_unknown_options": True})
def adjust(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None,
        typer.Argument(
            parser=_units,
            metavar="QUANTITY",
            help="number of units to add or remove: positive for found stock, negative for lost stock",
        ),
    ] = None,
    reason: Reason = "",
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV file of stock corrections, with the columns `warehouse`, `sku`, `quantity` and `reason`",
            exists=True,
        ),
    ] = None,
    key: Key = "",
    dry_run: DryRun = False,
) -> int:
    """Correct a stock level by the number of units lost or found.

    If the lost units were allocated to orders, the newest of those orders go through stock allocation again.
    """
    from orderwright.application.commands.stock import AdjustStock

    if key:
        checked_id(key, "--key")
    elif file is not None and not dry_run:
        raise Usage(
            "--file needs --key (or --command-id). Pass an idempotency key, such as count-2026-06, so that a rerun "
            "does not adjust the stock twice"
        )
    with cli.runtime() as runtime:
        handler = runtime.handler(dry_run=dry_run)

        def adjust_row(row: StockRow) -> "CommandResult":
            explanation = required_reason(row.extra.get("reason") or reason)
            request = AdjustStock(row.warehouse, decode_id(row.sku), row.units, reason=explanation)
            return handler.execute(request, actor=current_actor(), key=key, dry_run=dry_run)

        if file is None:
            row = _row(warehouse, sku, quantity)
            _check_warehouses(cli, runtime, [row])
            return report(cli, f"{sku} at {warehouse}", adjust_row(row), dry_run=dry_run)
        _reject_arguments(warehouse, sku, quantity)
        rows = _merge_rows(_read(cli, StockTable(file, "quantity", ("reason",), signed=True)))
        for row in rows:  # before anything is recorded
            required_reason(row.extra["reason"] or reason)
        _check_warehouses(cli, runtime, rows)
        return execute_rows(cli, rows, adjust_row, summary="SKUs adjusted", dry_run=dry_run)


def _row(warehouse: str | None, sku: str | None, quantity: int | None) -> StockRow:
    if warehouse is None or sku is None or quantity is None:
        raise Usage("specify WAREHOUSE SKU QUANTITY, or --file")
    return StockRow("", _checked_warehouse(warehouse), parse_id(sku, "SKU"), quantity, {})


def _reject_arguments(*arguments: object) -> None:
    if any(argument is not None for argument in arguments):
        raise Usage("--file cannot be combined with WAREHOUSE SKU QUANTITY")


def _read(cli: Cli, table: StockTable) -> list[StockRow]:
    """Read and check the whole file before any row is recorded."""
    rows = list(table)
    for remark in table.warnings:
        cli.echo(remark)
    for row in rows:
        _checked_warehouse(row.warehouse, f"{row.location}: warehouse")
    return rows


def _merge_rows(rows: Iterable[StockRow]) -> list[StockRow]:
    """Merge the rows of the same warehouse and SKU."""
    merged: dict[tuple[str, str], StockRow] = {}
    for row in rows:
        key = (row.warehouse, row.sku)
        merged[key] = merged[key]._replace(units=merged[key].units + row.units) if key in merged else row
    return list(merged.values())


def _check_warehouses(cli: Cli, runtime: "Runtime", rows: list[StockRow]) -> None:
    """Warn of unknown warehouses. Under a misspelled ID, stock can be removed but not added."""
    configured = [warehouse.id for warehouse in runtime.settings.warehouses]
    spellings = {normalize_header(warehouse): warehouse for warehouse in configured}
    for row in rows:
        if (
            row.units > 0
            and row.warehouse not in configured
            and (meant := spellings.get(normalize_header(row.warehouse)))
        ):
            raise CommandRefused(
                f"warehouse {row.warehouse} is not in the settings; did you mean {meant}?", field=row.location or None
            )
    for warehouse in dict.fromkeys(row.warehouse for row in rows):
        if warehouse not in configured:
            cli.echo(
                f"warehouse {warehouse} is not in the settings ({', '.join(configured)}), so it cannot ship yet; add "
                "it to the `warehouses` setting"
            )


@command(app, "show", data=True)
def show(
    cli: Cli,
    sku: Annotated[
        str | None, typer.Option(help="show only the stock of this SKU, or of this bundle and its components")
    ] = None,
    warehouse: Annotated[str | None, typer.Option(help="show only the stock in this warehouse")] = None,
    at_least: MinPosition = 0,
    as_of: AsOfOption = None,
) -> None:
    """Show the stock on hand, allocated and available per warehouse and SKU."""
    from orderwright.application.bundles.stock import bundle_levels
    from orderwright.application.queries.stock_history import stock_as_of

    encoded_sku = parse_id(sku, "--sku") if sku else None
    cutoff = None if as_of is None else parse_as_of_option(cli, as_of)
    with cli.runtime() as runtime:
        if encoded_sku and cutoff is None and (recipe := runtime.bundle_catalog().recipe(encoded_sku)):
            components = runtime.queries.stock.of_components(recipe, warehouse)
            rows = [*bundle_levels(encoded_sku, recipe, components), *components]
        elif cutoff is None:
            rows = runtime.queries.stock.levels(sku=encoded_sku, warehouse=warehouse, at_least=at_least)
        else:
            rows = list(stock_as_of(runtime.queries.event_log, cutoff, sku=encoded_sku, warehouse=warehouse))
    empty = "no stock (or the projector has not caught up yet)" if as_of is None else "no stock at that time"
    cli.rows(map(asdict, rows), COLUMNS, empty=empty)


def _checked_warehouse(warehouse: str, name: str = "WAREHOUSE") -> str:
    from orderwright.application.commands.command import check_warehouse

    try:
        check_warehouse(warehouse, name)
    except CommandRefused as error:
        raise Usage(str(error)) from None
    return warehouse
