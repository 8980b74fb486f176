"""`orderwright returns`: create and approve customer returns, receive the goods, and issue refunds or replacements."""

from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.returns import ReturnReason, ReturnStatus
from orderwright.domain.values import Money, format_money
from orderwright.entrypoints.cli import refund_and_exchange_options as settlement
from orderwright.entrypoints.cli.arguments import Note, OrderId, checked_id, parse_id, parse_lines, parse_note
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.parcel_printing import write_document
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, execute

if TYPE_CHECKING:
    from orderwright.application.back_office.returns.queries import ReturnEntry

app = group("returns", "Manage customer returns, and refund or exchange the returned goods.")

Number = Annotated[int, typer.Argument(metavar="NUMBER", help="the return's number, as shown by `returns list`", min=1)]
COLUMNS = ["order_id", "number", "status", "reason", "goods", "received", "refund", "replacement_id", "created_at"]


@command(app, "list", data=True)
def list_returns(
    cli: Cli,
    *,
    order: Annotated[str | None, typer.Option(help="list only the returns of this order")] = None,
    status: Annotated[ReturnStatus | None, typer.Option(help="list only returns with this status")] = None,
    limit: Annotated[int, typer.Option(help="maximum number of returns to list", min=1, max=100_000)] = 50,
) -> None:
    """List customer returns and claims for lost, damaged or returned parcels, most recent first."""
    with cli.runtime() as runtime:
        query = runtime.queries.returns
        if order is None:
            entries = [entry for _, entry in query.recent(status, limit=limit)]
        else:
            entries = [e for e in reversed(query.of_order(parse_id(order, "--order"))) if status in {None, e.status}]
    rows = (_table_row(entry) if cli.output_format == "table" else asdict(entry) for entry in entries[:limit])
    if cli.rows(rows, COLUMNS, empty="no matching returns (or the projector has not caught up yet)") == limit:
        cli.echo(f"showing the first {limit} returns; increase --limit to show more")


def _table_row(entry: "ReturnEntry") -> dict[str, Any]:
    currency = entry.refunded.currency if entry.refunded else ""
    parts = entry.refund_outcome.parts() if entry.refund_outcome else {}
    return asdict(entry) | {
        "goods": [f"{line.quantity} x {line.sku}" for line in entry.lines],
        "received": sum(line.restocked + line.written_off for line in entry.lines),
        "refund": [f"{format_money(Money(amount=part, currency=currency))} {name}" for name, part in parts.items()],
    }


@command(app, "create", options=WRITE_OPTIONS, example="returns create WEB-1001 --line 1:2 --reason wrong_size")
def create(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    order_id: OrderId,
    line: Annotated[
        list[str] | None,
        typer.Option(help="units to return, as LINE:QUANTITY, such as 2:1 for order line 2, quantity 1; repeatable"),
    ] = None,
    everything: Annotated[
        bool, typer.Option("--all", help="include all of the order's units that are eligible for return")
    ] = False,
    reason: Annotated[ReturnReason, typer.Option(help="the customer's reason for the return")] = ReturnReason.OTHER,
    requested: Annotated[
        bool, typer.Option("--requested", help="create the return as a request that staff must approve later")
    ] = False,
    label: Annotated[bool, typer.Option("--label", help="buy a prepaid return label")] = False,
    override_window: Annotated[
        bool, typer.Option("--override-window", help="accept the return even if the return window has ended")
    ] = False,
    warehouse: Annotated[
        str, typer.Option(help="warehouse to return the goods to (default: the warehouse that shipped them)")
    ] = "",
    unbilled: Annotated[
        bool, typer.Option("--unbilled", help="take back goods that shipped after their cancellation or twice")
    ] = False,
    note: Note = "",
) -> int:
    """Create an approved return for shipped units of an open or closed order.

    Each order numbers its returns from 1, and can have up to 1,000.
    """
    from orderwright.application.back_office.returns.commands import CreateReturn

    if bool(line) == everything:
        raise Usage("specify what the customer returns: either --line LINE:QUANTITY or --all")
    request = CreateReturn(
        checked_id(order_id),
        lines=parse_lines(line),
        reason=reason,
        approve=not requested,
        label=label,
        override_window=override_window,
        warehouse=warehouse,
        note=parse_note(note),
        unbilled=unbilled,
    )
    return execute(cli, request)


@command(app, "approve", options=WRITE_OPTIONS)
def approve(cli: Cli, *, order_id: OrderId, number: Number, note: Note = "") -> int:
    """Approve a requested return."""
    from orderwright.application.back_office.returns.commands import ApproveReturn

    return execute(cli, ApproveReturn(checked_id(order_id), number=number, note=parse_note(note)))


