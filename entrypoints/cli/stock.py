"""`orderwright stock`: goods that come in, are lost or found, and what is where."""

import uuid
from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.csv_import import StockRow, StockTable
from orderwright.entrypoints.cli.actor import Reason, person, required_reason
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.bulk import each
from orderwright.entrypoints.cli.command import AtLeast, Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.ids import parse_id

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime

app = group("stock", "Goods that come in, are lost or found, and what is where.")

COLUMNS = ["warehouse", "sku", "on_hand", "allocated", "backordered", "available", "received", "shipped"]


Warehouse = Annotated[str | None, typer.Argument(metavar="WAREHOUSE")]
Sku = Annotated[str | None, typer.Argument(metavar="SKU")]


@command(app, "receive")
def receive(
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[int | None, typer.Argument(min=1, max=1_000_000_000)] = None,
    delivery: Annotated[str, typer.Option(help="the delivery's own id: the same one is counted once")],
    file: Annotated[
        Path | None, typer.Option(help="all of the delivery: CSV with warehouse, sku, quantity", exists=True)
    ] = None,
) -> int:
    """Record that goods have arrived. Repeating it with the same delivery changes nothing."""
    from orderwright.domain.stock import Receive

    identity = parse_id(delivery, "--delivery")
    with cli.runtime() as runtime:
        handler, now = runtime.handler(), runtime.storage.store().now()

        def one(row: StockRow) -> str:
            receipt = Receive(quantity=row.units, delivery=delivery, at=now)
            command_id = f"receive:{identity}:{row.warehouse}:{row.sku}"
            done = handler.on_stock(row.warehouse, row.sku, receipt, command_id=command_id, actor="cli")
            return "" if done.events else f"delivery {delivery} was counted before"

        if file is not None:
            _alone(warehouse, sku, quantity)
            rows = _summed(_read(cli, StockTable(file, "quantity")))
            _warn(cli, runtime, [row.warehouse for row in rows])
            return each(cli, rows, one, done="articles received")
        row = _row(warehouse, sku, quantity)
        _warn(cli, runtime, [row.warehouse])
        cli.say(one(row) or f"received {quantity} of {sku} at {warehouse}")
        return 0


@command(app, "adjust", context={"ignore_unknown_options": True})
def adjust(  # noqa: PLR0913 - one option each
    cli: Cli,
    *,
    warehouse: Warehouse = None,
    sku: Sku = None,
    quantity: Annotated[int | None, typer.Argument(help="-3: three are gone; 2: two were found")] = None,
    reason: Reason = "",
    file: Annotated[
        Path | None, typer.Option(help="many articles: CSV with warehouse, sku, quantity, and reason", exists=True)
    ] = None,
    command_id: Annotated[
        str,
        typer.Option(help="the stocktaking's own id: with the same one each row is booked once", show_default=False),
    ] = "",
) -> int:
    """Correct a stock by what was lost or found. Orders whose goods are gone are planned again, those that came last."""
    from orderwright.domain.stock import Adjust

    if file is not None and not command_id:
        raise Usage("--file needs --command-id, such as count-2026-06: a repeat then books only what is missing")
    identity = parse_id(command_id, "--command-id") if command_id else str(uuid.uuid4())
    with cli.runtime() as runtime:
        handler, now = runtime.handler(), runtime.storage.store().now()

        def one(row: StockRow) -> str:
            why = required_reason(row.said.get("reason") or reason)
            correction = Adjust(quantity=row.units, reason=why, by=person(), at=now)
            book = f"adjust:{identity}:{row.warehouse}:{row.sku}"
            done = handler.on_stock(row.warehouse, row.sku, correction, command_id=book, actor=person())
            short = done.events.count("ShortPicked")
            if not done.events:
                return "was booked before" if row.units else "there is nothing to correct"
            return f"{short} parcels go without it and are planned again" if short else ""

        if file is not None:
            _alone(warehouse, sku, quantity)
            rows = _summed(_read(cli, StockTable(file, "quantity", ("reason",), signed=True)))
            for row in rows:  # before anything is booked
                required_reason(row.said["reason"] or reason)
            return each(cli, rows, one, done="articles corrected")
        words = one(_row(warehouse, sku, quantity))
        cli.say(f"{sku} at {warehouse}: {quantity:+}" + (f"; {words}" if words else ""))
        return 0


def _row(warehouse: str | None, sku: str | None, quantity: int | None) -> StockRow:
    if warehouse is None or sku is None or quantity is None:
        raise Usage("name WAREHOUSE SKU QUANTITY, or --file")
    return StockRow("", _checked(warehouse), parse_id(sku, "SKU"), quantity, {})


def _alone(*arguments: object) -> None:
    if any(argument is not None for argument in arguments):
        raise Usage("--file names the articles itself")


def _read(cli: Cli, table: StockTable) -> list[StockRow]:
    """All of it is read before anything is changed."""
    rows = list(table)
    for remark in table.remarks:
        cli.say(remark)
    for row in rows:
        _checked(row.warehouse, f"{row.place}: warehouse")
    return rows


def _summed(rows: Iterable[StockRow]) -> list[StockRow]:
    """An article that stands there several times is moved once."""
    found: dict[tuple[str, str], StockRow] = {}
    for row in rows:
        key = (row.warehouse, row.sku)
        found[key] = found[key]._replace(units=found[key].units + row.units) if key in found else row
    return list(found.values())


def _warn(cli: Cli, runtime: "Runtime", warehouses: Iterable[str]) -> None:
    known = [place.id for place in runtime.settings.warehouses]
    for warehouse in dict.fromkeys(warehouses):
        if warehouse not in known:
            cli.say(f"warehouse {warehouse} is not in the settings ({', '.join(known)}): nothing is sent from it yet")


@command(app, "show", data=True)
def show(
    cli: Cli,
    sku: Annotated[str | None, typer.Option(help="only this article")] = None,
    warehouse: Annotated[str | None, typer.Option(help="only this warehouse")] = None,
    at_least: AtLeast = 0,
) -> None:
    """Show what is where, and how much of it is promised."""
    with cli.runtime() as runtime:
        rows = runtime.queries.stock.levels(
            sku=parse_id(sku, "--sku") if sku else None, warehouse=warehouse, at_least=at_least
        )
    cli.rows([asdict(row) for row in rows], COLUMNS, empty="no stock (or the projector has not seen it yet)")


def _checked(warehouse: str, name: str = "WAREHOUSE") -> str:
    """Streams are made of it."""
    import re

    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.]{0,31}", warehouse):
        raise Usage(f"{name}: 1 to 32 letters, digits, dots and underscores")
    return warehouse
