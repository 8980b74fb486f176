"""`orderwright stock expect`, `transfer`, `cancel-incoming` and `incoming`: stock that has not arrived yet."""

import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import UTC, date
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.back_office.stock.stock_csv import DATE, DELIVERY, StockRow, StockTable, merge_rows
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.files import csv_cells
from orderwright.application.support.time_input import parse_date
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli import stock
from orderwright.entrypoints.cli.arguments import Encoding, QuantityColumn, SkuColumn, checked_id, parse_id
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import OK, Usage, usage_errors
from orderwright.entrypoints.cli.output import progress
from orderwright.entrypoints.cli.stock import Sku, Warehouse, app
from orderwright.entrypoints.cli.write_commands import KEYLESS_WRITE_OPTIONS, WRITE_OPTIONS, report

if TYPE_CHECKING:
    from orderwright.application.pipeline.commands.stock_command import StockCommand
    from orderwright.entrypoints.bootstrap import Runtime

COLUMNS = ["delivery", "warehouse", "sku", "quantity", "outstanding", "expected_on", "origin"]

Day = Annotated[
    str | None, typer.Option("--date", metavar="DATE", help="the day on which the units arrive, such as 2026-11-23")
]


@command(app, "expect", options=WRITE_OPTIONS)
def expect(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[
        int | None,
        typer.Argument(
            parser=stock.signed_units,
            metavar="QUANTITY",
            help="total number of units in the delivery, including those already received",
        ),
    ] = None,
    delivery: Annotated[str, typer.Option(help="ID of the delivery, such as the purchase order number")] = "",
    day: Day = None,
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV or XLSX file with the columns `warehouse`, `sku` and `quantity`, and optionally `delivery` "
            "and `date`",
            exists=True,
        ),
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
) -> int:
    """Announce a supplier's delivery, or change its quantities or its date.

    With only --delivery and --date, the command moves all outstanding units of a delivery or transfer to that day. A
    file leaves the SKUs that it does not list unchanged, and its columns take precedence over the options.
    """
    from orderwright.application.back_office.stock.incoming_stock import ExpectStock, outstanding_deliveries

    default = _date(day)
    names = stock.column_names(file, sku_column, quantity_column)
    if file is not None:
        table = StockTable(
            file, "quantity", (DELIVERY, DATE), warehouse=warehouse or "", expected=True, names=names, encoding=encoding
        )
        rows = _dated_rows(cli, table, delivery, sku, quantity)
    elif not delivery:
        raise Usage("specify the delivery's ID with --delivery")
    elif default and sku is None:
        with cli.runtime() as runtime:
            lines = outstanding_deliveries(runtime.handler(dry_run=True), delivery, warehouse)
            moved = [replace(line, date=default) for line in lines]
            return _execute(cli, runtime, moved)
    else:
        rows = [stock.single_row(warehouse, sku, quantity)._replace(extra={"delivery": delivery, "date": ""})]
    commands = [
        ExpectStock(
            row.warehouse, decode_id(row.sku), row.units, delivery=row.extra["delivery"], date=_day(row, default)
        )
        for row in rows
    ]
    with cli.runtime() as runtime:
        stock.check_warehouses(cli, runtime, rows, strict=True)
        return _execute(cli, runtime, commands)


