"""`orderwright orders`: look at orders. What is decided about them is in `orders_decide`."""

from dataclasses import asdict
from datetime import UTC
from typing import TYPE_CHECKING, Annotated, Any

import typer
from msgspec import structs

from orderwright.application.queries.labels import format_money
from orderwright.domain.keys import decode_id, in_a_shell
from orderwright.domain.order.events import HoldReason
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import AtLeast, Cli, command
from orderwright.entrypoints.cli.ids import beginning, parse_id
from orderwright.entrypoints.cli.order_details import facts
from orderwright.entrypoints.cli.work import run_row

if TYPE_CHECKING:
    from orderwright.application.queries.order_detail import OrderEvent
    from orderwright.entrypoints.bootstrap import Runtime

app = group("orders", "Look at orders, and decide about them.")

LISTED = ["order_id", "stage", "payment", "fulfillment", "stuck", "total", "parcels", "placed_at"]
OrderId = Annotated[str, typer.Argument(metavar="ORDER")]


@command(app, "list", data=True)
def list_orders(  # noqa: PLR0913 - one option each
    cli: Cli,
    stage: Annotated[str | None, typer.Option(help="only orders in this stage")] = None,
    payment: Annotated[str | None, typer.Option(help="only with this payment status")] = None,
    fulfillment: Annotated[str | None, typer.Option(help="only with this fulfillment status")] = None,
    hold: Annotated[HoldReason | None, typer.Option(help="only held for this reason")] = None,
    prefix: Annotated[str | None, typer.Option(help="only ids that begin like this")] = None,
    *,
    sku: Annotated[str | None, typer.Option(help="only orders with this SKU")] = None,
    email: Annotated[str | None, typer.Option(help="only orders of whoever ordered with this address")] = None,
    stuck: Annotated[
        bool,
        typer.Option("--stuck", help="only what waits for a person: holds, dead letters, orders that nobody plans"),
    ] = False,
    limit: Annotated[int, typer.Option(help="at most so many", min=1, max=100_000)] = 50,
    at_least: AtLeast = 0,
) -> None:
    """List orders, the newest first, and what keeps them from moving."""
    from orderwright.application.projections.read_models import OrderFilter

    begins = beginning(prefix) if prefix else None
    encoded_sku = parse_id(sku, "--sku") if sku else None
    with cli.runtime() as runtime:
        orders = runtime.queries.orders
        customers = orders.customers_by_email(email) if email is not None else None
        wanted = OrderFilter(
            stage=stage,
            payment=payment,
            fulfillment=fulfillment,
            hold=hold,
            article=encoded_sku,
            prefix=begins,
            stuck=stuck,
            customers=customers,
        )
        found = orders.find(wanted, limit=limit, at_least=at_least, personal_data=True)
        rows = ({**asdict(order.summary), "stuck": order.stuck} for order in found)
        if cli.form == "table":
            rows = (_in_words(row) for row in rows)
        shown = cli.rows(rows, LISTED, empty="no such orders (or the projector has not seen them yet)")
    if shown == limit:
        cli.say(f"the newest {limit}; --limit shows more")


@command(app, "show", data=True)
def show(cli: Cli, order_id: OrderId) -> None:
    """Show all about one order: its status, every event in order, and what will move it next."""
    with cli.runtime() as runtime:
        order = _order(runtime, parse_id(order_id, "ORDER"))
        shown = _in_words(order)
    if cli.form != "table":
        cli.object(order)
        return
    placed = {**order["events"][0]["data"], "person": order["person"]}
    said = facts(placed, lambda amount: format_money(amount, order["currency"]))
    cli.object({key: shown[key] for key in ("order_id", "customer_id", *_AXES, *_MONEY, "placed_at")} | said)
    for title, key, columns in _PARTS:
        if shown[key]:
            print(f"\n{title}")
            cli.rows(shown[key], columns)
    cli.say(order["why"])
    if order["unpaid"]:
        cli.say(f"sent, not paid: orderwright orders collect {in_a_shell(order['order_id'])}")
    if order["stalled"]:
        cli.say(f"stalled: {order['stalled']}")


_AXES = ("outcome", "payment", "fulfillment", "holds")
_MONEY = ("total", "authorized", "captured", "voided", "refunded")
_PARTS = (
    ("LINES", "lines", ["number", "sku", "quantity", "amount", "name"]),
    ("PARCELS", "parcels", ["number", "warehouse", "units", "state", "carrier", "tracking"]),
    ("NOTES", "notes", ["at", "type", "by", "note"]),
    ("EVENTS", "events", ["position", "at", "stream", "type", "summary"]),
    ("WHAT WILL MOVE IT", "runs", ["step", "part", "ordinal", "state", "attempts", "due_at", "last_error"]),
)


def _order(runtime: "Runtime", order_id: str) -> dict[str, Any]:
    """Return the order in the shape of the JSON output."""
    order = runtime.queries.order_detail.get(order_id, personal_data=True)
    when = f" {order.status.at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC" if order.status.at else ""
    return {
        **asdict(order.summary),
        "person": order.person,
        "lines": [{**structs.asdict(line), "sku": decode_id(line.sku)} for line in order.lines],
        "parcels": order.summary.parcel_details,
        "unpaid": order.unpaid,
        "notes": [_note(_event(event)) for event in order.notes],
        "events": [_event(event) for event in order.events],
        "runs": [run_row(run) for run in order.runs],
        "stalled": f"{order.stall.why}; {order.stall.fix}" if order.stall else "",
        "why": f"{order.status.words}{when}",
    }


def _in_words(order: dict[str, Any]) -> dict[str, Any]:
    """The same with money as people write it."""
    currency = order["currency"]
    lines = (
        [{**line, "amount": format_money(line["amount"], currency)} for line in order["lines"]]
        if isinstance(order["lines"], list)
        else order["lines"]
    )
    return {**order, "lines": lines, **{name: format_money(order[name], currency) for name in _MONEY}}


def _event(event: "OrderEvent") -> dict[str, Any]:
    recorded, meta = event.recorded, event.recorded.meta
    return {
        "position": recorded.position,
        "at": f"{recorded.recorded_at.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%f}"[:-3] + "Z",
        "stream": event.stream,
        "version": recorded.version,
        "type": event.type,
        "summary": event.summary,
        "actor": meta.actor,
        "causation_id": meta.causation_id,
        "data": event.data,
    }


def _note(event: dict[str, Any]) -> dict[str, Any]:
    """What somebody said about a decision."""
    return {"at": event["at"], "type": event["type"], "by": event["data"]["by"], "note": event["data"]["note"]}


@command(app, "timeline", data=True)
def timeline(cli: Cli, order_id: OrderId) -> None:
    """List every event of one order in order."""
    with cli.runtime() as runtime:
        events = _order(runtime, parse_id(order_id, "ORDER"))["events"]
    cli.rows(events, ["position", "at", "stream", "version", "type", "summary", "actor"])
