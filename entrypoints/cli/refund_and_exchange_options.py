"""Options shared by the CLI commands that refund or replace goods."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.redaction import redact_repr
from orderwright.domain.returns.events import EarlierRefunds, Resolution
from orderwright.entrypoints.cli.arguments import Note, parse_id, parse_note, read_input
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.write_commands import apply, parse_amount, report

if TYPE_CHECKING:
    from orderwright.application.pipeline.commands.command import OrderCommand
    from orderwright.domain.values import Address

Fee = Annotated[
    str | None, typer.Option(help="fee to subtract from the refund; include the decimal places (5.00, not 5)")
]
Shipping = Annotated[bool, typer.Option("--shipping", help="also refund the shipping charge")]
OrderFees = Annotated[bool, typer.Option("--order-fees", help="also refund the order's fees, such as gift wrapping")]
OutsideGateway = Annotated[
    bool,
    typer.Option(
        "--outside-gateway", help="list the refund as money owed, which you repay yourself, for example as store credit"
    ),
]
Skus = Annotated[
    list[str] | None,
    typer.Option(
        "--sku",
        help="send a different product as the replacement, as LINE:SKU, such as 2:CUP-L; repeatable",
    ),
]
Texts = Annotated[
    list[str] | None,
    typer.Option("--text", help="a line's new personalization, as LINE:TEXT, such as '1:Size: Small'; repeatable"),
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


@redact_repr("text", "note")
@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The options of a command that can either refund or replace."""

    refund: Annotated[bool, typer.Option("--refund", help="refund what the customer paid for the units")] = False
    exchange: Annotated[
        bool, typer.Option("--exchange", help="send the customer replacement goods in a new order, free of charge")
    ] = False
    no_refund: Annotated[
        bool, typer.Option("--no-refund", help="give the customer neither a refund nor a replacement")
    ] = False
    fee: Fee = None
    shipping: Shipping = False
    order_fees: OrderFees = False
    outside_gateway: OutsideGateway = False
    sku: Skus = None
    text: Texts = None
    ship_to: ShipTo = None
    replacement_id: ReplacementId = ""
    earlier_refunds: Earlier = None
    note: Note = ""

    def arguments(self, *, needs_resolution: bool = True) -> dict[str, Any]:
        """Return the arguments of `SettlingCommand`, except for the fee, which depends on the order's currency."""
        flags = {Resolution.REFUND: self.refund, Resolution.REPLACE: self.exchange, Resolution.NONE: self.no_refund}
        chosen = [resolution for resolution, is_set in flags.items() if is_set]
        if len(chosen) > 1 or (needs_resolution and not chosen):
            raise Usage("specify one of --refund, --exchange and --no-refund")
        return {
            "resolution": chosen[0] if chosen else None,
            "shipping": self.shipping,
            "order_fees": self.order_fees,
            "outside_gateway": self.outside_gateway,
            "skus": parse_skus(self.sku),
            "texts": parse_texts(self.text),
            "address": read_address(self.ship_to),
            "replacement_id": self.replacement_id,
            "earlier_refunds": self.earlier_refunds,
            "note": parse_note(self.note),
        }


def parse_skus(options: list[str] | None) -> dict[int, str]:
    skus = {}
    for text in options or ():
        line, _, sku = text.partition(":")
        if not (line.isdecimal() and sku) or int(line) in skus:
            raise Usage(f"--sku {text}: expected LINE:SKU, such as 2:CUP-L, with each order line named only once")
        skus[int(line)] = sku
    return skus


def parse_texts(options: list[str] | None) -> dict[int, str]:
    """Return the texts by line number. The error does not repeat a text, which is personal data."""
    texts = {}
    for option in options or ():
        line, colon, text = option.partition(":")
        if not (line.isdecimal() and colon) or int(line) in texts:
            raise Usage("--text: expected LINE:TEXT, such as '1:Size: Small', with each order line named only once")
        texts[int(line)] = text
    return texts


def read_address(path: Path | None) -> "Address | None":
    from orderwright.application.pipeline.submission import parse_ship_to

    return None if path is None else parse_ship_to(read_input(path))


def execute_with_fee(cli: Cli, build: Callable[..., "OrderCommand"], order_id: str, fee: str | None) -> int:
    """Parse the fee in the order's currency, run `build(order_id, fee=...)`, and return the exit code."""
    encoded = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        handler = runtime.handler(dry_run=cli.dry_run)
        minor_units = 0 if fee is None else parse_amount(fee, handler.currency(encoded), option="--fee")
        request = build(order_id, fee=minor_units)
        result = apply(cli, runtime, request)
    return report(cli, request, result)
