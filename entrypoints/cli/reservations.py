"""`orderwright stock reservations` and `stock release`: list stock reservations, and end one."""

from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.arguments import parse_id
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import OK
from orderwright.entrypoints.cli.stock import app
from orderwright.entrypoints.cli.write_commands import DryRun, Json, apply, describe

if TYPE_CHECKING:
    from orderwright.application.back_office.stock.models import Reservation

COLUMNS = ["reference", "status", "order_id", "until", "warehouse", "sku", "quantity", "missing"]


@command(app, "reservations", data=True, example="stock reservations --sku CUP-BLUE")
def list_reservations(
    cli: Cli,
    sku: Annotated[
        str | None,
        typer.Option(help="list those with units of this SKU, oldest first, even if an order took them over"),
    ] = None,
    limit: Annotated[int, typer.Option(min=1, max=100_000, help="the number of reservations")] = 200,
) -> None:
    """List the open reservations that end first, with a row for each SKU and warehouse."""
    with cli.runtime() as runtime:
        query = runtime.queries.reservations
        if sku:
            ledgers = runtime.queries.stock_history.current(runtime.bundle_catalog().stock_sku(parse_id(sku, "--sku")))
            found = query.holding([ledger.stock() for ledger in ledgers.values()], limit + 1)
        else:
            found = query.open(limit + 1)
    cli.rows([row for reservation in found[:limit] for row in _rows(reservation)], COLUMNS, empty="no reservations")
    if len(found) > limit:
        cli.echo(f"the first {limit} reservations are shown; increase --limit to show more")


@command(app, "release", options={"dry_run": DryRun, "json": Json}, example="stock release K-81")
def release(cli: Cli, reference: Annotated[str, typer.Argument(help="the reservation's reference")]) -> int:
    """End a reservation, so that waiting orders and other carts can get its units."""
    from orderwright.application.back_office.stock.reservation_commands import ReleaseReservation

    encoded = parse_id(reference, "REFERENCE")
    with cli.runtime() as runtime:
        runtime.queries.reservations.get(encoded)  # a mistyped reference is an error
        result = apply(cli, runtime, ReleaseReservation(decode_id(encoded)))
    text = describe(ReleaseReservation.operation, result, dry_run=cli.dry_run)
    cli.echo(f"{'dry run: ' if cli.dry_run else ''}{decode_id(encoded)}: {text}")
    cli.outcome(result)
    return OK


def _rows(reservation: "Reservation") -> list[dict[str, Any]]:
    """A reservation whose lines a supplier ships has no units, and gets one row without them."""
    return [
        {name: getattr(reservation, name, getattr(units, name, None)) for name in COLUMNS}
        for units in reservation.units or [None]
    ]
