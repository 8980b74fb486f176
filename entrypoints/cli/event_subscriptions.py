"""`orderwright subscriptions`: manage the subscriptions through which Python clients receive events."""

from dataclasses import asdict
from typing import Annotated

import typer

from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.arguments import Reason, parse_time_option, required_reason
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.write_commands import DryRun

app = group("subscriptions", "Manage the event subscriptions of Python programs.")

COLUMNS = ["name", "position", "lag", "oldest_unread", "consumer", "error"]

Name = Annotated[str, typer.Argument(help="subscription name")]


@command(app, "list", data=True)
def list_subscriptions(cli: Cli) -> None:
    """Show each subscription's position in the event log, how far behind it is, its consumer and any handler error.

    The lag includes events of the types that the subscription filters out. A connected shop has a subscription too,
    which has a consumer only during a pass.
    """
    from orderwright.application.pipeline.feed.subscriptions import lease_name

    with cli.runtime() as runtime:
        subscriptions = runtime.open_feed().subscriptions()
        owners = {lease.name: lease.holder for lease in runtime.coordination.held() if lease.held}
    rows = [{**asdict(status), "consumer": owners.get(lease_name(status.name))} for status in subscriptions]
    cli.rows(rows, COLUMNS, empty="no subscriptions")


@command(app, "skip")
def skip(
    cli: Cli,
    name: Name,
    position: Annotated[int, typer.Argument(help="position of the event, as shown in the subscription's error", min=1)],
    reason: Reason,
    *,
    dry_run: DryRun = False,
) -> None:
    """Skip the event on which a subscription's handler fails. The subscriber can keep running."""
    from orderwright.application.pipeline.feed.envelope import from_recorded

    with cli.runtime() as runtime:
        mover = runtime.checkpoint_mover(actor=cli.actor, reason=required_reason(reason), dry_run=dry_run)
        skipped = mover.skip(name, position)
    if isinstance(skipped, DamagedOrder):
        event = f"an unreadable event of order {decode_id(skipped.order_id)}"
    else:
        envelope = from_recorded(skipped)
        event = envelope.type + (f" of order {envelope.order_id}" if envelope.order_id else "")
    cli.echo(f"{name}: {'would skip' if dry_run else 'skipped'} {event} at position {position}")


@command(app, "rewind")
def rewind(
    cli: Cli,
    name: Name,
    reason: Reason,
    *,
    after: Annotated[
        int | None, typer.Option(metavar="POSITION", help="repeat the events after this position; 0 repeats all", min=0)
    ] = None,
    since: Annotated[
        str | None, typer.Option(metavar="TIME", help="repeat the events since this date, time or age, such as 2h")
    ] = None,
    dry_run: DryRun = False,
) -> None:
    """Deliver earlier events to a subscription's handler again. The subscriber can keep running."""
    target = after if since is None else parse_time_option(cli, since, "--since")
    if target is None or (after is not None and since is not None):
        raise Usage("pass either --after POSITION or --since TIME")
    with cli.runtime() as runtime:
        mover = runtime.checkpoint_mover(actor=cli.actor, reason=required_reason(reason), dry_run=dry_run)
        old, new = mover.rewind(name, target)
    verb = "would rewind" if dry_run else "rewound"
    cli.echo(f"{name}: {verb} from position {old} to {new}; events to repeat: up to {old - new}")


@command(app, "delete")
def delete(
    cli: Cli,
    name: Name,
    *,
    yes: Annotated[bool, typer.Option("--yes", help="confirm that the subscription should be deleted")] = False,
) -> None:
    """Delete a subscription and its checkpoint. Stop its consumers first."""
    from orderwright.application.connectors.shops.connector import subscription_name
    from orderwright.application.pipeline.feed.subscriptions import delete_subscription

    with cli.runtime() as runtime:
        cli.log_quietly()
        for shop in runtime.queries.shops():
            if shop.health and name == subscription_name(shop.name):
                raise Usage(
                    f"the shop {shop.name} needs subscription {name!r} to learn of shipped parcels. If it lags, run "
                    f"`orderwright doctor`; to remove the shop, use `orderwright shops disconnect {shop.name}`"
                )
        if not yes:
            raise Usage(
                f"deleting subscription {name!r} also deletes its checkpoint (its position in the event log). If a "
                "program subscribes with this name again, it may skip or repeat events; pass --yes to confirm"
            )
        delete_subscription(runtime.open_feed(), runtime.coordination.leases("cli"), name)
    cli.echo(f"deleted subscription {name}")
