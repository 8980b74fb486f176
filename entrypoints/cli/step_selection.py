"""Run `steps add|repeat|retry|skip` on one order, or with `--all-matching` on the open orders that match a filter."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.arguments import checked_id, required_reason
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.dlq_actions import parse_rate
from orderwright.entrypoints.cli.exit_codes import INTERRUPTED, OK, Usage, usage_errors
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.write_commands import Yes, confirm, execute_rows

if TYPE_CHECKING:
    from orderwright.application.back_office.custom_steps.definition import CustomStep
    from orderwright.application.back_office.custom_steps.selection import Match, RunCommand, StepSelection
    from orderwright.application.pipeline.commands.handler import CommandHandler
    from orderwright.application.pipeline.commands.result import CommandResult


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """The arguments that select steps. With `--all-matching`, all positional arguments are filters."""

    order_id: Annotated[str | None, typer.Argument(metavar="ORDER", help="order ID")] = None
    name: Annotated[str | None, typer.Argument(metavar="NAME", help="the step's name")] = None
    filters: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="FILTER",
            help="with --all-matching, instead of ORDER and NAME: filters such as `step=erp since=2h`; "
            "`orderwright steps --help` lists all filters",
        ),
    ] = None
    all_matching: Annotated[bool, typer.Option("--all-matching", help="select open orders by filter")] = False
    limit: Annotated[int | None, typer.Option(help="with --all-matching: maximum number of changes", min=1)] = None
    rate: Annotated[str | None, typer.Option(help="with --all-matching: rate limit, such as 50/s or 600/min")] = None
    yes: Yes = False

    def single(self) -> tuple[str, str]:
        """Return the order ID and the step's name. Raises `Usage`."""
        if self.order_id is None or self.name is None or self.filters:
            raise Usage("specify ORDER and NAME, or a filter with --all-matching")
        if self.limit or self.rate:
            raise Usage("--limit and --rate require --all-matching")
        return checked_id(self.order_id), self.name


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkAction:
    """What to do with each match. Without `kind`, the action adds the step.

    The action selects the steps that have one of `statuses`, and those of `on_request` only if the filter names them.
    """

    verb: str
    participle: str
    kind: "RunCommand | None" = None
    statuses: tuple[str, ...]
    on_request: tuple[str, ...] = ()


def configured_step(cli: Cli, name: str) -> "CustomStep":
    """Return a step of the setting `custom_steps`. Raises `Usage`."""
    from orderwright.application.back_office.custom_steps.definition import load_steps

    steps = load_steps(cli.settings.custom_steps)
    if name not in steps:
        raise Usage(f"the setting custom_steps has no step {name!r}; its steps: {', '.join(steps) or 'none'}")
    return steps[name]


def execute_matching(cli: Cli, action: BulkAction, target: Target, *, reason: str, parcel: int | None = None) -> int:
    """Preview or apply the action, and return the exit code."""
    from orderwright.application.back_office.custom_steps.selection import StepFilter, StepSelection

    note = required_reason(reason)
    if parcel:
        raise Usage("--all-matching selects every parcel; omit --parcel")
    if action.kind and not (cli.key or cli.dry_run):
        raise Usage("add --key, such as --key ticket-17, so that running this command again changes no step twice")
    text = " ".join(filter(None, [target.order_id, target.name, *(target.filters or ())]))
    with cli.runtime() as runtime:
        handler = runtime.handler(dry_run=cli.dry_run)
        with usage_errors():
            criteria = StepFilter.parse(
                text, statuses=action.statuses, on_request=action.on_request, now=handler.now(), zone=cli.settings.zone
            )
        selection = StepSelection(
            store=runtime.queries.event_log,
            find_orders=runtime.queries.open_orders,
            keys=runtime.queries.key_store,
            criteria=criteria,
            action=action.kind or configured_step(cli, criteria.name),
            note=note,
            key=cli.key,
        )
        try:
            return _execute(cli, action, target, selection, handler)
        except _Interrupted:
            cli.echo("interrupted; to resume, run the same command again")
            return INTERRUPTED


class _Interrupted(Exception):
    """The operator has stopped the command."""


def _execute(
    cli: Cli, action: BulkAction, target: Target, selection: "StepSelection", handler: "CommandHandler"
) -> int:
    rate = parse_rate(target.rate)
    matches, refusals = _preview(cli, selection, handler, target.limit)
    if not matches:
        cli.echo("no steps match" + (", apart from any that were already changed with this key" if cli.key else ""))
        return OK
    statuses = Counter(match.status for match in matches)
    cli.echo(f"matching steps: {', '.join(f'{count} {status}' for status, count in statuses.items())}")
    count = len(matches) - len(refusals)
    if count and not (target.yes or cli.dry_run):
        confirm(f"{action.verb} {counted(count, 'step')}", answer=str(count), prompt="the number")

    def execute(match: "Match") -> "CommandResult":
        if match.location in refusals:
            raise refusals[match.location]
        is_paced = not cli.dry_run and match is not matches[0]
        if stopper.wait(1 / rate if rate and is_paced else 0):
            raise _Interrupted
        if not selection.still_has(match):
            raise CommandRefused("the step or its order has changed since the command started", code="too_late")
        return handler.execute(match.command, actor=cli.actor, key=selection.key_of(match), dry_run=cli.dry_run)

    with stopping() as stopper:
        operation = matches[0].command.operation
        return execute_rows(cli, matches, execute, operation=operation, summary=f"steps {action.participle}")


def _preview(
    cli: Cli, selection: "StepSelection", handler: "CommandHandler", limit: int | None
) -> tuple[Sequence["Match"], dict[str, CommandRefused]]:
    """Return the matches, and the refusals among them by location. A refusal does not count toward `limit`."""
    matches = []
    refusals = {}
    for match in selection.matches():
        matches.append(match)
        refusal: CommandRefused | None
        try:
            refusal = handler.execute(match.command, actor=cli.actor, dry_run=True).refusal
        except CommandRefused as error:
            refusal = error
        if refusal:
            refusals[match.location] = refusal
        if len(matches) - len(refusals) == limit:
            break
    return matches, refusals
