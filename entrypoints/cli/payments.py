"""`orderwright payments`: commands that retry declined payments, manage refunds and correct recorded payments."""

import sys
from typing import Annotated, NamedTuple

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.returns.events import EarlierRefunds
from orderwright.entrypoints.cli.arguments import (
    Channel,
    DeclineCode,
    Note,
    OrderId,
    Tag,
    checked_id,
    parse_id,
    parse_lines,
    parse_note,
)
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.refund_and_exchange_options import Earlier, OutsideGateway
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, apply, execute, execute_rows, parse_amount, report

app = group("payments", "Refund customers, retry or correct payments, and sync with the gateway.")


@command(app, "refund", options=WRITE_OPTIONS, example="payments refund WEB-1001 --amount 20.00 --key ticket-17")
def refund(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    order_id: OrderId,
    line: Annotated[
        list[str] | None,
        typer.Option(help="units to refund, as LINE:QUANTITY, such as 2:1 for order line 2, quantity 1; repeatable"),
    ] = None,
    shipping: Annotated[
        bool, typer.Option("--shipping", help="refund the shipping charge; can be combined with --line")
    ] = False,
    amount: Annotated[
        str | None,
        typer.Option(help="amount to refund, with its decimal places (5.00, not 5)"),
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="refund everything that can still be refunded")] = False,
    reason: Annotated[RefundReason, typer.Option(help="the reason for the refund")] = RefundReason.GOODWILL,
    earlier_refunds: Earlier = None,
    outside_gateway: OutsideGateway = False,
    note: Note = "",
) -> int:
    """Refund all or part of an order. A worker sends the refund to the payment gateway and emails the customer.

    For a lost, damaged or returned parcel, use `parcels refund`. For goods that the customer sends back, use `returns
    create`.
    """
    from orderwright.application.back_office.payments.refund_commands import RefundOrder

    if sum([bool(line or shipping), amount is not None, everything]) != 1:
        raise Usage("specify what to refund: --line LINE:QUANTITY, --shipping, --amount 5.00, or --all")
    lines, note, encoded = parse_lines(line), parse_note(note), parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        handler = runtime.handler(dry_run=cli.dry_run)
        minor_units = None if amount is None else parse_amount(amount, handler.currency(encoded))
        request = RefundOrder(
            order_id,
            lines=lines,
            shipping=shipping,
            amount=minor_units,
            reason=reason,
            note=note,
            earlier_refunds=earlier_refunds,
            outside_gateway=outside_gateway,
        )
        result = apply(cli, runtime, request)
    return report(cli, request, result, duplicate=f"already refunded with the key {cli.key}")


@command(app, "withdraw", options=WRITE_OPTIONS)
def withdraw(
    cli: Cli,
    *,
    order_id: OrderId,
    number: Annotated[int, typer.Argument(metavar="REFUND", help="refund number, as shown by `orders show`", min=1)],
    note: Note = "",
) -> int:
    """Cancel the part of a refund that is not paid yet, at the payment gateway or outside it."""
    from orderwright.application.back_office.payments.refund_commands import WithdrawRefund

    return execute(cli, WithdrawRefund(checked_id(order_id), number=number, note=parse_note(note)))


@command(app, "decide", options=WRITE_OPTIONS)
def decide(
    cli: Cli,
    *,
    order_id: OrderId,
    item: Annotated[str, typer.Argument(metavar="ITEM", help="the item's key, as shown by `attention list`")],
    earlier_refunds: Annotated[
        EarlierRefunds, typer.Option(help="`deduct` pays only the difference; `ignore` pays the whole amount")
    ],
    note: Note = "",
) -> int:
    """Answer a needs-attention item that asks whether an earlier refund was for the same goods."""
    from orderwright.application.back_office.payments.refund_commands import DecideRefund

    return execute(
        cli, DecideRefund(checked_id(order_id), item=item, earlier_refunds=earlier_refunds, note=parse_note(note))
    )


@command(app, "refund-failed", options=WRITE_OPTIONS)
def refund_failed(
    cli: Cli,
    *,
    order_id: OrderId,
    reference: Annotated[str, typer.Argument(metavar="REFERENCE", help="the payment gateway's ID of the refund")],
    code: Annotated[str, typer.Option(help="the payment gateway's failure code for the refund")] = "bounced",
) -> int:
    """Record that a refund failed after the payment gateway had confirmed it.

    The customer is still owed the money, so the refund moves to the dead-letter queue.
    """
    from orderwright.application.back_office.payments.refund_commands import RecordRefundBounced

    return execute(cli, RecordRefundBounced(checked_id(order_id), reference=reference, code=parse_note(code, "--code")))