@command(app, "reject", options=WRITE_OPTIONS)
def reject(cli: Cli, *, order_id: OrderId, number: Number, note: Note = "") -> int:
    """Reject a requested return."""
    from orderwright.application.back_office.returns.commands import RejectReturn

    return execute(cli, RejectReturn(checked_id(order_id), number=number, note=parse_note(note)))


@command(app, "cancel", options=WRITE_OPTIONS)
def cancel(cli: Cli, *, order_id: OrderId, number: Number, note: Note = "") -> int:
    """Cancel a return for which no goods have arrived."""
    from orderwright.application.back_office.returns.commands import CancelReturn

    return execute(cli, CancelReturn(checked_id(order_id), number=number, note=parse_note(note)))


@command(app, "buy-label", options=WRITE_OPTIONS)
def buy_label(cli: Cli, *, order_id: OrderId, number: Number) -> int:
    """Have a worker buy a prepaid label for an existing return.

    To save the label as a file afterward, use `returns label`.
    """
    from orderwright.application.back_office.returns.commands import RequestReturnLabel

    return execute(cli, RequestReturnLabel(checked_id(order_id), number=number))


@command(app, "label")
def save_label(
    cli: Cli,
    *,
    order_id: OrderId,
    number: Number,
    path: Annotated[
        Path | None, typer.Option("--file", help="file to save the return label to", dir_okay=False)
    ] = None,
) -> None:
    """Save a return's label as a printable file. It contains the customer's address.

    If the return has no label yet, use `returns buy-label` first.
    """
    from orderwright.entrypoints.bootstrap.web import api_backend

    with cli.runtime() as runtime:
        file = api_backend(runtime).print_batches().return_label(checked_id(order_id), number, actor=cli.actor)
    write_document(cli, file.content(), file.media_type, path, default_name="return-label")


@command(app, "receive", options=WRITE_OPTIONS)
def receive(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    order_id: OrderId,
    number: Number,
    restock: Annotated[bool, typer.Option("--restock", help="put the returned units back into stock")] = False,
    write_off: Annotated[bool, typer.Option("--write-off", help="record the returned units as unsellable")] = False,
    line: Annotated[
        list[str] | None,
        typer.Option(
            help="returned units that arrived, as LINE:QUANTITY, such as 2:1 for order line 2, quantity 1 "
            "(default: all units that are still expected)"
        ),
    ] = None,
    damaged: Annotated[
        list[str] | None,
        typer.Option(
            help="damaged units to write off, as LINE:QUANTITY, such as 2:1 for order line 2, quantity 1; use with "
            "--restock, which puts the other units back into stock"
        ),
    ] = None,
    warehouse: Annotated[
        str,
        typer.Option(help="warehouse that received the returned goods (default: the warehouse named in the return)"),
    ] = "",
    terms: settlement.Options,
) -> int:
    """Record that returned goods have arrived. With --refund, --exchange or --no-refund, also complete the return."""
    from orderwright.application.back_office.returns.commands import ReceiveReturn

    if restock == write_off:
        raise Usage(
            "specify either --restock or --write-off; to write off only some units, use --restock with "
            "--damaged LINE:QUANTITY"
        )
    build = partial(
        ReceiveReturn,
        number=number,
        restock=restock,
        lines=parse_lines(line),
        damaged=parse_lines(damaged, "--damaged"),
        warehouse=warehouse,
        **terms.arguments(needs_resolution=False),
    )
    return settlement.execute_with_fee(cli, build, order_id, terms.fee)


@command(app, "settle", options=WRITE_OPTIONS)
def settle(cli: Cli, *, order_id: OrderId, number: Number, terms: settlement.Options) -> int:
    """Complete a return by refunding or exchanging the units that have arrived."""
    from orderwright.application.back_office.returns.commands import SettleReturn

    build = partial(SettleReturn, number=number, **terms.arguments())
    return settlement.execute_with_fee(cli, build, order_id, terms.fee)


@command(app, "resolve-cancelled", options=WRITE_OPTIONS)
def resolve_cancelled(cli: Cli, *, order_id: OrderId, terms: settlement.Options) -> int:
    """Compensate the customer for the cancelled units of a replacement order."""
    from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveCancelledReplacement

    build = partial(ResolveCancelledReplacement, **terms.arguments())
    return settlement.execute_with_fee(cli, build, order_id, terms.fee)
