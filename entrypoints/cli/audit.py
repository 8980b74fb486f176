"""`orderwright audit`: export the audit log."""

import sys
from typing import Annotated, Literal

import typer

from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.arguments import parse_time_option
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage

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
    change to a user, API token, webhook endpoint or bundle.

    The command fails if the projector does not catch up with the event log within `replica_wait_s`.
    """
    from orderwright.application.files.csv_export import csv_chunks
    from orderwright.application.queries.audit_log import AuditRecord

    first = None if since is None else parse_time_option(cli, since, "--since")
    last = None if until is None else parse_time_option(cli, until, "--until", end_of_day=True)
    if first and last and first > last:
        raise Usage(f"--since {since} is later than --until {until}; swap them")
    cli.has_result = True
    with cli.runtime() as runtime:
        records = runtime.queries.audit_log.export(first, last)
        if output_format == "csv":
            sys.stdout.buffer.writelines(chunk.encode() for chunk in csv_chunks(AuditRecord._fields, records))
        else:
            cli.output_format = output_format
            cli.rows((record._asdict() for record in records), AuditRecord._fields)
