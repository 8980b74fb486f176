"""Run the commands that change orders or stock, and report each result in a sentence.

A bulk change comes from a file, in which each row changes either a customer order or a stock level. If a row is
rejected, the command reports that row and continues with the next row.
"""

import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Annotated, Protocol, TypeVar

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, REFUSED, Usage, error_message
from orderwright.entrypoints.cli.output import progress

if TYPE_CHECKING:
    from orderwright.application.pipeline.commands.command import Command, OrderCommand
    from orderwright.application.pipeline.commands.result import CommandResult
    from orderwright.application.pipeline.commands.stock_command import StockCommand
    from orderwright.entrypoints.bootstrap import Runtime

Key = Annotated[
    str,
    typer.Option(
        "--key",
        help="idempotency key, such as ticket-17: if you repeat the command with the same key, the change "
        "is applied only once",
        show_default=False,
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="show the effect without changing anything")]
Yes = Annotated[bool, typer.Option("--yes", help="skip the confirmation prompt")]
Confirm = Annotated[bool, typer.Option("--yes", help="apply the change even if it needs confirmation")]
Json = Annotated[bool, typer.Option("--json", help="also print each result or refusal as one line of JSON")]
KEYLESS_WRITE_OPTIONS = {"dry_run": DryRun, "yes": Confirm, "json": Json}
WRITE_OPTIONS = {"key": Key, **KEYLESS_WRITE_OPTIONS}

MAX_MESSAGES = 20

SENTENCES = {
    "add_step": "the step {was} added",
    "address": "the shipping address {was} changed",
    "adjust": "the stock {was} adjusted",
    "bounced": "{refund} {was} recorded as failed",
    "cancel": "the cancellation {was} requested",
    "cancel-incoming": "the incoming stock {was} cancelled",
    "collect": "the decision on the unpaid amount {was} recorded",
    "collected": "{parcel} {was} recorded as collected",
    "complete_step": "the outcome of the step {was} recorded",
    "contact": "the contact information {was} changed",
    "texts": "the text {was} changed",
    "delivery": "the outcome of {parcel} {was} recorded",
    "decide-refund": "the answer about earlier refunds {was} recorded",
    "dismiss": "the problem {was} dismissed",
    "edit": "the edit {was} requested",
    "expect": "the expected delivery {was} recorded",
    "hold": "the order {was} put on hold",
    "keep-excess": "the excess {was} kept",
    "move": "{parcel} {was} created at the other warehouse to replace the old parcel",
    "parcel-details": "the shipping information of {parcel} {was} saved",
    "parcel-resolve": "the claim for {parcel} {was} settled",
    "retry-payment": "another attempt {was} requested",
    "stop-retries": "the retry schedule {was} stopped",
    "payment-token": "the payment method {was} changed",
    "ready": "{parcel} {was} marked as ready for pickup",
    "receive": "the delivery {was} recorded",
    "refund": "{refund} {was} approved",
    "release": "the hold {was} released",
    "release-reservation": "the reservation {was} released",
    "repeat_step": "a new run of the step {was} requested",
    "replacement-resolve": "the cancelled replacement {was} settled",
    "resend": "the email {was} queued again",
    "retry_step": "a retry of the step {was} requested",
    "return": "{return} {was} created",
    "return-approve": "{return} {was} approved",
    "return-cancel": "{return} {was} cancelled",
    "return-label": "a label for {return} {was} requested",
    "return-receive": "the receipt of {return} {was} recorded",
    "return-reject": "{return} {was} rejected",
    "return-settle": "{return} {was} settled",
    "reverse-payment": "the payment {was} reversed",
    "settle": "the decision on the money owed {was} recorded",
    "shipped": "the shipment of {parcel} {was} recorded",
    "short": "a shortage in {parcel} {was} recorded",
    "skip_step": "the step {was} skipped",
    "sync": "a payment sync {was} requested",
    "transfer": "the transfer {was} recorded",
    "unpacked": "{parcel} {was} marked as not packed",
    "withdraw": "the unpaid part of {refund} {was} withdrawn",
}
"""The sentence that reports an applied command, by the command's `operation`."""

_VARIANTS = {
    ("collect", "AwaitedPaymentReceived"): "the payment {was} recorded",
    ("collect", "PaidElsewhere"): "the payment made elsewhere {was} recorded",
    ("return", "ReturnApproved"): "{return} {was} created and approved",
    ("return-receive", "ReturnSettled"): "{return} {was} received and settled",
    ("shipped", "TrackingCorrected"): "the tracking information of {parcel} {was} corrected",
}
"""By operation and appended event."""


class Row(Protocol):
    """A parsed row. `location` is its file name and line number."""

    @property
    def location(self) -> str: ...


R = TypeVar("R", bound=Row)


def confirm(effect: str, *, answer: str, prompt: str) -> None:
    """Raise `Usage` unless the user types `answer` in a terminal. `prompt` describes that answer."""
    if not sys.stdin.isatty():
        raise Usage(f"this would {effect}; pass --yes to confirm, or --dry-run to preview")
    if typer.prompt(f"this will {effect}; type {prompt} to continue", err=True) != answer:
        raise Usage("the confirmation did not match; nothing was changed")


def parse_amount(text: str, currency: str, *, option: str = "--amount", advice: str = "") -> int:
    """Return an option's amount in minor units. Raises `Usage`, whose message ends with `advice`."""
    from orderwright.application.pipeline.amounts import parse_exact_decimal

    try:
        return parse_exact_decimal(text, currency)
    except CommandRefused as error:
        raise Usage(f"{option}: {error.reason}{advice}") from None


