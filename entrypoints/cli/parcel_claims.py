"""`orderwright parcels reship|refund|close`: decide what a customer gets for a lost, damaged or returned parcel."""

from dataclasses import dataclass
from functools import partial
from typing import Annotated, Any

import typer

from orderwright.domain.returns import ParcelProblem, Resolution
from orderwright.entrypoints.cli import refund_and_exchange_options as settlement
from orderwright.entrypoints.cli.arguments import Note, OrderId, checked_id, parse_lines, parse_note
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.parcels import Number, app
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, execute


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """The options that say what happened to which goods."""

    parcel: Number = None
    problem: Annotated[
        ParcelProblem | None,
        typer.Option(help="what happened to the parcel; not needed if the carrier already reported the problem"),
    ] = None
    line: Annotated[
        list[str] | None,
        typer.Option(
            help="lost, damaged or returned units, as LINE:QUANTITY, such as 2:1 for order line 2, quantity 1 "
            "(default: the whole parcel)"
        ),
    ] = None
    restock: Annotated[
        bool,
        typer.Option(
            "--restock",
            help="put the parcel's goods back into stock; use this option if the parcel came back to the warehouse",
        ),
    ] = False

    def arguments(self) -> dict[str, Any]:
        lines = parse_lines(self.line)
        return {"parcel": self.parcel, "problem": self.problem, "lines": lines, "restock": self.restock}


@command(app, "reship", options=WRITE_OPTIONS)
def reship(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    order_id: OrderId,
    claim: Claim,
    sku: settlement.Skus = None,
    text: settlement.Texts = None,
    ship_to: settlement.ShipTo = None,
    replacement_id: settlement.ReplacementId = "",
    earlier_refunds: settlement.Earlier = None,
    note: Note = "",
) -> int:
    """Send the goods of a lost, damaged or returned parcel again, as a free replacement order."""
    from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel

    request = ResolveParcel(
        checked_id(order_id),
        resolution=Resolution.REPLACE,
        **claim.arguments(),
        skus=settlement.parse_skus(sku),
        texts=settlement.parse_texts(text),
        address=settlement.read_address(ship_to),
        replacement_id=replacement_id,
        earlier_refunds=earlier_refunds,
        note=parse_note(note),
    )
    return execute(cli, request)


@command(app, "refund", options=WRITE_OPTIONS)
def refund(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    order_id: OrderId,
    claim: Claim,
    fee: settlement.Fee = None,
    shipping: settlement.Shipping = False,
    order_fees: settlement.OrderFees = False,
    outside_gateway: settlement.OutsideGateway = False,
    earlier_refunds: settlement.Earlier = None,
    note: Note = "",
) -> int:
    """Refund the goods of a lost, damaged or returned parcel.

    For a refund without a problem with a parcel, use `payments refund`.
    """
    from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel

    build = partial(
        ResolveParcel,
        resolution=Resolution.REFUND,
        shipping=shipping,
        order_fees=order_fees,
        outside_gateway=outside_gateway,
        **claim.arguments(),
        earlier_refunds=earlier_refunds,
        note=parse_note(note),
    )
    return settlement.execute_with_fee(cli, build, order_id, fee)


@command(app, "close", options=WRITE_OPTIONS)
def close(cli: Cli, *, order_id: OrderId, claim: Claim, note: Note = "") -> int:
    """Resolve a lost, damaged or returned parcel without a refund or a reshipment."""
    from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel

    request = ResolveParcel(
        checked_id(order_id), resolution=Resolution.NONE, **claim.arguments(), note=parse_note(note)
    )
    return execute(cli, request)
