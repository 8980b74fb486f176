"""`orderwright dlq retry|discard|restore|edit|resolve`: operator actions on dead letters.

Each action requires a reason and is stored as an event.
"""

import os
import shlex
import subprocess
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from orderwright.entrypoints.cli import dlq_bulk
from orderwright.entrypoints.cli.arguments import current_operator
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.dlq_inspection import DeadLetterId, app, build_filter, iter_dead_letters
from orderwright.entrypoints.cli.exit_codes import OK, REFUSED, Usage
from orderwright.entrypoints.cli.output import cell

PREVIEW_COLUMNS = ["letter", "subject", "would_run", "outlook", "request", "key", "inquires_first", "wants"]
_MAX_BODY_BYTES = 4 * 1024 * 1024


@command(app, "retry", data=True)
def retry(cli: Cli, options: dlq_bulk.BulkOptions) -> int:
    """Retry dead letters: requeue failed jobs, and republish messages to their original queues."""
    if options.dry_run:
        return _preview_retry(cli, options)
    return dlq_bulk.apply_action(cli, "retry", lambda manager, ids, operator: manager.retry(ids, operator), options)


@command(app, "discard", data=True)
def discard(cli: Cli, options: dlq_bulk.BulkOptions) -> int:
    """Mark dead letters as discarded. They are retained, and `dlq restore` reopens them."""
    return dlq_bulk.apply_action(cli, "discard", lambda manager, ids, operator: manager.discard(ids, operator), options)


@command(app, "restore", data=True)
def restore(cli: Cli, options: dlq_bulk.BulkOptions) -> int:
    """Reopen discarded dead letters."""
    from orderwright.application.ports.dead_letters import DeadLetterState

    return dlq_bulk.apply_action(
        cli,
        "restore",
        lambda manager, ids, operator: manager.restore(ids, operator),
        options,
        DeadLetterState.DISCARDED,
    )


@command(app, "resolve")
def resolve(
    cli: Cli,
    *,
    dead_letter_id: DeadLetterId,
    happened: Annotated[
        bool | None,
        typer.Option(
            "--happened/--did-not-happen",
            help="whether the external service performed the operation",
            show_default=False,
        ),
    ] = None,
    reference: Annotated[
        str,
        typer.Option(
            help="ID that the external service gave the operation, such as a payment ID; required with --happened"
        ),
    ] = "",
    captured: Annotated[
        bool,
        typer.Option(
            "--captured",
            help="when resolving a payment authorization, record that the gateway also captured the payment",
        ),
    ] = False,
    reason: dlq_bulk.Reason = "",
) -> int:
    """Record whether an external service call with an unknown outcome took effect. Check with the service first."""
    if happened is None:
        raise Usage("specify either --happened with --reference, or --did-not-happen")
    if not happened and (captured or reference.strip() not in {"", "lost", "returned"}):
        raise Usage(
            "--did-not-happen allows no --captured, and no --reference except `lost` or `returned` for a parcel"
        )
    operator = current_operator(cli, reason)
    with cli.runtime() as runtime:
        outcome = runtime.dead_letter_manager().resolve(dead_letter_id, happened, reference, operator, taken=captured)
    cli.echo(f"dead letter {dead_letter_id}: {cell(outcome.message)}")
    return OK if outcome.done else REFUSED


@command(app, "edit")
def edit(
    cli: Cli,
    *,
    dead_letter_id: DeadLetterId,
    file: Annotated[
        Path | None,
        typer.Option(help="file with the new message body; pass - to read standard input", show_default=False),
    ] = None,
    reason: dlq_bulk.Reason = "",
    then_retry: Annotated[
        bool, typer.Option("--retry", help="retry the edited copy of the message immediately")
    ] = False,
) -> int:
    """Create an edited copy of a dead-lettered message, using $EDITOR, a file or standard input.

    The new body must be valid for its queue. The original is retained, and the copy links to it.
    """
    operator = current_operator(cli, reason)
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        body = _new_body(manager.get(dead_letter_id).body or b"", file)
        if body is None:
            cli.echo("nothing was changed")
            return OK
        copy_id = manager.edit(dead_letter_id, body, operator)
        cli.echo(f"dead letter {copy_id} is the edited copy of dead letter {dead_letter_id}")
        if not then_retry:
            cli.echo(f"to retry it: orderwright dlq retry {copy_id} --reason {shlex.quote(reason)}")
            return OK
        return dlq_bulk.report_outcomes(cli, manager.retry([copy_id], operator))


def _preview_retry(cli: Cli, options: dlq_bulk.BulkOptions) -> int:
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        if options.all_matching:
            criteria = build_filter(cli, options.selection)
            records = iter_dead_letters(manager, criteria, options.limit or dlq_bulk.MAX_SHOWN, 0, oldest=True)
            ids = [record.id for record in records]
            total = manager.count(criteria)
        else:
            ids = options.ids()
            total = len(ids)
        previews = manager.dry_run(ids)
    cli.rows([asdict(preview) for preview in previews], PREVIEW_COLUMNS, empty="no dead letters match")
    cli.echo(f"dry run: showing {len(previews)} of {total} dead letters")
    return OK


def _new_body(old: bytes, file: Path | None) -> bytes | None:
    if file is not None:
        return sys.stdin.buffer.read(_MAX_BODY_BYTES) if str(file) == "-" else file.read_bytes()[:_MAX_BODY_BYTES]
    if not sys.stdin.isatty():
        raise Usage(
            "cannot open an editor without a terminal; use --file PATH to read the new message body from a file, "
            "or `--file -` to read standard input"
        )
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "message.json")
        path.write_bytes(old)
        editor = shlex.split(os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi")
        if subprocess.call([*editor, str(path)]) != 0:
            raise Usage(f"the editor {editor[0]} exited with an error; nothing was changed")
        new = path.read_bytes()
    return None if new == old else new
