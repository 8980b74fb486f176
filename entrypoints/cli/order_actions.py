"""`orderwright orders cancel|hold|release|change|collect|parcel`: decide about orders. Who did it, and why, is kept as an event."""

import shlex
import sys
import time
import uuid
from collections.abc import Callable
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.process.runs import RunKey
from orderwright.entrypoints.cli.actor import note as noted
from orderwright.entrypoints.cli.actor import person
from orderwright.entrypoints.cli.bulk import each
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import REFUSED, Usage
from orderwright.entrypoints.cli.ids import parse_id
from orderwright.entrypoints.cli.orders import OrderId, app

if TYPE_CHECKING:
    from orderwright.application.commands.handler import CommandHandler, CommandResult, Decision
    from orderwright.domain.payment import Settlement
    from orderwright.domain.process.order_view import OrderView
    from orderwright.entrypoints.bootstrap import Runtime

Note = Annotated[str, typer.Option(help="why, for those who come after you")]
CommandId = Annotated[str, typer.Option(help="makes a repeat harmless (default: a fresh one)", show_default=False)]
LOOK_S = 0.2
SAY_S = 10.0


class Money(StrEnum):
    """What becomes of the money for parcels that were sent and are not paid."""

    AGAIN = "again"
    ELSEWHERE = "elsewhere"
    WRITTEN_OFF = "written-off"


class Arrival(StrEnum):
    """What became of a parcel."""

    DELIVERED = "delivered"
    LOST = "lost"
    RETURNED = "returned"


@command(app, "cancel")
def cancel(  # noqa: PLR0913 - one option each
    cli: Cli,
    *,
    order_id: Annotated[str | None, typer.Argument(metavar="ORDER")] = None,
    line: Annotated[
        list[str] | None,
        typer.Option(help="only this: 2:1 is one unit of line 2 (lines count from 1); may be repeated"),
    ] = None,
    file: Annotated[
        Path | None,
        typer.Option(help="many orders: CSV with order_id, and line, quantity, reason, note if you like", exists=True),
    ] = None,
    reason: Annotated[CancelReason, typer.Option(help="who wants it, or why")] = CancelReason.STAFF,
    note: Note = "",
    wait: Annotated[bool, typer.Option("--wait", help="until it is known how it ended")] = False,
    command_id: CommandId = "",
) -> int:
    """Cancel what is not handed over yet, or some units of it. Too late is an answer (exit code 3), not an error."""
    from orderwright.application.commands import handler as commands

    if (order_id is None) == (file is None):
        raise Usage("name one ORDER, or --file with many")
    if file is not None:
        if line or wait:
            raise Usage("--file names the lines itself, and does not wait")
        return _cancel_many(cli, file, reason, noted(note), command_id)
    lines = [line_of(one) for one in line or ()]
    key = parse_id(order_id or "", "ORDER")
    order_command = commands.cancel(reason, noted(note), person(), lines)
    with cli.runtime() as runtime:
        handler = runtime.handler()
        before = handler.known(key).view.order.cancellations if wait else 0
        done = handler.on_order(key, order_command, command_id=fresh(command_id), actor=person())
        if "CancellationRequested" in done.events and wait:
            return _await_end(cli, handler, key, before)
    return _tell(cli, key, done)


def line_of(text: str) -> tuple[int, int]:
    number, _, quantity = text.partition(":")
    if not (number.isdecimal() and quantity.isdecimal() and int(number) and int(quantity)):
        raise Usage(f"--line {text}: write 2:1 for one unit of line 2; lines count from 1")
    return int(number), int(quantity)


def _cancel_many(cli: Cli, file: Path, reason: CancelReason, note: str, command_id: str) -> int:
    """A whole order is cancelled once, and units are with every command, unless it has the same id."""
    from orderwright.application.commands import handler as commands
    from orderwright.application.csv_import import read_cancellations

    rows = list(read_cancellations(file))
    if any(row.lines for row in rows) and not command_id:
        raise Usage(
            "--file with lines needs --command-id, such as credit-17: a repeat then cancels only what is missing"
        )
    with cli.runtime() as runtime:
        handler = runtime.handler()

        def one(row: Any) -> str:  # noqa: ANN401 - a `Cancellation`
            why, said = row.reason or reason, noted(row.note, f"{row.place}: note") or note
            order_command = commands.cancel(why, said, person(), row.lines)
            identity = f"{command_id}:{row.order_id}" if command_id else fresh("")
            done = handler.on_order(row.order_id, order_command, command_id=identity, actor=person())
            return "" if done.events else "there was nothing to cancel, or it was asked for before"

        return each(cli, rows, one, done="cancellations asked for")


def _await_end(cli: Cli, handler: "CommandHandler", key: str, before: int) -> int:
    """It may have to wait for the answer of a gateway or a carrier, and that for a person. `before`: how many there were."""
    next_at = time.monotonic() + SAY_S
    while (order := (known := handler.known(key)).view.order).cancelling:
        if time.monotonic() > next_at:
            cli.say(f"{decode_id(key)}: waits for {_awaited(key, known.view)}")
            next_at = time.monotonic() + SAY_S
        time.sleep(LOOK_S)
    if order.cancellations == before:
        cli.say(f"{decode_id(key)}: too late, the carrier has it; a return is offered")
        return REFUSED
    gone = ", ".join(f"{units.quantity} of {decode_id(units.sku)}" for units in order.cancelled)
    cli.say(f"{decode_id(key)}: cancelled, in all {gone}")
    return 0