def execute(cli: Cli, command: "OrderCommand") -> int:
    """Run a command, print its result and return the exit code."""
    with cli.runtime() as runtime:
        result = apply(cli, runtime, command)
    return report(cli, command, result)


def apply(cli: Cli, runtime: "Runtime", command: "Command") -> "CommandResult":
    """Run a command as the current user, with the values of --key, --dry-run and --yes."""
    from orderwright.application.pipeline.commands.command import confirmed

    if cli.yes:
        command = confirmed(command)
    handler = runtime.handler(dry_run=cli.dry_run)
    return handler.execute(command, actor=cli.actor, key=cli.key, dry_run=cli.dry_run)


def report(cli: Cli, command: "OrderCommand | StockCommand", result: "CommandResult", *, duplicate: str = "") -> int:
    """Print a result and return the exit code."""
    from orderwright.application.pipeline.commands.command import OrderCommand

    subject = command.order_id if isinstance(command, OrderCommand) else f"{command.sku} at {command.warehouse}"
    text = describe(command.operation, result, dry_run=cli.dry_run, duplicate=duplicate)
    cli.echo(f"{'dry run: ' if cli.dry_run else ''}{subject}: {text}")
    cli.outcome(result)
    return REFUSED if result.status == "too_late" else OK


def describe(operation: str, result: "CommandResult", *, dry_run: bool, duplicate: str = "") -> str:
    """Describe a result on one line. `duplicate` replaces the default text for a repeated key."""
    unchanged = "nothing changed" if result.notice else "nothing to do"
    match result.status:
        case "too_late":
            return f"too late, {result.refusal.reason if result.refusal else 'everything has already shipped'}"
        case "duplicate":
            text = duplicate or f"already done with this key, {unchanged}"
        case "no_change":
            text = unchanged
        case _:
            text = _applied_sentence(operation, result, dry_run=dry_run)
    if result.effect.unbilled:
        text += "; decide what happens to the unpaid goods (orderwright attention list)"
    if result.effect.owed:
        text += "; `orderwright attention list` says who repays the amount owed"
    if result.awaited:
        text += f"; waiting for the outcome of {', '.join(result.awaited)}"
    return f"{text}; {result.notice}" if result.notice else text


def execute_rows(  # noqa: PLR0913 - the extra arguments are optional
    cli: Cli,
    rows: Sequence[R],
    execute: "Callable[[R], CommandResult]",
    *,
    operation: str,
    summary: str,
    label: Callable[[R], str] = lambda row: row.location,
    rejected: str = "rejected",
    additional: int = 0,
) -> int:
    """Execute each row and return the exit code. A row with the status `too_late` counts as rejected.

    A dry run prints the effect of every row. `summary` is a noun and a participle, such as "parcels shipped", and
    `rejected` is its word for rejected rows. `additional` is the number of rows that change nothing, because they have
    the same subject as another row. The summary counts them separately.
    """
    applied = unchanged = messages = 0
    with progress(summary) as show:
        for number, row in enumerate(rows, 1):
            try:
                result = execute(row)
            except CommandRefused as error:
                cli.outcome(error, row=label(row))
                message, failed = error_message(error), True
            else:
                cli.outcome(result, row=label(row))
                failed = result.status == "too_late"
                applied += result.applied
                unchanged += not (result.applied or failed)
                has_consequences = result.effect.other_orders or result.effect.owed or result.notice
                notable = cli.dry_run or not result.applied or has_consequences
                message = describe(operation, result, dry_run=cli.dry_run) if notable else ""
            if message and (cli.dry_run or failed or (messages := messages + 1) <= MAX_MESSAGES):
                cli.echo(f"{label(row)}: {message}")
            show(number, len(rows))
    if messages > MAX_MESSAGES:
        cli.echo(f"... and {messages - MAX_MESSAGES} more messages not shown")
    succeeded = applied + unchanged
    others = {
        "unchanged": unchanged - additional,
        rejected: len(rows) - succeeded,
        "additional row" if additional == 1 else "additional rows": additional,
    }
    total = len(rows) - additional
    details = "".join(f", {count} {name}" for name, count in others.items() if count)
    if cli.dry_run:
        noun, _, participle = summary.rpartition(" ")
        cli.echo(f"dry run: {applied} of {total} {noun} would be {participle}{details}")
    else:
        cli.echo(f"{applied} of {total} {summary}{details}")
    if succeeded == len(rows):
        return OK
    return PARTIAL if succeeded else REFUSED


def _applied_sentence(operation: str, result: "CommandResult", *, dry_run: bool) -> str:
    """Say what a command did or would do, and name the parcel, return and refund that it concerns."""
    variants = (_VARIANTS.get((operation, event)) for event in result.events)
    template = next(filter(None, variants), SENTENCES.get(operation, "the change {was} recorded"))
    effect = result.effect
    numbers = {"parcel": effect.parcel, "return": effect.return_number, "refund": effect.refund_number}
    names = {noun: f"{noun} {number}" if number else f"the {noun}" for noun, number in numbers.items()}
    sentence = template.format(was="would be" if dry_run else "was", **names)
    others = [names[noun] for noun, number in numbers.items() if number and f"{{{noun}}}" not in template]
    details = "; ".join(filter(None, (", ".join(others), str(effect))))
    return f"{sentence} ({details})" if details else sentence
