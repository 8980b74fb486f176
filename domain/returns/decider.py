"""Business rules for the lifecycle of a return: request, approval, receipt of the goods, and refund or exchange.

The rules that also need the order's parcels and payment are in `domain.process.returns`.
"""

from collections.abc import Sequence
from typing import assert_never

from msgspec.structs import asdict

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.returns.commands import Open, Receive, RequestLabel, ReturnCommand, Review, Settle
from orderwright.domain.returns.events import Resolution, ReturnEvent, ReturnReceived, ReturnSettled
from orderwright.domain.returns.label import ReturnLabelRequested
from orderwright.domain.returns.state import Return, Returns, ReturnStatus, evolve, status_after
from orderwright.domain.values import by_line

MAX_RETURNS = 1_000
"""The limit per order. Workers load an order's whole history, so rejected requests must not grow it without bound."""

_NEXT_ACTION = {
    ReturnStatus.REQUESTED: "approve or reject it first",
    ReturnStatus.APPROVED: "receive its goods or cancel it",
    ReturnStatus.RECEIVED: "settle it instead",
}


def decide(command: ReturnCommand, returns: Returns) -> Sequence[ReturnEvent]:
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    match command:
        case Open():
            return _open(command, returns)
        case Review():
            return _review(command, returns.require(command.decision.number))
        case RequestLabel():
            return _request_label(command, returns.require(command.number))
        case Receive():
            return _receive(command, returns.require(command.number))
        case Settle():
            return _settle(command.settled, returns.require(command.settled.number))
        case _:
            assert_never(command)


def _open(command: Open, returns: Returns) -> Sequence[ReturnEvent]:
    if command.opened.number > MAX_RETURNS:
        raise CommandRefused(
            f"an order can have at most {MAX_RETURNS:,} returns; you can still refund the customer without "
            "creating a return"
        )
    others = "digital, not shipped, in an undelivered parcel or already part of a return"
    if not command.opened.units:
        raise CommandRefused(f"no unit can be returned: every unit in the order is {others}")
    for units in command.opened.units:
        if units.quantity > (available := command.available[units.line]):
            taken = sum(item.reserved()[units.line] for item in returns.billed().values())
            cause = f"A unit cannot be returned if it is {others}"
            if units.quantity <= available + taken:
                cause = f"{taken} unit(s) are already returned, refunded or replaced, or are in an open return"
            raise CommandRefused(
                f"order line {units.line} has {available} eligible unit(s), not {units.quantity}. {cause}",
                field="lines",
            )
    return [command.opened]


def _review(command: Review, item: Return) -> Sequence[ReturnEvent]:
    target = status_after(command.decision)
    if item.status is target:
        return []
    if item.status is ReturnStatus.REQUESTED or (item.status, target) == (
        ReturnStatus.APPROVED,
        ReturnStatus.CANCELLED,
    ):
        return [command.decision]
    raise _wrong_status(item, f"be {target}")


def _request_label(command: RequestLabel, item: Return) -> Sequence[ReturnEvent]:
    if not item.outstanding():
        raise _wrong_status(item, "get a label")
    return [] if item.label.requested and not item.label.error else [ReturnLabelRequested(**asdict(command))]


def _receive(command: Receive, item: Return) -> Sequence[ReturnEvent]:
    arrived, outstanding = by_line(command.restocked + command.written_off), item.outstanding()
    if not arrived and item.received() == by_line(item.opened.units):
        return []
    if not (item.status in {ReturnStatus.APPROVED, ReturnStatus.RECEIVED} or (item.claim and outstanding)):
        raise _wrong_status(item, "receive goods")
    for line, quantity in sorted(arrived.items()):
        if quantity > outstanding[line]:
            raise CommandRefused(
                f"cannot receive {quantity} unit(s): return {command.number} expects only {outstanding[line]} more "
                f"unit(s) of line {line}; create another return for the extra units",
                field="lines",
            )
    return [ReturnReceived(**asdict(command), after_settlement=item.settlement is not None)]


def _settle(settled: ReturnSettled, item: Return) -> Sequence[ReturnEvent]:
    if earlier := item.settlement:
        if (earlier.resolution, earlier.fee) == (settled.resolution, settled.fee):
            return []
        raise CommandRefused(f"a return can be settled only once ({earlier.summary()})")
    if item.is_unbilled() and settled.resolution is not Resolution.NONE:
        raise CommandRefused("the customer has not paid for these goods, so settle the return without a refund")
    if not item.to_settle():
        raise _wrong_status(item, "be settled")
    return [settled]


def _wrong_status(item: Return, action: str) -> CommandRefused:
    advice = _NEXT_ACTION.get(item.status, "create another return if needed")
    return CommandRefused(f"return {item.opened.number} is {item.status}, so it cannot {action}; {advice}")


DECIDER: Decider[ReturnCommand, Returns, ReturnEvent] = Decider(initial=Returns(), decide=decide, evolve=evolve)