def _awaited(key: str, view: "OrderView") -> str:
    """What ends the cancellation."""
    from orderwright.domain.process import awaited, is_open

    for step, part, ordinal in view.process.failed:
        if is_open(view, RunKey(view.order_id, step, part, ordinal)):
            known = f"nobody knows what became of `{step}`"
            return f"you: {known}. See orderwright dlq list {shlex.quote(f'order={decode_id(key)}')}"
    return f"the outcome of {', '.join(awaited(view)) or 'a worker'}"


@command(app, "hold")
def hold(
    cli: Cli,
    order_id: OrderId,
    reason: Annotated[HoldReason, typer.Option(help="what it waits for")] = HoldReason.OTHER,
    note: Note = "",
    until: Annotated[
        datetime | None,
        typer.Option(help="cancel it then if nobody has released it (UTC)", formats=["%Y-%m-%dT%H:%M:%S", "%Y-%m-%d"]),
    ] = None,
    command_id: CommandId = "",
) -> int:
    """Stop everything before the hand-over until the hold is released."""
    from orderwright.application.commands import handler as commands

    moment = until.replace(tzinfo=UTC) if until else None
    return _command(cli, order_id, commands.hold(reason, noted(note), person(), moment), command_id)


@command(app, "release")
def release(
    cli: Cli,
    order_id: OrderId,
    reason: Annotated[HoldReason | None, typer.Option(help="only this hold; without it all of them")] = None,
    note: Note = "",
    command_id: CommandId = "",
) -> int:
    """Release a hold; the order goes on."""
    from orderwright.application.commands import handler as commands

    return _command(cli, order_id, commands.release(reason, noted(note), person()), command_id)


@command(app, "change")
def change(
    cli: Cli,
    *,
    order_id: OrderId,
    ship_to: Annotated[
        Path | None, typer.Option(help="JSON with the new address, as in an order; - is standard input")
    ] = None,
    payment_token_file: Annotated[
        Path | None, typer.Option(help="the gateway's token of another means of payment; - is standard input")
    ] = None,
    note: Annotated[str, typer.Option(help="why it goes to another address, for those who come after you")] = "",
    command_id: CommandId = "",
) -> int:
    """Correct the address of what the carrier does not have yet, or name another means of payment.

    Risk is judged anew, and labels are refunded and bought anew.
    """
    from orderwright.application.commands import order_changes
    from orderwright.application.submission import parse_ship_to, parse_token
    from orderwright.application.support.text_files import decoded

    if (ship_to is None) == (payment_token_file is None):
        raise Usage("name one of --ship-to and --payment-token-file")
    if ship_to is not None:
        address, said = parse_ship_to(_read(ship_to)), noted(note)
        return decided(
            cli,
            order_id,
            lambda runtime: order_changes.ship_to(address, runtime.storage.safe(), person(), said),
            command_id,
        )
    if note:
        raise Usage("--note goes with --ship-to")
    token = parse_token(decoded(_read(payment_token_file)))
    return decided(cli, order_id, lambda _: order_changes.payment_token(token, person()), command_id)


def _read(path: Path | None) -> bytes:
    return sys.stdin.buffer.read() if str(path) == "-" else Path(str(path)).read_bytes()


@command(app, "collect")
def collect(
    cli: Cli,
    *,
    order_id: OrderId,
    how: Annotated[
        Money,
        typer.Option(help="ask the gateway for another authorization; or it came elsewhere; or it never will"),
    ] = Money.AGAIN,
    note: Note = "",
    command_id: CommandId = "",
) -> int:
    """Decide about money for parcels that were sent and are not paid. Then the order can end."""
    from orderwright.application.commands import order_changes

    told: dict[Money, Settlement | None] = {
        Money.AGAIN: None,
        Money.ELSEWHERE: "elsewhere",
        Money.WRITTEN_OFF: "written_off",
    }
    said = noted(note)
    return decided(
        cli,
        order_id,
        lambda runtime: order_changes.collect(told[how], runtime.storage.safe(), said, person()),
        command_id,
    )


@command(app, "parcel")
def parcel(
    cli: Cli,
    order_id: OrderId,
    number: Annotated[int, typer.Argument(metavar="PARCEL", help="its number in `orders show`", min=1)],
    fate: Annotated[Arrival, typer.Argument(help="what you found out")],
    command_id: CommandId = "",
) -> int:
    """Say what became of a parcel that the carrier says nothing more about. What came back is received as stock by you."""
    from orderwright.application.commands import order_changes

    undelivered: Any = None if fate is Arrival.DELIVERED else fate.value
    return decided(cli, order_id, lambda _: order_changes.parcel(number, undelivered), command_id)


def _command(cli: Cli, order_id: str, order_command: Callable[..., Any], command_id: str) -> int:
    key = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        done = runtime.handler().on_order(key, order_command, command_id=fresh(command_id), actor=person())
    return _tell(cli, key, done)


def decided(cli: Cli, order_id: str, decision: "Callable[[Runtime], Decision]", command_id: str) -> int:
    key = parse_id(order_id, "ORDER")
    with cli.runtime() as runtime:
        done = runtime.handler().decide(key, decision(runtime), command_id=fresh(command_id), actor=person())
    return _tell(cli, key, done)


def fresh(command_id: str) -> str:
    return command_id or f"cli:{uuid.uuid4()}"


def _tell(cli: Cli, key: str, done: "CommandResult") -> int:
    order_id = decode_id(key)
    if "CancellationRefused" in done.events:
        cli.say(f"{order_id}: too late, the carrier has everything; a return is offered (CancellationRefused)")
        return REFUSED
    waits = f"; waits for the outcome of {', '.join(done.awaited)}" if done.awaited else ""
    if "CancellationRequested" in done.events and not waits:
        waits = "; a worker carries it out, --wait tells how it ends"
    cli.say(f"{order_id}: {', '.join(done.events) or 'nothing to do'}{waits}")
    return 0
