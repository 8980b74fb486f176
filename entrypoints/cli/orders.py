"""`orderwright orders`: look at orders. What is decided about them is in `orders_decide`."""

from collections.abc import Sequence
from dataclasses import asdict
from datetime import UTC
from typing import TYPE_CHECKING, Annotated, Any

import typer
from msgspec import structs

from orderwright.application.queries.order_status import Standing, found_out
from orderwright.domain.keys import decode_id, in_a_shell
from orderwright.domain.order.events import HoldReason
from orderwright.domain.process.runs import RunRow, Step
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import AtLeast, Cli, command
from orderwright.entrypoints.cli.ids import beginning, parse_id
from orderwright.entrypoints.cli.order_details import facts
from orderwright.entrypoints.cli.work import run_row

if TYPE_CHECKING:
    from orderwright.application.ports.store import RecordedEvent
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
    article: Annotated[str | None, typer.Option(help="only orders of this article")] = None,
    email: Annotated[str | None, typer.Option(help="only orders of whoever ordered with this address")] = None,
    stuck: Annotated[
        bool,
        typer.Option("--stuck", help="only what waits for a person: holds, dead letters, orders that nobody plans"),
    ] = False,
    limit: Annotated[int, typer.Option(help="at most so many", min=1, max=100_000)] = 50,
    at_least: AtLeast = 0,
) -> None:
    """List orders, the newest first, and what keeps them from moving."""
    from orderwright.application.doctor.planning import stall

    begins = beginning(prefix) if prefix else None
    sku = parse_id(article, "--article") if article else None
    wanted = {"stage": stage, "payment": payment, "fulfillment": fulfillment, "hold": hold, "article": sku}
    with cli.runtime() as runtime:
        runtime.storage.migrated()
        customers = runtime.storage.safe().owners_by_email(email) if email is not None else None
        found = runtime.views.orders(
            {**wanted, "prefix": begins, "stuck": stuck, "customers": customers},
            limit=limit,
            at_least=at_least,
            stalled=stall(runtime) is not None,
        )
        rows = ({**asdict(order.summary), "stuck": order.stuck} for order in found)
        if cli.form == "table":
            rows = (_in_words(runtime, row) for row in rows)
        shown = cli.rows(rows, LISTED, empty="no such orders (or the projector has not seen them yet)")
    if shown == limit:
        cli.say(f"the newest {limit}; --limit shows more")


@command(app, "show", data=True)
def show(cli: Cli, order_id: OrderId) -> None:
    """Show all about one order: its status, every event in order, and what will move it next."""
    with cli.runtime() as runtime:
        order = _order(runtime, parse_id(order_id, "ORDER"))
        shown = _in_words(runtime, order)
    if cli.form != "table":
        cli.object(order)
        return
    placed = {**order["events"][0]["data"], "person": order["person"]}
    said = facts(placed, lambda amount: runtime.views.money(amount, order["currency"]))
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
    """From the events themselves, so it is never behind."""
    from orderwright.application.engine.order_runner import view_of
    from orderwright.domain.process.steps.unpaid_parcels import unpaid

    summary, events = runtime.views.order(order_id)
    runs = runtime.storage.store().runs(order_id)
    placed = events[0].event
    shown = [_event(runtime, event) for event in events]
    owed = unpaid(view_of(order_id, events)) if summary.outcome is None else []
    stalled = _stalled(runtime, order_id) if any(run.key.step is Step.ALLOCATE for run in runs) else ""
    return {
        **asdict(summary),
        "person": [event["data"]["person"] for event in shown if "person" in event["data"]][-1],
        "lines": [{**structs.asdict(line), "sku": decode_id(line.sku)} for line in placed.lines],
        "parcels": summary.parcel_details,
        "unpaid": owed,
        "notes": [_note(event) for event in shown[1:] if event["data"].get("note")],
        "events": shown,
        "runs": [run_row(run) for run in runs],
        "stalled": stalled,
        "why": _why(runtime, summary, runs, stalled=stalled, unpaid=bool(owed)),
    }


def _why(runtime: "Runtime", summary: Standing, runs: Sequence[RunRow], *, stalled: str, unpaid: bool) -> str:
    """What the order waits for, in words."""
    found = found_out(runtime, summary, runs, stalled=stalled, unpaid=unpaid)
    when = f" {found.at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC" if found.at else ""
    return f"{found.words}{when}"


def _stalled(runtime: "Runtime", order_id: str) -> str:
    """Why the order is not planned although it could be, and what to do; empty if planning gets on."""
    from orderwright.application.doctor.planning import stall

    found = stall(runtime)
    return f"{found.why}; {found.fix}" if found and order_id in found.orders else ""


def _in_words(runtime: "Runtime", order: dict[str, Any]) -> dict[str, Any]:
    """The same with money as people write it."""
    currency = order["currency"]
    lines = (
        [{**line, "amount": runtime.views.money(line["amount"], currency)} for line in order["lines"]]
        if isinstance(order["lines"], list)
        else order["lines"]
    )
    return {**order, "lines": lines, **{name: runtime.views.money(order[name], currency) for name in _MONEY}}


def _event(runtime: "Runtime", recorded: "RecordedEvent") -> dict[str, Any]:
    meta = recorded.meta
    return {
        "position": recorded.position,
        "at": f"{recorded.recorded_at.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%f}"[:-3] + "Z",
        "stream": decode_id(recorded.stream),
        "version": recorded.version,
        "type": type(recorded.event).__name__,
        "summary": runtime.views.words(recorded.event),
        "actor": meta.actor,
        "causation_id": meta.causation_id,
        "data": runtime.views.data(recorded.event),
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
