"""Options and output shared by the CLI commands that change orders or stock."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import OK, REFUSED, Usage
from orderwright.entrypoints.cli.id_arguments import parse_id
from orderwright.entrypoints.cli.operator_identity import current_actor
from orderwright.entrypoints.cli.result_sentences import applied_sentence

if TYPE_CHECKING:
    from orderwright.application.commands.command import Command, OrderCommand
    from orderwright.application.commands.result import CommandResult
    from orderwright.application.commands.stock_command import StockCommand
    from orderwright.entrypoints.bootstrap import Runtime

OrderId = Annotated[str, typer.Argument(metavar="ORDER", help="order ID")]
Note = Annotated[str, typer.Option(help="an explanation, stored in the order's history")]
Key = Annotated[
    str,
    typer.Option(
        "--key",
        "--command-id",
        help="idempotency key, such as ticket-17: if you repeat the command with the same key, the change "
        "is applied only once",
        show_default=False,
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="show the effect without changing anything")]
Yes = Annotated[bool, typer.Option("--yes", help="skip the confirmation prompt")]
DRY_RUN_OPTION = {"dry_run": DryRun}
WRITE_OPTIONS = {"key": Key, "dry_run": DryRun}


def checked_id(text: str, name: str = "ORDER") -> str:
    """Validate an ID and return it without the storage encoding. Raises `Usage` if it is malformed."""
    return decode_id(parse_id(text, name))


def parse_lines(options: list[str] | None, flag: str = "--line") -> list[tuple[int, int]] | None:
    """Parse `--line LINE:QUANTITY` options. Return None if there are none."""
    lines = []
    for text in options or ():
        number, _, quantity = text.partition(":")
        if not (number.isdecimal() and quantity.isdecimal() and int(number) and int(quantity)):
            raise Usage(
                f"{flag} {text}: expected LINE:QUANTITY, such as 2:1 (line 2, quantity 1); order line numbers start "
                "at 1"
            )
        lines.append((int(number), int(quantity)))
    return lines or None


def read_input(path: Path | None) -> bytes:
    """Read a file, or standard input for `-`."""
    return sys.stdin.buffer.read() if str(path) == "-" else Path(str(path)).read_bytes()


def confirm(effect: str, *, answer: str, prompt: str) -> None:
    """Raise `Usage` unless the user types `answer` in a terminal. `prompt` describes that answer."""
    if not sys.stdin.isatty():
        raise Usage(f"this would {effect}; pass --yes to confirm, or --dry-run to preview")
    if typer.prompt(f"this will {effect}; type {prompt} to continue", err=True) != answer:
        raise Usage("the confirmation did not match; nothing was changed")


def execute(cli: Cli, command: "OrderCommand") -> int:
    """Run a command, print its result and return the exit code."""
    with cli.runtime() as runtime:
        result = apply(cli, runtime, command)
    return report(cli, command, result)


def apply(cli: Cli, runtime: "Runtime", command: "Command") -> "CommandResult":
    """Run a command as the current user, with the values of --key and --dry-run."""
    handler = runtime.handler(dry_run=cli.dry_run)
    return handler.execute(command, actor=current_actor(), key=cli.key, dry_run=cli.dry_run)


def report(cli: Cli, command: "OrderCommand | StockCommand", result: "CommandResult", *, duplicate: str = "") -> int:
    """Print a result and return the exit code."""
    from orderwright.application.commands.command import OrderCommand

    subject = command.order_id if isinstance(command, OrderCommand) else f"{command.sku} at {command.warehouse}"
    text = describe(command.operation, result, dry_run=cli.dry_run, duplicate=duplicate)
    cli.echo(f"{'dry run: ' if cli.dry_run else ''}{subject}: {text}")
    return REFUSED if result.status == "too_late" else OK


def describe(operation: str, result: "CommandResult", *, dry_run: bool, duplicate: str = "") -> str:
    """Describe a result on one line. `duplicate` replaces the default text for a repeated key."""
    unchanged = "nothing changed" if result.notice else "nothing to do"
    match result.status:
        case "too_late":
            return f"too late, {result.refusal or 'everything has already shipped'}"
        case "duplicate":
            text = duplicate or f"already done with this key, {unchanged}"
        case "no_change":
            text = unchanged
        case _:
            text = applied_sentence(operation, result, dry_run=dry_run)
    if result.effect.unbilled:
        text += "; decide what happens to the unpaid goods (orderwright attention list)"
    if result.effect.owed:
        text += "; the amount owed is not paid automatically (orderwright attention list)"
    if result.awaited:
        text += f"; waiting for the outcome of {', '.join(result.awaited)}"
    return f"{text}; {result.notice}" if result.notice else text
