"""`orderwright parcels`: the pick list of the warehouse, and what it reports."""

from datetime import UTC
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.keys import decode_id
from orderwright.entrypoints.cli.actor import person
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.ids import parse_id
from orderwright.entrypoints.cli.order_actions import CommandId, fresh, line_of
from orderwright.entrypoints.cli.orders import OrderId

if TYPE_CHECKING:
    from orderwright.application.commands.handler import CommandResult
    from orderwright.application.queries.pick_list import PickListEntry
    from orderwright.domain.values import Address

app = group("parcels", "What is to pick, and what has left.")

Number = Annotated[int, typer.Option("--parcel", help="its number in the list; needed if the order has several", min=1)]
COLUMNS = ["order_id", "parcel", "warehouse", "goods", "to", "service", "tracking", "due"]


@command(app, "list", data=True)
def list_parcels(
    cli: Cli,
    *,
    to_pick: Annotated[bool, typer.Option("--to-pick", help="what waits to be sent (this is the default)")] = True,
    warehouse: Annotated[str | None, typer.Option(help="only from this warehouse")] = None,
    limit: Annotated[int, typer.Option(help="at most so many", min=1, max=100_000)] = 50,
) -> None:
    """List what is to pick and send, the longest waiting first."""
    del to_pick
    with cli.runtime() as runtime:
        found = runtime.queries.pick_list.waiting(warehouse=warehouse, limit=limit, personal_data=True)
        rows = (_row(one, cli.form == "table") for one in found)
        shown = cli.rows(rows, COLUMNS, empty="nothing to pick")
    if shown == limit:
        cli.say(f"the first {limit}; --limit shows more")


def _row(one: "PickListEntry", in_words: bool) -> dict[str, Any]:
    due = f"{one.due.astimezone(UTC):%Y-%m-%dT%H:%M}Z" if one.due else ""
    row = {**one._asdict(), "due": due}
    if in_words:
        goods = ", ".join(f"{quantity} x {sku}" for _, sku, _, quantity in one.goods)
        return {**row, "goods": goods, "to": _address(one.to)}
    goods_ = [dict(zip(("line", "sku", "name", "quantity"), some, strict=True)) for some in one.goods]
    to = {name: getattr(one.to, name) for name in one.to.__struct_fields__} if one.to else None
    return {**row, "goods": goods_, "to": to}


def _address(to: "Address | None") -> str:
    if to is None:
        return "erased"
    parts = (to.company, to.name, to.street, to.street2, to.postal_code, to.city, to.region, to.country)
    return ", ".join(filter(None, parts))


@command(app, "shipped")
def shipped(  # noqa: PLR0913 - one option each
    cli: Cli,
    *,
    order_id: OrderId,
    parcel: Number | None = None,
    tracking: Annotated[str, typer.Option(help="the number it was sent under, if it is not that of its label")] = "",
    carrier: Annotated[str, typer.Option(help="who takes it there")] = "",
    line: Annotated[
        list[str] | None,
        typer.Option(help="only this was in it: 2:1 is one unit of line 2; the rest follows in another parcel"),
    ] = None,
    command_id: CommandId = "",
) -> int:
    """Say that a parcel has left. The customer is told and pays, and its way is followed."""
    from orderwright.application.commands import parcels

    lines = [line_of(one) for one in line or ()]

    def report(number: int) -> Any:  # noqa: ANN401 - a `Report`
        return parcels.shipped(number, tracking=tracking.strip(), carrier=carrier.strip(), lines=lines, by=person())

    return _reported(cli, order_id, parcel, report, command_id)


@command(app, "short")
def short(
    cli: Cli,
    *,
    order_id: OrderId,
    parcel: Number | None = None,
    line: Annotated[list[str], typer.Option(help="what is not on the shelf: 2:1 is one unit of line 2")],
    command_id: CommandId = "",
) -> int:
    """Say that goods of a parcel are not there. The stock is corrected, and the order gets them from elsewhere, or later."""
    from orderwright.application.commands import parcels

    lines = [line_of(one) for one in line]
    return _reported(cli, order_id, parcel, lambda number: parcels.short(number, lines, by=person()), command_id)


def _reported(cli: Cli, order_id: str, parcel: int | None, report: Any, command_id: str) -> int:  # noqa: ANN401 - number to `Report`
    from orderwright.domain.errors import CommandRefused

    key = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        handler = runtime.handler()
        number = parcel
        if number is None:
            found = handler.known(key).view.fulfillments
            open_ = [one for one, it in found.items() if it.created and it.created.warehouse and not it.stood_down]
            if len(open_) != 1:
                raise CommandRefused(f"it has {len(open_)} parcels: name one with --parcel")
            number = open_[0]
        done = handler.on_parcel(key, number, report(number), command_id=fresh(command_id), actor=person())
    return _tell(cli, key, number, done)


def _tell(cli: Cli, key: str, number: int, done: "CommandResult") -> int:
    name = f"{decode_id(key)} parcel {number}"
    if "SentAnyway" in done.events:
        cli.say(
            f"{name}: it was taken out of work, and nobody pays for it. Correct the stock (orderwright stock adjust), and call it back"
        )
        return 0
    cli.say(f"{name}: {', '.join(done.events) or 'reported before'}")
    return 0
