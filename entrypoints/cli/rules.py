"""`orderwright rules`: try a hold rule or custom steps on past orders, and remove a rule or step from the record."""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import OK, REFUSED, usage_errors
from orderwright.entrypoints.cli.write_commands import DryRun, Yes, confirm

if TYPE_CHECKING:
    from orderwright.application.back_office.reports.rule_preview import OrderPreview

app = group("rules", "Try business rules and custom steps, or remove one.")

COLUMNS = ["order_id", "placed_at", "change", "name", "reason"]
_ORDERS, _DIFFERENT, _ERROR = "orders", "different", "error"


@command(app, "preview", data=True)
def preview(
    cli: Cli,
    *,
    first: Annotated[str, typer.Option("--from", metavar="DATE", help="first day on which the orders were placed")],
    last: Annotated[str | None, typer.Option("--to", metavar="DATE", help="last day (default: today)")] = None,
    hold_rule: Annotated[
        str | None, typer.Option(metavar="MODULE:FUNCTION", help="try this rule instead of the setting hold_rule")
    ] = None,
    step: Annotated[
        list[str] | None,
        typer.Option(
            metavar="MODULE:NAME", help="add this step, or replace the configured one of its name; repeatable"
        ),
    ] = None,
) -> int:
    """List the past orders that the hold rule and the custom steps would treat differently. This changes nothing.

    Each order is evaluated as it was at its first fraud check, and compared with the holds and steps that it got then.
    The command calls the rule and the `when` functions, but never `run` or `undo`. It exits with 3 if one of them fails.
    """
    from orderwright.application.back_office.custom_steps.definition import load_steps
    from orderwright.application.back_office.orders.business_rules import HoldRule, check_rule
    from orderwright.application.back_office.reports.period import Period
    from orderwright.application.back_office.reports.rule_preview import RulePreview

    with usage_errors("--"):
        period = Period.parse(first, last, cli.settings.zone, datetime.now(UTC))
    if path := hold_rule or cli.settings.hold_rule:
        check_rule("hold_rule", path)
    steps = load_steps(cli.settings.custom_steps) | load_steps(step or ())
    counts = Counter[str]()
    with cli.runtime() as runtime:
        query = RulePreview(
            store=runtime.queries.event_log,
            keys=runtime.queries.key_store,
            hold_rule=HoldRule(path) if path else None,
            steps=list(steps.values()),
        )
        cli.rows(_rows(query.orders(period), counts), COLUMNS, empty="no differences")
    total, different = counts.pop(_ORDERS, 0), counts.pop(_DIFFERENT, 0)
    cli.echo(
        f"{different} of {counted(total, 'order')} from {period.first} to {period.last} would be treated differently"
    )
    for label, count in sorted(counts.items()):
        cli.echo(f"  {label}: {count}")
    return REFUSED if counts[_ERROR] else OK


@command(app, "remove", example="rules remove hold_rule step:approval")
def remove(
    cli: Cli,
    names: Annotated[
        list[str], typer.Argument(help="hold_rule, warehouse_rule, step:NAME or settings_file", show_default=False)
    ],
    *,
    dry_run: DryRun = False,
    yes: Yes = False,
) -> None:
    """Confirm that the shop no longer uses a business rule, custom step or settings file, so that orders continue.

    The database records the rules and steps of every worker that starts, and a worker that lacks one takes no order
    past it. Remove the rule or step from the settings and restart all workers first. Remove settings_file before that
    restart, because a worker without the file does not start.
    """
    from orderwright.application.pipeline.engine.required_code import SETTINGS_FILE

    with cli.runtime() as runtime:
        recorded = runtime.maintenance.shop_code()
        for name in names:
            if name not in recorded:
                raise NotFound(f"no rule or step {name!a} is recorded; the record has: {', '.join(recorded) or 'none'}")
            if recorded[name] and name != SETTINGS_FILE:
                raise CommandRefused(
                    f"running workers still have {name}: {', '.join(recorded[name])}; remove it from their settings "
                    "and restart them, then repeat this command"
                )
        effect = f"let all waiting and new orders continue without {', '.join(names)}"
        if dry_run:
            cli.echo(f"this would {effect}")
            return
        if not yes:
            confirm(effect, answer=names[0], prompt="the first name")
        runtime.maintenance.remove_shop_code(names)
    cli.echo(f"removed {', '.join(names)}; the waiting orders continue")


def _rows(orders: Iterable["OrderPreview"], counts: Counter[str]) -> Iterator[dict[str, Any]]:
    """Yield one row for each difference, and count the orders by kind of difference."""
    for order in orders:
        labels = {_ORDERS} | {f"{item.change} {item.name}".strip() for item in order.differences}
        if order.differences and _ERROR not in labels:
            labels.add(_DIFFERENT)
        if order.skipped:
            labels.add(f"not compared ({order.skipped})")
        counts.update(labels)
        for difference in order.differences:
            yield {"order_id": order.order_id, "placed_at": order.placed_at, **difference._asdict()}
