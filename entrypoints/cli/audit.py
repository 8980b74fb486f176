"""`orderwright audit`: export the audit log."""

from typing import Annotated, Literal

import typer

from orderwright.entrypoints.cli.arguments import parse_period
from orderwright.entrypoints.cli.command_decorator import Cli, command, group

app = group("audit", "Export the audit log.")


@command(app, "export")
def export(
    cli: Cli,
    *,
    since: Annotated[
        str | None, typer.Option(help="export only entries since this date or time; 2h means two hours ago")
    ] = None,
    until: Annotated[
        str | None, typer.Option(help="export only entries up to this date or time; 2h means two hours ago")
    ] = None,
    output_format: Annotated[
        Literal["csv", "json", "jsonl"], typer.Option("--output", "-o", help="output format")
    ] = "csv",
) -> None:
    """Print the whole audit log, newest first, without customers' personal data.

    The columns are `at` (UTC), `who`, `kind`, `action`, `subject_type`, `subject_id` and `reason`. The kind `command`
    is a command on an order, stock or a dead letter. Its `action` is the event type, and its note is omitted because it
    can name a customer. The kinds `breaker` and `settings` are changes to circuit breakers and live settings, with the
    reason as the operator typed it. The kind `access` is access to personal data, a search by email address, or a
    change to a user, API token, webhook endpoint, subscription or bundle.

    The command fails if the projector does not catch up with the event log within `replica_wait_s`.
    """
    from orderwright.application.pipeline.queries.audit_log import AuditRecord

    first, last = parse_period(cli, since, until)
    cli.has_result = True
    with cli.runtime() as runtime:
        cli.export(runtime.queries.audit_log.export(first, last), AuditRecord._fields, output_format)
