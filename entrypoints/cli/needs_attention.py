"""`orderwright attention`: list and dismiss problems that need an operator.

An operator can also record that a customer was refunded outside Orderwright.
"""

import shlex
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.process.core.attention_item import ActionName, Condition, Item, Kind
from orderwright.domain.text import Text, join, values_of
from orderwright.entrypoints.cli.arguments import OrderId, checked_id, parse_id, parse_note
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.output import cell, in_time_zone
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, apply, execute, parse_amount, report

if TYPE_CHECKING:
    from orderwright.application.back_office.attention.source import AttentionItem

app = group("attention", "List and resolve order problems that need an operator.")

ItemKey = Annotated[
    str, typer.Argument(metavar="ITEM", help="problem ID, shown after the order ID in `attention list`")
]
Reason = Annotated[str, typer.Option(help="an explanation, stored in the order's history")]
COLUMNS = ["order_id", "item", "kind", "since", "amount", "currency", "problem", "action", "command"]


@command(app, "list", data=True)
def list_items(
    cli: Cli,
    *,
    kind: Annotated[
        str | None, typer.Option(help="list only this kind of problem, such as `money_owed` or `hold`")
    ] = None,
    limit: Annotated[int, typer.Option(help="maximum number of problems to list", min=1, max=100_000)] = 50,
    after: Annotated[
        str | None, typer.Option(help="show the next page of problems; pass the cursor that the previous page printed")
    ] = None,
) -> None:
    """List all problems that need an operator, newest first, each with the recommended action."""
    from orderwright.application.back_office.attention.queries import MAX_LAG_S

    if kind is not None and kind not in list(Kind):
        raise Usage(f"--kind {kind}: must be one of {', '.join(Kind)}")
    with cli.runtime() as runtime:
        query = runtime.queries.attention
        page, lag_s = query.page(Kind(kind) if kind else None, limit=limit, after=after), query.lag_s()
    rows = [{"order_id": item.order_id, "since": item.since, **item_row(item)} for item in page.items]
    if cli.output_format == "table" and rows:
        print_items(cli, rows)
    else:
        cli.rows(rows, COLUMNS, empty="no matching items" if kind or lag_s > MAX_LAG_S else "nothing needs attention")
    if page.next:
        cli.echo(f"next page: --after {shlex.quote(page.next)}")
    if lag_s > MAX_LAG_S:
        cli.echo(
            f"the list may be incomplete: `orderwright projector` is {lag_s:.0f} s behind the event log and may have "
            "stopped"
        )


@command(app, "dismiss", options=WRITE_OPTIONS)
def dismiss(cli: Cli, *, order_id: OrderId, item: ItemKey, reason: Reason) -> int:
    """Remove a problem from `attention list` without changing the order. For dead letters, use `dlq discard`."""
    from orderwright.application.back_office.attention.commands import DismissItem

    return execute(cli, DismissItem(checked_id(order_id), item=item, note=parse_note(reason, "--reason")))


@command(app, "settle", options=WRITE_OPTIONS)
def settle(
    cli: Cli,
    *,
    order_id: OrderId,
    item: ItemKey,
    reason: Reason,
    amount: Annotated[
        str | None,
        typer.Option(help="what you paid, with its decimal places (5.00, not 5); by default, all of it"),
    ] = None,
    keep_rest: Annotated[
        bool, typer.Option("--keep-rest", help="the shop keeps what `--amount` leaves, which otherwise stays owed")
    ] = False,
) -> int:
    """Record that you paid the money owed to a customer outside Orderwright. This command moves no money."""
    from orderwright.application.back_office.attention.commands import SettleMoneyOwed

    encoded = parse_id(order_id, "ORDER")
    note = parse_note(reason, "--reason")
    with cli.runtime() as runtime:
        paid = None
        if amount is not None:
            currency = runtime.handler(dry_run=cli.dry_run).currency(encoded)
            paid = parse_amount(amount, currency)
        request = SettleMoneyOwed(order_id, item=item, note=note, amount=paid, keep_rest=keep_rest)
        result = apply(cli, runtime, request)
    return report(cli, request, result)


def item_row(item: "Item | AttentionItem") -> dict[str, Any]:
    """Return an item in the shape of the JSON output."""
    return {
        "item": item.key,
        "kind": item.kind.value,
        "amount": item.amount.amount if item.amount else None,
        "currency": item.amount.currency if item.amount else None,
        "problem": item.problem,
        "action": item.action,
        "values": values_of(item.problem, item.action),
        "command": item.command,
        "actions": [
            {"name": action.name.value, "when": action.when and action.when.value, "command": action.command}
            for action in item.actions
        ],
    }


def print_items(cli: Cli, rows: list[dict[str, Any]]) -> None:
    """Print each item on several lines, because a table would truncate its commands."""
    for row in rows:
        since = Text("since ", row["since"]) if row.get("since") else ""
        title = join("  ", filter(None, [row.get("order_id"), row["item"], since]))
        texts = [in_time_zone(cli.settings.zone, text) for text in (title, Text(row["problem"], ". ", row["action"]))]
        lines = [*texts, *command_lines(row)]
        print("\n  ".join(map(cell, lines)))


def command_lines(row: dict[str, Any]) -> list[str]:
    """Return the commands of an item's row, the recommended one first. A shell comment gives a command's condition."""
    choices = [(action["command"], action["when"]) for action in row["actions"]]  # a command can have two conditions
    recommended = next((choice for choice in choices if choice[0] == row["command"]), (row["command"], None))
    distinct = dict.fromkeys([recommended, *choices])
    notes = {
        action["command"]: "; this stops the refund through the shop"
        for action in row["actions"]
        if (action["name"], action["when"]) == (ActionName.SETTLE, Condition.REFUND_WAS_PAID)
    }
    return [f"{line}  # if {Condition(when).clause}{notes.get(line, '')}" if when else line for line, when in distinct]
