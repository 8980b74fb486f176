"""Shared code of the commands `dlq retry`, `dlq discard` and `dlq restore`, which act on many dead letters.

The user selects dead letters either by ID or by a filter with `--all-matching`. The command shows its progress, and
`--rate` limits its speed. On Ctrl-C, the command stops cleanly. It then prints how many dead letters it processed and
how to resume.
"""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.queries.display_formatting import counted
from orderwright.entrypoints.cli.arguments import current_operator
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.dlq_inspection import FILTER_HELP, build_filter, dead_letter_row, iter_dead_letters
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, OK, PARTIAL, REFUSED, Usage
from orderwright.entrypoints.cli.output import cell
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.write_commands import DryRun, Yes, confirm

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager, Outcome, RedriveProgress
    from orderwright.application.dead_letters.action_types import Operator
    from orderwright.application.ports.dead_letters import DeadLetterState

Selection = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="ID... | FILTER...", help=f"dead letter IDs or, with --all-matching, {FILTER_HELP}", show_default=False
    ),
]
Reason = Annotated[
    str, typer.Option("--reason", help="an explanation, stored with the change (required)", show_default=False)
]
Limit = Annotated[
    int | None,
    typer.Option(help="with --all-matching: maximum number of dead letters to process", min=1, show_default=False),
]
Rate = Annotated[
    str | None, typer.Option(help="with --all-matching: rate limit, such as 50/s or 600/min", show_default=False)
]


Action = Callable[["DeadLetterManager", Sequence[int], "Operator"], "list[Outcome]"]
MAX_SHOWN = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOptions:
    """The command-line options of a bulk action. An invalid rate raises `Usage`."""

    selection: Selection = None
    reason: Reason = ""
    all_matching: Annotated[
        bool, typer.Option("--all-matching", help="select dead letters by filter instead of by ID")
    ] = False
    limit: Limit = None
    rate: Rate = None
    dry_run: DryRun = False
    yes: Yes = False

    def __post_init__(self) -> None:
        parse_rate(self.rate)

    def ids(self) -> list[int]:
        """Parse the selection as dead letter IDs. Raises `Usage` if there are none or one is invalid."""
        if not self.selection:
            raise Usage("specify dead letter IDs, or a filter with --all-matching")
        for text in self.selection:
            if not (text.isascii() and text.isdecimal() and len(text) <= 15):
                raise Usage(f"{cell(text)[:40]!r} is not a dead letter ID; to use a filter, add --all-matching")
        return [int(text) for text in self.selection]

    def command(self, verb: str, processed: int) -> str:
        """Return the shell command that resumes an interrupted action.

        `processed` excludes skipped dead letters, because they still match and count toward the new limit.
        """
        arguments = ["orderwright", "dlq", verb, "--all-matching", *(self.selection or ()), "--reason", self.reason]
        arguments += ["--rate", self.rate] if self.rate else []
        arguments += ["--limit", str(self.limit - processed)] if self.limit else []
        return shlex.join(arguments)


def parse_rate(rate: str | None) -> float | None:
    """Convert `50/s`, `600/min` or `50` to a rate per second. Raises `Usage` if it is invalid."""
    if rate is None:
        return None
    number, _, unit = rate.partition("/")
    unit_seconds = {"": 1.0, "s": 1.0, "min": 60.0, "m": 60.0, "h": 3600.0}
    try:
        value = float(number) / unit_seconds[unit]
    except (ValueError, KeyError):
        value = 0.0
    if not 0.0001 <= value <= 100_000:
        raise Usage(f"--rate {cell(rate)[:40]!r}: expected a rate such as 50/s, 600/min or 100/h")
    return value


def apply_action(
    cli: Cli, verb: str, action: Action, options: BulkOptions, state: "DeadLetterState | None" = None
) -> int:
    """Apply or preview an action on the selected dead letters, and return the exit code."""
    from orderwright.application.dead_letters import Redrive

    if options.dry_run:
        return _preview(cli, verb, options, state)
    operator = current_operator(cli, options.reason)
    if not options.all_matching:
        if options.limit or options.rate:
            raise Usage("--limit and --rate require --all-matching")
        ids = options.ids()
        with cli.runtime() as runtime:
            return report_outcomes(cli, action(runtime.dead_letter_manager(), ids, operator))
    criteria = build_filter(cli, options.selection, state)
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        total = manager.count(criteria)
        if not total:
            cli.echo("no dead letters match")
            return OK
        if not options.yes:
            count = min(total, options.limit or total)
            confirm(f"{verb} {counted(count, 'dead letter')}", answer=str(count), prompt="the number")
        with stopping() as stopper, progress(verb) as show:
            redrive = Redrive(
                source=manager,
                decide=lambda ids: action(manager, ids, operator),
                wait=stopper.wait,
                rate=parse_rate(options.rate),
                limit=options.limit,
                on_progress=show,
            )
            tally = redrive.run(criteria, manager.now())
    return _report(cli, verb, options, tally)


def _report(cli: Cli, verb: str, options: BulkOptions, tally: "RedriveProgress") -> int:
    for outcome in tally.refused[:MAX_SHOWN]:
        cli.echo(f"dead letter {outcome.letter}: {cell(outcome.message)}")
    if tally.not_done > MAX_SHOWN:
        cli.echo(f"... and {tally.not_done - MAX_SHOWN} more dead letters skipped")
    cli.echo(f"{verb}: {tally.done} of {counted(tally.total, 'dead letter')} processed, {tally.not_done} skipped")
    if tally.stopped:
        cli.echo(f"interrupted; to resume: {options.command(verb, tally.done)}")
        return INTERRUPTED
    if tally.not_done:
        return PARTIAL if tally.done else FAILED
    return OK


def report_outcomes(cli: Cli, outcomes: "Sequence[Outcome]") -> int:
    """Print the outcome for each dead letter and return the exit code."""
    for outcome in outcomes:
        cli.echo(f"dead letter {outcome.letter}: {cell(outcome.message)}")
    done = sum(outcome.done for outcome in outcomes)
    return OK if done == len(outcomes) else (PARTIAL if done else REFUSED)


def _preview(cli: Cli, verb: str, options: BulkOptions, state: "DeadLetterState | None") -> int:
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        if not options.all_matching:
            records = manager.dead_letters.get(options.ids())
            total = len(records)
        else:
            criteria = build_filter(cli, options.selection, state)
            total = min(manager.count(criteria), options.limit or 2**62)
            records = list(iter_dead_letters(manager, criteria, min(total, MAX_SHOWN) or 1, 0, oldest=True))
    cli.rows(
        [dead_letter_row(record) for record in records],
        ["id", "state", "where", "order_id", "reason"],
        empty="no dead letters match",
    )
    cli.echo(f"dry run: would {verb} {counted(total, 'dead letter')}")
    return OK
