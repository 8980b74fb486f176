"""`orderwright report`: export sales, money movements, payments, shipments, returns or stock for a range of days."""

from datetime import UTC, datetime
from typing import Annotated, Literal

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import usage_errors


@command(app, "report", example="report sales --from 2026-11-01 --to 2026-11-30 --output csv")
def report(  # noqa: PLR0913 - one argument per option
    cli: Cli,
    name: Annotated[
        Literal["sales", "movements", "payments", "shipments", "returns", "stock"],
        typer.Argument(metavar="REPORT", help="the report to print"),
    ],
    *,
    first: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="DATE",
            help="first day of the report (default: the first day of the month in which the report ends)",
        ),
    ] = None,
    last: Annotated[
        str | None, typer.Option("--to", metavar="DATE", help="last day of the report (default: today)")
    ] = None,
    output_format: Annotated[
        Literal["table", "csv", "json", "jsonl"], typer.Option("--output", "-o", help="output format")
    ] = "table",
    as_json: Annotated[bool, typer.Option("--json", help="shorthand for --output json")] = False,
    bank_references: Annotated[
        bool, typer.Option("--bank-references", help="show the movements' bank references, which are personal data")
    ] = False,
) -> None:
    """Export sales, money movements, payments, shipments, returns or stock for a range of days.

    The range includes its first and last day, in the configured time zone. Amounts are decimals, such as 12.50,
    and are strings in JSON.

    Sales: each shipment and refund has a row, in which `goods` + `shipping` + `fees` - `discount` + `tax` + `other` =
    `total`. `tax` is what the shop stated, and is empty if unknown. The refund of goods that never shipped is a
    `prepayment_refund` with a `total` of 0.

    Movements: the rows of the payments report, with the `payment_method` `gateway`, and each `receipt` and `repayment`
    outside the gateway. A correction is a later `receipt_reversed` or `repayment_reversed` row with a negative amount.
    `bank_date` and `bank_reference` are what staff entered with a payment. The reference is redacted by default.

    Payments: only the gateway's money. `source` is `orderwright`, `checkout` (captured before the order arrived) or
    `provider` (such as a refund in the Stripe Dashboard). A refund counts once the provider accepts it. If it fails
    later, a `refund_failed` row reverses it. A dispute counts only after the shop loses it.

    Shipments: `line` is the line's number in the submitted order, and `line_id` is its ID, if one was submitted. In
    this report and the returns report, `original_order_id` links a replacement order to the order that the customer
    paid for, and is otherwise empty.

    Returns: the first `action` is `requested`, or `claimed` for a parcel problem or a cancelled replacement. The return
    can then be `rejected` or `cancelled`. Received units are `restocked` or `written_off`. Settled units are
    `refunded`, `replaced`, `not_compensated`, or `already_refunded` if an earlier refund covered them. A refund shows
    its state on the day of the export: it is `refund_failed` or `refund_owed` while any part is unpaid. If no money
    goes back, it is `refund_credited` (it lowered the amount due), `refund_kept`, `refund_deducted` or
    `refund_withdrawn`. The first row of a settlement holds the whole `approved_refund` and `fee`, and `refund` is
    the part that has gone back to the customer. Units that were settled without a refund are
    `refunded_in_shop` if a connected shop refunded them. If it does so later, that row follows `not_compensated`.

    Stock: the columns count units on hand. `received` includes restocked returns. `transferred` is the net
    number of units that came from other warehouses, and `in_transit` those still on their way to this one.
    """
    from orderwright.application.back_office.reports.movements import movement_rows
    from orderwright.application.back_office.reports.period import Period
    from orderwright.application.back_office.reports.period_reports import REPORTS

    with usage_errors("--"):
        if bank_references and name != "movements":
            raise CommandRefused("only the movements report has bank references", field="bank-references")
        period = Period.parse(first, last, cli.settings.zone, datetime.now(UTC))
    cli.has_result = True
    if as_json:
        output_format = "json"
    with cli.runtime() as runtime:
        rows = REPORTS[name].rows(runtime.queries.event_log, period)
        if bank_references:
            rows = movement_rows(runtime.queries.event_log, period, decryptor=runtime.queries.order_detail.keys())
        cli.export(rows, REPORTS[name].columns, output_format)
    cli.echo(f"{name} from {period.first} to {period.last} ({period.zone})")
