"""Arguments, files and checks that the `orderwright stock` commands share."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.files.csv_reader import normalize_header
from orderwright.application.stock_and_cancellation_csv import StockRow, StockTable, parse_units
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.arguments import parse_id
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import Usage, usage_errors

if TYPE_CHECKING:
    from orderwright.application.stock.count_file import CountFile
    from orderwright.entrypoints.bootstrap import Runtime

app = group("stock", "Receive, count, transfer and show stock.")

Warehouse = Annotated[
    str | None, typer.Argument(metavar="WAREHOUSE", help="warehouse ID; omit it if --file has a warehouse column")
]
Sku = Annotated[str | None, typer.Argument(metavar="SKU", help="product SKU; omit with --file")]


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


def single_row(warehouse: str | None, sku: str | None, quantity: int | None) -> StockRow:
    if warehouse is None or sku is None or quantity is None:
        raise Usage("specify WAREHOUSE SKU QUANTITY, or --file")
    return StockRow("", checked_warehouse(warehouse), parse_id(sku, "SKU"), quantity, {})


def read_rows(cli: Cli, table: "StockTable | CountFile", *arguments: object) -> list[StockRow]:
    """Read and check the whole file before any row is recorded. `arguments` are those that the file replaces."""
    if any(argument is not None for argument in arguments):
        raise Usage("--file cannot be combined with SKU or QUANTITY")
    if table.warehouse:
        checked_warehouse(table.warehouse)
    rows = list(table)
    cli.echo(*table.warnings)
    for row in rows:
        checked_warehouse(row.warehouse, f"{row.location}: warehouse")
    return rows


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
    from orderwright.application.commands.stock_command import check_warehouse

    with usage_errors():
        check_warehouse(warehouse, name)
    return warehouse
