"""`orderwright payments`: money that goes back to a customer."""

from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.queries.labels import format_money
from orderwright.domain.keys import decode_id
from orderwright.domain.payment.events import RefundReason
from orderwright.entrypoints.cli.actor import note as noted
from orderwright.entrypoints.cli.actor import person
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.ids import parse_id
from orderwright.entrypoints.cli.order_actions import CommandId, Note, decided, fresh, line_of
from orderwright.entrypoints.cli.orders import OrderId

if TYPE_CHECKING:
    from orderwright.domain.payment import Payment

app = group("payments", "Give money back to a customer.")


Key = Annotated[
    str, typer.Option("--key", help="your own id of it, such as ticket-17: it is refunded once, however often you ask")
]


@command(app, "refund")
def refund(  # noqa: PLR0913 - one option each
    cli: Cli,
    *,
    order_id: OrderId,
    line: Annotated[
        list[str] | None,
        typer.Option(help="these goods: 2:1 is one unit of line 2 (lines count from 1); may be repeated"),
    ] = None,
    shipping: Annotated[bool, typer.Option("--shipping", help="the shipping, alone or with lines")] = False,
    amount: Annotated[
        str | None, typer.Option(help="so much: 5.00, or 500 in cents, as an order has it", show_default=False)
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="all that was paid and is not refunded yet")] = False,
    reason: Annotated[RefundReason, typer.Option(help="why")] = RefundReason.GOODWILL,
    note: Note = "",
    key: Key = "",
) -> int:
    """Refund goods, the shipping, an amount, or everything; a worker asks the gateway, and the customer gets a letter."""
    from orderwright.application.commands import refunds
    from orderwright.application.submission import parse_amount

    if sum([bool(line or shipping), amount is not None, everything]) != 1:
        raise Usage("say what to refund: --line 2:1, --shipping, --amount 5.00, or --all")
    lines, said = [line_of(one) for one in line or ()], noted(note)
    inner = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        handler = runtime.handler()
        before = handler.known(inner).view
        currency = before.order.placed.total.currency if before.order.placed else ""
        decision = refunds.refund(
            runtime.storage.safe(),
            lines=lines,
            amount=None if amount is None else parse_amount(amount, currency, "--amount"),
            shipping=shipping,
            reason=reason,
            note=said,
            by=person(),
        )
        done = handler.decide(inner, decision, command_id=fresh(f"refund:{inner}:{key}" if key else ""), actor=person())
        after = handler.known(inner).view.payment
        words = _promised(after, currency) if done.events else f"refunded before, under the key {key}"
    cli.say(f"{decode_id(inner)}: {words}")
    return 0


def _promised(payment: "Payment", currency: str) -> str:
    number, promised = max(payment.refunds.items())
    return f"refund {number}: {format_money(promised.amount(), currency)} go back to the customer"


@command(app, "withdraw")
def withdraw(
    cli: Cli,
    order_id: OrderId,
    number: Annotated[int, typer.Argument(metavar="REFUND", help="its number in `orders show`", min=1)],
    note: Note = "",
    command_id: CommandId = "",
) -> int:
    """Take back the promise of a refund, as far as the gateway has not paid it."""
    from orderwright.application.commands import refunds

    said = noted(note)
    return decided(
        cli,
        order_id,
        lambda runtime: refunds.withdraw(number, runtime.storage.safe(), note=said, by=person()),
        command_id,
    )


@command(app, "bounced")
def bounced(
    cli: Cli,
    order_id: OrderId,
    reference: Annotated[str, typer.Argument(metavar="REFERENCE", help="what the gateway calls the refund")],
    code: Annotated[str, typer.Option(help="why, in the gateway's words")] = "bounced",
    command_id: CommandId = "",
) -> int:
    """Record that refunded money came back to you: the customer still waits for it. It becomes a dead letter."""
    from orderwright.application.commands import refunds

    return decided(cli, order_id, lambda _: refunds.bounced(reference.strip(), noted(code, "--code")), command_id)
