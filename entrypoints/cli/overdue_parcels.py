"""`orderwright parcels record-overdue`: record one outcome for many parcels that are overdue in transit."""

from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.entrypoints.cli.arguments import checked_id
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import OK, Usage
from orderwright.entrypoints.cli.parcels import app
from orderwright.entrypoints.cli.write_commands import KEYLESS_WRITE_OPTIONS, Yes, apply, confirm, execute_rows

if TYPE_CHECKING:
    from orderwright.application.pipeline.commands.result import CommandResult


@command(app, "record-overdue", options=KEYLESS_WRITE_OPTIONS)
def record_overdue(
    cli: Cli,
    *,
    outcome: Annotated[Literal["delivered", "lost", "returned"], typer.Argument(help="what happened to the parcels")],
    order_id: Annotated[
        list[str] | None, typer.Argument(metavar="[ORDER]...", help="order IDs (default: all orders)")
    ] = None,
    min_days: Annotated[
        int, typer.Option(help="only parcels that shipped at least this many days ago", min=0, max=36_500)
    ] = 0,
    cash_on_delivery: Annotated[
        bool,
        typer.Option(
            "--cash-on-delivery",
            help="include cash on delivery parcels, whose cash counts as collected only if they were delivered",
        ),
    ] = False,
    yes: Yes = False,
) -> int:
    """Record the parcels that are overdue in transit as delivered, lost or returned."""
    from orderwright.application.back_office.shipping.commands import DeliveryOutcome, RecordDelivery
    from orderwright.application.back_office.shipping.overdue_parcels import (
        OverdueParcel,
        consequences,
        outcome_command,
    )
    from orderwright.domain.event_summary_formatting import format_count
    from orderwright.domain.id_encoding import encode_id

    chosen = DeliveryOutcome(outcome)
    named = {checked_id(text) for text in order_id or ()}
    with cli.runtime() as runtime:
        latest = runtime.queries.now() - timedelta(days=min_days)
        parcels = [parcel for parcel in runtime.queries.overdue_parcels() if parcel.shipped_at <= latest]
        if named:
            parcels = [parcel for parcel in parcels if parcel.order_id in named]
        if unmatched := named - {parcel.order_id for parcel in parcels}:
            raise Usage(f"no overdue parcel matches {', '.join(sorted(unmatched))}; nothing was changed")
        if not parcels:
            cli.echo("no overdue parcel matches")
            return OK
        cli.echo(consequences(chosen, includes_cash=cash_on_delivery))
        if not (yes or cli.dry_run):
            effect = f"record {format_count(len(parcels), 'parcel')} as {outcome}"
            confirm(effect, answer=str(len(parcels)), prompt="the number of parcels")
        handler = runtime.handler(dry_run=cli.dry_run)

        def record(parcel: OverdueParcel) -> "CommandResult":
            view = handler.load_order(encode_id(parcel.order_id)).view
            request = outcome_command(
                view, parcel.number, outcome=chosen, includes_cash=cash_on_delivery, remedy="add --cash-on-delivery"
            )
            return apply(cli, runtime, request)

        return execute_rows(
            cli, parcels, record, operation=RecordDelivery.operation, summary="outcomes recorded", rejected="skipped"
        )
