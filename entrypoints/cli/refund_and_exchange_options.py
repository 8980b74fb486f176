"""Options shared by the CLI commands that refund or replace goods."""

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.returns.events import EarlierRefunds, Resolution
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.id_arguments import parse_id
from orderwright.entrypoints.cli.operator_identity import current_actor
from orderwright.entrypoints.cli.write_command_options import read_input, report

if TYPE_CHECKING:
    from orderwright.application.commands.command import OrderCommand
    from orderwright.domain.values import Address

Refund = Annotated[bool, typer.Option("--refund", help="refund what the customer paid for the units")]
Exchange = Annotated[
    bool, typer.Option("--exchange", help="send the customer replacement goods in a new order, free of charge")
]
NoRefund = Annotated[bool, typer.Option("--no-refund", help="give the customer neither a refund nor a replacement")]
Fee = Annotated[
    str | None, typer.Option(help="fee to subtract from the refund; include the decimal places (5.00, not 5)")
]
Shipping = Annotated[bool, typer.Option("--shipping", help="also refund the shipping charge")]
Skus = Annotated[
    list[str] | None,
    typer.Option(
        "--sku",
        help="send a different product as the replacement, as LINE:SKU, such as 2:CUP-L; repeatable",
    ),
]
ShipTo = Annotated[
    Path | None,
    typer.Option(help="JSON file with the replacement order's shipping address; pass - to read standard input"),
]
ReplacementId = Annotated[
    str,
    typer.Option(
        help="ID for the replacement order (default: the original order ID plus the return number, such as SHOP-7-R1)"
    ),
]
Earlier = Annotated[
    EarlierRefunds | None,
    typer.Option(
        help="how to treat the order's earlier refunds: `deduct` subtracts them from what the customer gets now; "
        "`ignore` subtracts nothing. Choose `deduct` if the earlier refunds were for the same goods"
    ),
]


def parse_resolution(*, refund: bool, exchange: bool, no_refund: bool, required: bool = True) -> Resolution | None:
    flags = {Resolution.REFUND: refund, Resolution.REPLACE: exchange, Resolution.NONE: no_refund}
    chosen = [resolution for resolution, is_set in flags.items() if is_set]
    if len(chosen) > 1 or (required and not chosen):
        raise Usage("specify one of --refund, --exchange and --no-refund")
    return chosen[0] if chosen else None


def parse_skus(options: list[str] | None) -> dict[int, str]:
    skus = {}
    for text in options or ():
        line, _, sku = text.partition(":")
        if not (line.isdecimal() and sku) or int(line) in skus:
            raise Usage(f"--sku {text}: expected LINE:SKU, such as 2:CUP-L, with each order line named only once")
        skus[int(line)] = sku
    return skus


def parse_fee(text: str, currency: str) -> int:
    """Return minor units. Decimal places are required, because `5` is 0.05 for `--amount` but 5.00 in the dashboard."""
    from orderwright.application.amounts import parse_exact_decimal

    if (fee := parse_exact_decimal(text, currency)) is None:
        places = EXPONENTS[currency]
        raise Usage(f"--fee {text}: write the fee in {currency} with {places} decimal places, such as {5:.{places}f}")
    return fee


def read_address(path: Path | None) -> "Address | None":
    from orderwright.application.submission import parse_ship_to

    return None if path is None else parse_ship_to(read_input(path))


def execute_with_fee(
    cli: Cli, build: Callable[..., "OrderCommand"], order_id: str, fee: str | None, *, key: str, dry_run: bool
) -> int:
    """Parse the fee in the order's currency, run `build(order_id, fee=...)`, and return the exit code."""
    encoded = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        handler = runtime.handler(dry_run=dry_run)
        request = build(order_id, fee=0 if fee is None else parse_fee(fee, handler.currency(encoded)))
        result = handler.execute(request, actor=current_actor(), key=key, dry_run=dry_run)
    return report(cli, request, result, dry_run=dry_run)