@command(app, "transfer", options=KEYLESS_WRITE_OPTIONS)
def transfer(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    origin: Annotated[str, typer.Argument(metavar="FROM", help="the warehouse that sends the units")],
    destination: Annotated[str, typer.Argument(metavar="TO", help="the warehouse that will receive them")],
    sku: Sku = None,
    quantity: Annotated[
        int | None, typer.Argument(parser=stock.positive_units, metavar="QUANTITY", help="number of units sent")
    ] = None,
    delivery: Annotated[
        str,
        typer.Option(help="ID of the transfer; if you repeat the command with the same ID, the units move only once"),
    ],
    day: Day = None,
    file: Annotated[
        Path | None, typer.Option(help="CSV or XLSX file with the columns `sku` and `quantity`", exists=True)
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
) -> int:
    """Send units that no order needs to another warehouse.

    They are in transit until you run `stock receive` for that warehouse, with the same --delivery.
    """
    from orderwright.application.back_office.stock.incoming_stock import TransferStock

    checked_id(delivery, "--delivery")
    stock.checked_warehouse(destination, "TO")
    names = stock.column_names(file, sku_column, quantity_column)
    if file is None:
        rows = [stock.single_row(origin, sku, quantity)]
    else:
        table = StockTable(file, "quantity", warehouse=origin, names=names, encoding=encoding)
        rows = stock.read_rows(cli, table, sku, quantity)
        rows = [row for row in merge_rows(rows) if row.units]
        stock.require_rows(rows, file)
    create = partial(TransferStock, destination=destination, delivery=delivery, date=_date(day))
    commands = [create(origin, decode_id(row.sku), row.units) for row in rows]
    with cli.runtime() as runtime:
        stock.check_warehouses(cli, runtime, [StockRow("", destination, "", 1, {})], strict=True)
        return _execute(cli, runtime, commands)


@command(app, "cancel-incoming", options=WRITE_OPTIONS)
def cancel_incoming(
    cli: Cli,
    *,
    warehouse: Annotated[
        str | None, typer.Argument(metavar="WAREHOUSE", help="the warehouse that expects the units; default: all")
    ] = None,
    sku: Annotated[str | None, typer.Argument(metavar="SKU", help="default: all SKUs of the delivery")] = None,
    delivery: Annotated[str, typer.Option(help="ID of the delivery or transfer")],
    lost: Annotated[
        bool | None,
        typer.Option(
            "--lost/--returned",
            help="required for a transfer: write the units off, or put them back into the sending warehouse's stock",
        ),
    ] = None,
) -> int:
    """Record that the outstanding units of a delivery or transfer will not arrive."""
    from orderwright.application.back_office.stock.incoming_stock import CancelIncomingStock, outstanding_deliveries

    with cli.runtime() as runtime:
        if warehouse and sku:
            items = [(warehouse, sku)]
        else:
            lines = outstanding_deliveries(runtime.handler(dry_run=True), delivery, warehouse)
            items = [(line.warehouse, line.sku) for line in lines]
        commands = [CancelIncomingStock(*item, delivery=delivery, lost=lost) for item in items]
        try:
            return _execute(cli, runtime, commands)
        except CommandRefused as error:
            if error.field != "lost":
                raise
            raise CommandRefused(error.reason, field="--lost or --returned") from None


@command(app, "incoming", data=True)
def incoming(
    cli: Cli,
    sku: Annotated[str | None, typer.Option(help="show only this SKU")] = None,
    warehouse: Annotated[str | None, typer.Option(help="show only what this warehouse expects")] = None,
    delivery: Annotated[str | None, typer.Option(help="show only this delivery or transfer")] = None,
) -> None:
    """List the outstanding units of expected deliveries. A transfer has an origin."""
    encoded, name = sku and parse_id(sku, "--sku"), delivery and checked_id(delivery, "--delivery")
    with cli.runtime() as runtime:
        rows = runtime.queries.stock.deliveries(sku=encoded, warehouse=warehouse, delivery=name, limit=sys.maxsize)
    cli.rows(map(asdict, rows), COLUMNS, empty="no incoming stock (or the projector has not caught up yet)")


def _date(text: str | None) -> date | None:
    with usage_errors():
        return None if text is None else parse_date(text, field="--date")


def _day(row: StockRow, default: date | None) -> date | None:
    return date.fromisoformat(row.extra["date"]) if row.extra["date"] else default


def _iso_date(row: StockRow) -> str:
    from orderwright.application.connectors.imports.value_parsers import parse_date

    if not (text := row.extra["date"]):
        return ""
    if (at := parse_date(text, UTC)) is None:
        problem = f"the date {text[:30]!r} is invalid or ambiguous; write it as YYYY-MM-DD, such as 2026-11-23"
        raise CommandRefused(problem, field=row.location)
    return at.date().isoformat()


def _dated_rows(cli: Cli, table: StockTable, delivery: str, *arguments: object) -> list[StockRow]:
    """Return one row per delivery, warehouse and SKU, with its delivery ID and an ISO date or none."""
    rows, days = [], dict[tuple[str, ...], str]()
    for row in stock.read_rows(cli, table, *arguments):
        if not (name := row.extra["delivery"] or delivery):
            raise CommandRefused(
                "the row has no delivery ID; add a `delivery` column, or pass --delivery", field=row.location
            )
        name, day = decode_id(csv_cells.parse_id(name, "delivery", row.location)), _iso_date(row)
        if days.setdefault((row.warehouse, row.sku, name), day) != day:
            raise CommandRefused(
                f"delivery {name} lists this SKU with two dates; give each date its own delivery ID", field=row.location
            )
        rows.append(row._replace(extra={"delivery": name, "date": day}))
    stock.require_rows(rows, table.path)
    return merge_rows(rows, "delivery")


def _execute(cli: Cli, runtime: "Runtime", commands: Sequence["StockCommand"]) -> int:
    """Record the commands in batches. If there are several, check them all first, so that a refusal changes nothing."""
    from orderwright.application.pipeline.commands.stock_command import BATCH_SIZE, StockBatch

    if cli.yes:
        commands = [replace(each, confirm=True) for each in commands]
    handler = runtime.handler(dry_run=cli.dry_run)
    execute = partial(handler.execute, actor=cli.actor, key=cli.key and checked_id(cli.key, "--key"))
    changed = 0
    if len(commands) == 1:
        result = execute(commands[0], dry_run=cli.dry_run)
        return report(cli, commands[0], result, duplicate="was already recorded")
    parts = [StockBatch(part) for part in batches(commands, BATCH_SIZE)]
    for part in parts if len(parts) > 1 and not cli.dry_run else ():
        execute(part, dry_run=True)
    with progress("SKUs recorded") as show:
        for number, part in enumerate(parts):
            result = execute(part, dry_run=cli.dry_run)
            cli.outcome(result)
            changed += len(result.effect.incoming)
            for change in (*result.effect.stock, *result.effect.incoming) if cli.dry_run else ():
                cli.echo(str(change))
            show(number * BATCH_SIZE + len(part.commands), len(commands))
    unchanged = f", {len(commands) - changed} already recorded" if changed < len(commands) else ""
    cli.echo(f"{'dry run: ' if cli.dry_run else ''}{changed} of {len(commands)} SKUs changed{unchanged}")
    return OK
