"""What is decided about an order: the same commands as `orderwright orders` and `payments`, with whoever is signed in as `by`."""

from datetime import timedelta
from enum import StrEnum
from typing import TYPE_CHECKING

import orjson

from orderwright.application.commands import handler, order_changes, refunds
from orderwright.application.submission import parse_amount, parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.entrypoints.web.dashboard.forms import choice, command_id, key, lines, note, number
from orderwright.entrypoints.web.dashboard.request_context import Done, RequestContext

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from datetime import datetime

    from orderwright.domain import fulfillment as fulfillments
    from orderwright.domain.order import OrderCommand
    from orderwright.domain.payment import Settlement
    from orderwright.domain.process.order_view import OrderView

ADDRESS = ("name", "company", "street", "street2", "postal_code", "city", "region", "country")


class Part(StrEnum):
    """What of the money."""

    LINES = "lines"
    AMOUNT = "amount"
    ALL = "all"


class Money(StrEnum):
    """Of parcels that were sent and are not paid."""

    AGAIN = "again"
    ELSEWHERE = "elsewhere"
    WRITTEN_OFF = "written_off"


class DeliveryOutcome(StrEnum):
    """What became of a parcel."""

    DELIVERED = "delivered"
    LOST = "lost"
    RETURNED = "returned"


_FATES: "Mapping[DeliveryOutcome, fulfillments.Fate | None]" = {
    DeliveryOutcome.DELIVERED: None,
    DeliveryOutcome.LOST: "lost",
    DeliveryOutcome.RETURNED: "returned",
}
_MONEY = {
    Money.AGAIN: "The gateway is asked for the money again.",
    Money.ELSEWHERE: "It is paid in another way.",
    Money.WRITTEN_OFF: "It will never be paid.",
}


def hold(visit: RequestContext, order_id: str) -> Done:
    """Stop everything before the hand-over, for some days or until somebody releases it."""
    reason, days = choice(visit.request, "reason", HoldReason), number(visit.request, "days", most=365)
    until = visit.desk.runtime.storage.store().now() + timedelta(days=days) if days else None
    command = handler.hold(reason, note(visit.request), visit.visitor.by, until)
    return _command(visit, order_id, command, "The order is held.")


def release(visit: RequestContext, order_id: str) -> Done:
    """One hold, or all of them."""
    reason = choice(visit.request, "reason", HoldReason) if visit.request.form.get("reason") else None
    command = handler.release(reason, note(visit.request), visit.visitor.by)
    return _command(visit, order_id, command, "The order goes on." if reason is None else "This hold is released.")


def cancel(visit: RequestContext, order_id: str) -> Done:
    """What is not handed over yet, or some units of it."""
    some = lines(visit.request)
    if visit.request.form.get("what") == "lines" and not some:
        raise CommandRefused("name the units to cancel, or cancel the whole order")
    reason = choice(visit.request, "reason", CancelReason)
    some = some if visit.request.form.get("what") == "lines" else []
    command = handler.cancel(reason, note(visit.request), visit.visitor.by, some)
    return _command(visit, order_id, command, "The cancellation is asked for; a worker carries it out.")


def refund(visit: RequestContext, order_id: str) -> Done:
    """Goods, the shipping, an amount or everything."""
    form, desk, inner = visit.request.form, visit.desk, key(order_id)
    part = choice(visit.request, "what", Part)
    some = lines(visit.request) if part is Part.LINES else []
    shipping = part is Part.LINES and "shipping" in form
    if part is Part.LINES and not (some or shipping):
        raise CommandRefused("name the units to refund, the shipping, an amount, or everything")
    placed = desk.handler.known(inner).view.order.placed
    currency = placed.total.currency if placed else ""
    decision = refunds.refund(
        desk.runtime.storage.safe(),
        lines=some,
        amount=parse_amount(form.get("amount", "").strip(), currency, "amount") if part is Part.AMOUNT else None,
        shipping=shipping,
        reason=choice(visit.request, "reason", RefundReason),
        note=note(visit.request),
        by=visit.visitor.by,
    )
    return _decision(visit, order_id, decision, "The money goes back to the customer, who gets a letter.")


def collect(visit: RequestContext, order_id: str) -> Done:
    """What becomes of the money for parcels that were sent and are not paid."""
    how, safe = choice(visit.request, "how", Money), visit.desk.runtime.storage.safe()
    told: Settlement | None = None if how is Money.AGAIN else "elsewhere" if how is Money.ELSEWHERE else "written_off"
    decision = order_changes.collect(told, safe, note(visit.request), visit.visitor.by)
    return _decision(visit, order_id, decision, _MONEY[how])


def address(visit: RequestContext, order_id: str) -> Done:
    """Where to send what the carrier does not have yet."""
    typed = {name: text for name in ADDRESS if (text := visit.request.form.get(name, "").strip())}
    place = parse_ship_to(orjson.dumps(typed))
    decision = order_changes.ship_to(place, visit.desk.runtime.storage.safe(), visit.visitor.by, note(visit.request))
    return _decision(visit, order_id, decision, "What is not sent yet goes to the new address.")


def parcel(visit: RequestContext, number: int, order_id: str) -> Done:
    """Of a parcel that the carrier says nothing more about."""
    fate = choice(visit.request, "fate", DeliveryOutcome)
    decision = order_changes.parcel(number, _FATES[fate])
    return _decision(visit, order_id, decision, f"Parcel {number} was {fate}.")


def _command(
    visit: RequestContext, order_id: str, command: "Callable[[OrderView, datetime], OrderCommand]", words: str
) -> Done:
    identity, by = command_id(visit.request), visit.visitor.by
    done = visit.desk.handler.on_order(key(order_id), command, command_id=identity, actor=by)
    return _told(order_id, done, words)


def _decision(visit: RequestContext, order_id: str, decision: handler.Decision, words: str) -> Done:
    identity, by = command_id(visit.request), visit.visitor.by
    done = visit.desk.handler.decide(key(order_id), decision, command_id=identity, actor=by)
    return _told(order_id, done, words)


def _told(order_id: str, done: handler.CommandResult, words: str) -> Done:
    if "CancellationRefused" in done.events:
        words = "Too late: the carrier has everything. A return is offered."
    elif not done.events:
        words = "There was nothing to do, or it was done before."
    if done.awaited:
        words += f" It waits for the outcome of {', '.join(map(decode_id, done.awaited))}."
    return Done(words, "order", {"order_id": order_id})
