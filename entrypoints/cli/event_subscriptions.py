"""`orderwright subscriptions`: list and delete the subscriptions through which Python clients receive events."""

from dataclasses import asdict
from typing import Annotated

import typer

from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage

app = group("subscriptions", "List and delete the event subscriptions of Python programs.")

COLUMNS = ["name", "position", "lag", "oldest_unread", "consumer", "error"]


@command(app, "list", data=True)
def list_subscriptions(cli: Cli) -> None:
    """Show each subscription's position in the event log, how far behind it is, its consumer and any handler error.

    The lag includes events of the types that the subscription filters out. A connected shop has a subscription too,
    which has a consumer only during a pass.
    """
    from orderwright.application.feed.subscriptions import lease_name

    with cli.runtime() as runtime:
        subscriptions = runtime.open_feed().subscriptions()
        owners = {lease.name: lease.holder for lease in runtime.coordination.held() if lease.held}
    rows = [{**asdict(status), "consumer": owners.get(lease_name(status.name))} for status in subscriptions]
    cli.rows(rows, COLUMNS, empty="no subscriptions")


@command(app, "delete")
def delete(
    cli: Cli,
    name: Annotated[str, typer.Argument(help="subscription name")],
    *,
    yes: Annotated[bool, typer.Option("--yes", help="confirm that the subscription should be deleted")] = False,
) -> None:
    """Delete a subscription and its checkpoint. Stop its consumers first."""
    from orderwright.application.feed.subscriptions import delete_subscription
    from orderwright.application.shops.connector import subscription_name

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
