"""`orderwright alerts`: email operators about problems that need attention."""

from typing import Annotated

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.background_processes import WithParent, serve
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED


@command(app, "alerts", settings=GATEWAY_OPTIONS)
def alerts(
    cli: Cli,
    *,
    once: Annotated[
        bool,
        typer.Option(
            "--once", help="run the alert checks once, print the daily summary, and exit without sending email"
        ),
    ] = False,
    with_parent: WithParent = False,
) -> int:
    """Send alerts and a daily summary to the email address in the alert_mail setting.

    An alert is sent once a problem has persisted for three minutes, and at most one email every ten minutes. It lists
    new problems with their fixes, and resolved problems. A recurring problem is reported at most hourly. Disk space
    counts as low below both 10% and 10 GB. If several alert processes run, only one of them sends email.

    The summary covers orders, payments and open problems, including further orders that a reported problem has
    affected. It contains no customer names or addresses.

    With --once, exits with code 1 if anything needs attention.
    """
    from orderwright.entrypoints.bootstrap.doctor import alert_worker, health_scanner
    from orderwright.workers.alerts.email_rendering import render_daily_summary

    if not once:
        return serve(cli, "watch", alert_worker, with_parent=with_parent)
    with cli.runtime() as runtime:
        summary, needs_attention = render_daily_summary(runtime.alerts, health_scanner(runtime.settings).scan())
    typer.echo(summary)
    return FAILED if needs_attention else 0