@command(app, "reverse", options=WRITE_OPTIONS)
def reverse(
    cli: Cli,
    *,
    order_id: OrderId,
    number: Annotated[
        int | None, typer.Option(help="the payment's number; if the order has several, omit it to list them", min=0)
    ] = None,
    note: Note = "",
) -> int:
    """Reverse a payment that was recorded by mistake, as on the wrong invoice. This moves no money.

    It also reverses a connected shop's payment that no gateway made, such as a bank transfer. That payment has the
    number 0.
    """
    from orderwright.application.back_office.payments.corrections import SHOP_PAYMENT, ReversePayment

    try:
        return execute(cli, ReversePayment(checked_id(order_id), number=number, note=parse_note(note)))
    except CommandRefused as error:
        if number == SHOP_PAYMENT and error.field == "number":  # without a shop's payment, numbers start at 1
            raise Usage(f"--number: {error.reason}") from error
        raise


@command(app, "keep-excess", options=WRITE_OPTIONS, example="payments keep-excess INVOICE-1 --amount 0.20")
def keep_excess(
    cli: Cli,
    *,
    order_id: OrderId,
    amount: Annotated[str, typer.Option(help="the whole excess, with its decimal places, such as 0.20")],
    note: Note = "",
) -> int:
    """Keep what a customer paid beyond the open amount, so that it is no longer listed as money owed."""
    from orderwright.application.back_office.payments.corrections import KeepExcess

    encoded = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        currency = runtime.handler(dry_run=cli.dry_run).currency(encoded)
        request = KeepExcess(order_id, amount=parse_amount(amount, currency), note=parse_note(note))
        result = apply(cli, runtime, request)
    return report(cli, request, result)


class _Declined(NamedTuple):
    location: str  # the order ID


@command(app, "retry", options=WRITE_OPTIONS, example="payments retry --decline-code processing_error --dry-run")
def retry(
    cli: Cli,
    order_id: Annotated[str | None, typer.Argument(metavar="ORDER", help="order ID; omit it to use filters")] = None,
    *,
    decline_code: DeclineCode = None,
    channel: Channel = None,
    tag: Tag = None,
    note: Note = "",
) -> int:
    """Try a softly declined payment again now, for one order or for all held orders that match the filters."""
    from orderwright.application.back_office.payments.retry_commands import RetryPayment
    from orderwright.application.pipeline.projections.query_interface import OrderFilter

    if (order_id is None) != bool(decline_code or channel or tag):
        raise Usage("specify either an order, or any of --decline-code, --channel and --tag")
    note = parse_note(note)
    if order_id is not None:
        return execute(cli, RetryPayment(checked_id(order_id), note=note))
    criteria = OrderFilter(hold=HoldReason.AWAITING_PAYMENT, decline_code=decline_code, channel=channel, tag=tag)
    with cli.runtime() as runtime:
        held = (order.summary for order in runtime.queries.orders.find(criteria, limit=sys.maxsize))
        rows = [_Declined(order.order_id) for order in held if order.decline_code]
        return execute_rows(
            cli,
            rows[::-1],
            lambda row: apply(cli, runtime, RetryPayment(row.location, note=note)),
            operation=RetryPayment.operation,
            summary="payments retried",
            rejected="refused",
        )


@command(app, "stop-retries", options=WRITE_OPTIONS)
def stop_retries(cli: Cli, *, order_id: OrderId, note: Note = "") -> int:
    """Make no more of an order's scheduled retries. The customer can still pay until the day of the last one."""
    from orderwright.application.back_office.payments.retry_commands import StopPaymentRetries

    return execute(cli, StopPaymentRetries(checked_id(order_id), note=parse_note(note)))


@command(app, "sync", options=WRITE_OPTIONS)
def sync(cli: Cli, *, order_id: OrderId) -> int:
    """Have a worker record the captures, refunds and disputes that were made directly at the payment gateway."""
    from orderwright.application.back_office.payments.commands import SyncPayment

    return execute(cli, SyncPayment(checked_id(order_id)))
