"""`orderwright orders edit`: swap, add and remove goods before they ship."""

import re
from collections.abc import Callable
from typing import Annotated

import typer

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.entrypoints.cli.arguments import Note, OrderId, checked_id, parse_id, parse_lines
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.orders import app
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, apply, report

_SWAP = re.compile(
    r"(?P<line>[0-9]{1,9})(?:x(?P<quantity>[0-9]{1,9}))?:(?:(?P<sku>.+):(?P<amount>[^:]*)|(?P<plain_sku>[^:]+))"
)
_ADD = re.compile(r"(?P<sku>.+):(?P<quantity>[0-9]{1,9}):(?P<amount>[^:]+)")


@command(app, "edit", options=WRITE_OPTIONS)
def edit(  # noqa: PLR0913 - one argument per option
    cli: Cli,
    *,
    order_id: OrderId,
    swap: Annotated[
        list[str] | None,
        typer.Option(
            metavar="LINE:SKU",
            help="replace the line's unshipped units at the same price; 2x1:SKU replaces one unit of line 2, and "
            "2:SKU:29.90 sets the price of all replaced units; without a price, put a colon after a SKU that contains "
            "one; repeatable",
        ),
    ] = None,
    add: Annotated[
        list[str] | None,
        typer.Option(
            metavar="SKU:QUANTITY:AMOUNT", help="add a line; AMOUNT is the price of all its units; repeatable"
        ),
    ] = None,
    remove: Annotated[list[str] | None, typer.Option(metavar="LINE:QUANTITY", help="remove units; repeatable")] = None,
    payment: Annotated[
        str | None, typer.Option(metavar="TOKEN", help="charge a higher total's difference to this payment method")
    ] = None,
    paid_by: Annotated[
        str | None, typer.Option(metavar="NAME", help="how the shop collected the difference, such as 'Bank transfer'")
    ] = None,
    revision: Annotated[
        int | None, typer.Option(help="refuse the edit if the order has changed since this revision (see --dry-run)")
    ] = None,
    notify: Annotated[bool, typer.Option("--notify", help="email the customer once the edit is applied")] = False,
    note: Note = "",
) -> int:
    """Swap, add and remove goods that have not shipped, all or nothing.

    Amounts include tax and need their decimal places, such as 29.90. A worker stops the parcels, takes any second
    payment, and applies the edit. If a parcel ships first or the payment fails, the unchanged order needs attention.
    """
    from orderwright.application.orders.edit_order import EditOrder

    with cli.runtime() as runtime:
        currency = runtime.handler(dry_run=cli.dry_run).currency(parse_id(order_id, "ORDER"))

        def is_sku(text: str) -> bool:
            return bool(runtime.queries.stock.levels(sku=encode_id(text), limit=1))

        request = EditOrder(
            checked_id(order_id),
            swap=[parse_swap(text, currency, is_sku) for text in swap or ()],
            add=[parse_add(text, currency) for text in add or ()],
            remove=parse_lines(remove, "--remove"),
            payment=payment,
            paid_by=paid_by,
            revision=revision,
            notify=notify,
            note=note,
        )
        result = apply(cli, runtime, request)
    return report(cli, request, result)


def parse_swap(text: str, currency: str, is_sku: Callable[[str], bool]) -> Swap:
    """Parse `LINE[xQUANTITY]:SKU[:AMOUNT]`. The last of several colons always starts the amount, which may be empty."""
    if not (match := _SWAP.fullmatch(text)):
        raise Usage(f"--swap {text}: expected LINE:SKU or LINE:SKU:AMOUNT, such as 1:SHIRT-L")
    sku, price, amount = match["sku"] or match["plain_sku"], match["amount"], None
    if price:
        advice = f". If the SKU is {sku}:{price}, write {text}: with a final colon"
        amount = _parse_amount(price, currency, f"--swap {text}", advice)
        if is_sku(f"{sku}:{price}"):
            padded = f"0{price}" if amount else f"{0:02.{EXPONENTS[currency]}f}"
            raise Usage(
                f"--swap {text}: {price} could be a price or part of a SKU{advice}. For a price, write {padded}"
            )
    quantity = int(match["quantity"]) if match["quantity"] else None
    return Swap(line=int(match["line"]), sku=sku, quantity=quantity, amount=amount)


def parse_add(text: str, currency: str) -> NewLine:
    """Parse `SKU:QUANTITY:AMOUNT`. All other colons belong to the SKU."""
    if not (match := _ADD.fullmatch(text)):
        raise Usage(f"--add {text}: expected SKU:QUANTITY:AMOUNT, such as SOCKS:2:9.90")
    amount = _parse_amount(match["amount"], currency, f"--add {text}")
    return NewLine(sku=match["sku"], quantity=int(match["quantity"]), amount=amount)


def _parse_amount(text: str, currency: str, option: str, advice: str = "") -> int:
    from orderwright.application.amounts import parse_price

    try:
        return parse_price(text, currency, "amount")
    except CommandRefused as error:
        raise Usage(f"{option}: {error.reason}{advice}") from None
