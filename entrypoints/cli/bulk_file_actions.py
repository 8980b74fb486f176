"""Apply bulk changes from a file. Each row changes either a customer order or a stock level.

If a row is rejected, the command reports that row and continues with the next row.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Protocol, TypeVar

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, REFUSED
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.write_command_options import describe

if TYPE_CHECKING:
    from orderwright.application.commands.result import CommandResult

MAX_MESSAGES = 20


class Row(Protocol):
    """A parsed row. `location` is its file name and line number."""

    @property
    def location(self) -> str: ...


R = TypeVar("R", bound=Row)


def execute_rows(  # noqa: PLR0913 - the extra arguments are optional
    cli: Cli,
    rows: Sequence[R],
    execute: "Callable[[R], CommandResult]",
    *,
    operation: str,
    summary: str,
    duplicate: str = "",
    label: Callable[[R], str] = lambda row: row.location,
    rejected: str = "rejected",
) -> int:
    """Execute each row and return the exit code. A row with the status `too_late` counts as rejected.

    A dry run prints the effect of every row. `rejected` is the summary's word for rejected rows.
    """
    applied = unchanged = messages = 0
    with progress(summary) as show:
        for number, row in enumerate(rows, 1):
            try:
                result = execute(row)
            except CommandRefused as error:
                message, failed = str(error), True
            else:
                failed = result.status == "too_late"
                applied += result.applied
                unchanged += not (result.applied or failed)
                has_consequences = result.effect.other_orders or result.effect.owed or result.notice
                notable = cli.dry_run or not result.applied or has_consequences
                message = describe(operation, result, dry_run=cli.dry_run, duplicate=duplicate) if notable else ""
            if message and (cli.dry_run or failed or (messages := messages + 1) <= MAX_MESSAGES):
                cli.echo(f"{label(row)}: {message}")
            show(number, len(rows))
    if messages > MAX_MESSAGES:
        cli.echo(f"... and {messages - MAX_MESSAGES} more messages not shown")
    succeeded = applied + unchanged
    others = {"unchanged": unchanged, rejected: len(rows) - succeeded}
    details = "".join(f", {count} {name}" for name, count in others.items() if count)
    cli.echo(f"{'dry run: ' if cli.dry_run else ''}{applied} of {len(rows)} {summary}{details}")
    if succeeded == len(rows):
        return OK
    return PARTIAL if succeeded else REFUSED
