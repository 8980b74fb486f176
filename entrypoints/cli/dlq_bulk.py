"""Shared code of the commands `dlq retry`, `dlq discard` and `dlq restore`, which act on many dead letters.

The user selects dead letters either by ID or by a filter with `--all-matching`. The command shows its progress, and
`--rate` limits its speed. On Ctrl-C, the command stops cleanly. It then prints how many dead letters it processed and
how to resume.
"""

import inspect
import shlex
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.application.queries.display_formatting import counted
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.dlq_inspection import (
    FILTER_HELP,
    app,
    build_filter,
    dead_letter_row,
    iter_dead_letters,
)
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, OK, PARTIAL, REFUSED, Usage
from orderwright.entrypoints.cli.operator_identity import current_actor, required_reason
from orderwright.entrypoints.cli.output import cell
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager, Outcome, RedriveProgress
    from orderwright.application.dead_letters.action_types import Operator
    from orderwright.application.ports.dead_letters import DeadLetterState, Filter

Selection = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="ID... | FILTER...", help=f"dead letter IDs or, with --all-matching, {FILTER_HELP}", show_default=False
    ),
]
Reason = Annotated[
    str, typer.Option("--reason", help="an explanation, stored with the change (required)", show_default=False)
]
All = Annotated[bool, typer.Option("--all-matching", help="select dead letters by filter instead of by ID")]
Limit = Annotated[
    int | None,
    typer.Option(help="with --all-matching: maximum number of dead letters to process", min=1, show_default=False),
]
Rate = Annotated[
    str | None, typer.Option(help="with --all-matching: rate limit, such as 50/s or 600/min", show_default=False)
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="show the effect without changing anything")]
Yes = Annotated[bool, typer.Option("--yes", help="skip the confirmation prompt")]


Action = Callable[["DeadLetterManager", Sequence[int], "Operator"], "list[Outcome]"]
MAX_SHOWN = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOptions:
    """The command-line options of a bulk action."""

    selection: list[str]
    reason: str
    all_matching: bool
    limit: int | None
    rate_text: str | None
    dry_run: bool
    yes: bool

    @property
    def rate(self) -> float | None:
        """The rate limit in dead letters per second. Raises `Usage` if it is invalid."""
        return parse_rate(self.rate_text)

    def ids(self) -> list[int]:
        """Parse the selection as dead letter IDs."""
        return parse_ids(self.selection)

    def command(self, verb: str, processed: int) -> str:
        """Return the shell command that resumes an interrupted action.

        `processed` excludes skipped dead letters, because they still match and count toward the new limit.
        """
        arguments = ["orderwright", "dlq", verb, "--all-matching", *self.selection, "--reason", self.reason]
        arguments += ["--rate", self.rate_text] if self.rate_text else []
        arguments += ["--limit", str(self.limit - processed)] if self.limit else []
        return shlex.join(arguments)


def bulk_command(verb: str) -> Callable[[Callable[[Cli, BulkOptions], int]], None]:
    """Register a bulk action as `dlq VERB`, with the options of `_parse_options`."""

    def register(body: Callable[[Cli, BulkOptions], int]) -> None:
        def run(cli: Cli, **options: Any) -> int:  # noqa: ANN401 - whatever typer parsed
            return body(cli, _parse_options(**options))

        shared = inspect.signature(_parse_options).parameters.values()
        first = inspect.Parameter("cli", inspect.Parameter.POSITIONAL_ONLY, annotation=Cli)
        run.__dict__["__signature__"] = inspect.Signature([first, *shared])
        run.__doc__ = body.__doc__
        command(app, verb, data=True)(run)

    return register


def _parse_options(  # noqa: PLR0913 - one parameter per option
    *,
    selection: Selection = None,
    reason: Reason = "",
    all_matching: All = False,
    limit: Limit = None,
    rate: Rate = None,
    dry_run: DryRun = False,
    yes: Yes = False,
) -> BulkOptions:
    parse_rate(rate)
    return BulkOptions(
        selection=selection or [],
        reason=reason,
        all_matching=all_matching,
        limit=limit,
        rate_text=rate,
        dry_run=dry_run,
        yes=yes,
    )


def parse_ids(selection: Sequence[str]) -> list[int]:
    """Parse dead letter IDs. Raises `Usage` if there are none or one is invalid."""
    if not selection:
        raise Usage("specify dead letter IDs, or a filter with --all-matching")
    for text in selection:
        if not (text.isascii() and text.isdecimal() and len(text) <= 15):
            raise Usage(f"{cell(text)[:40]!r} is not a dead letter ID; to use a filter, add --all-matching")
    return [int(text) for text in selection]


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
    if options.dry_run:
        return _preview(cli, verb, options, state)
    operator = current_operator(options.reason)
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
        _confirm(verb, min(total, options.limit or total), yes=options.yes)
        tally = _run_redrive(verb, lambda ids: action(manager, ids, operator), manager, options, criteria)
    return _report(cli, verb, options, tally)


def _run_redrive(
    verb: str,
    action: "Callable[[Sequence[int]], list[Outcome]]",
    manager: "DeadLetterManager",
    options: BulkOptions,
    criteria: "Filter",
) -> "RedriveProgress":
    from orderwright.application.dead_letters import Redrive

    with stopping() as stopper, progress(f"{verb}") as show:
        redrive = Redrive(
            source=manager,
            decide=action,
            wait=stopper.wait,
            rate=options.rate,
            limit=options.limit,
            on_progress=show,
        )
        return redrive.run(criteria, manager.now())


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


def _confirm(verb: str, count: int, *, yes: bool) -> None:
    if yes:
        return
    if not sys.stdin.isatty():
        raise Usage(
            f"this would {verb} {counted(count, 'dead letter')}; pass --yes to confirm, or --dry-run to preview"
        )
    question = f"this will {verb} {counted(count, 'dead letter')}; type the number to continue"
    if typer.prompt(question, err=True) != str(count):
        raise Usage("the confirmation did not match; nothing was changed")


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


def current_operator(reason: str) -> "Operator":
    """Return the current user as an operator with this reason. Raises `Usage` if the reason is empty."""
    from orderwright.application.dead_letters.action_types import Operator

    return Operator(by=current_actor(), reason=required_reason(reason))
