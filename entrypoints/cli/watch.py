"""`orderwright watch`: tells the staff by mail what a person must decide or mend."""

from typing import Annotated

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import GATEWAY, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.roles import WithParent, serve


@command(app, "alerts", settings=GATEWAY)
def watch(
    cli: Cli,
    *,
    once: Annotated[bool, typer.Option("--once", help="look once, and print the daily letter instead")] = False,
    with_parent: WithParent = False,
) -> int:
    """Write to alert_mail what a person must decide or mend, and once a day how the shop does.

    With --once the exit code is 1 if there is anything to decide or mend.
    """
    if once:
        return _once(cli)
    from orderwright.entrypoints.bootstrap.alert_role import alert_worker

    return serve(cli, "watch", alert_worker, with_parent=with_parent)


def _once(cli: Cli) -> int:
    from orderwright.entrypoints.bootstrap.alert_role import health_scanner
    from orderwright.workers.alerts.daily_summary import daily_letter

    with cli.runtime() as runtime:
        letter, needs_a_person = daily_letter(runtime.staff, health_scanner(runtime.settings).look())
    typer.echo(letter)
    return FAILED if needs_a_person else 0
