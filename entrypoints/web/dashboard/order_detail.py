"""One order: why it is not moving, and all that is known of it, from the events themselves."""

from typing import TYPE_CHECKING, Any

from msgspec import structs

from orderwright.application.commands.parcels import DeliveryOutcome
from orderwright.application.ports.dead_letters import DeadLetterState, Filter, Term
from orderwright.application.queries.labels import format_money
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.web.dashboard.forms import key
from orderwright.entrypoints.web.dashboard.labels import letter
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext
from orderwright.entrypoints.web.dashboard.roles import Role

if TYPE_CHECKING:
    from orderwright.application.queries.order_detail import OrderEvent
    from orderwright.domain.process.order_view import OrderView
    from orderwright.domain.values import OrderLine

LETTERS_SHOWN = 10
_MONEY = ("total", "authorized", "captured", "voided", "refunded")


def shown(visit: RequestContext, order_id: str) -> Page:
    """With names and addresses if he may see them and has asked."""
    inner = key(order_id)
    is_open = visit.asked("open") is not None
    if is_open and not visit.may(Role.OPERATE):
        raise CommandRefused("you may not open personal data")
    order = visit.desk.runtime.queries.order_detail.get(inner, personal_data=is_open)
    summary, view = order.summary, order.view
    if is_open:
        visit.desk.users.note_openings(visit.visitor.by, [f"order {summary.order_id}"])
    data = {
        "order": summary,
        "why": order.status,
        "is_unpaid": bool(order.unpaid),
        "runs": order.runs,
        "money": {name: format_money(getattr(summary, name), summary.currency) for name in _MONEY},
        "lines": [_line(line, summary.currency) for line in order.lines],
        "cancelled": {units.line: units.quantity for units in view.order.cancelled},
        "refunds": _refunds(view, summary.currency),
        "letters": _letters(visit, inner),
        "events": [_event(event) for event in order.events],
        "notes": [_event(event) for event in order.notes if is_open],
        "is_open": is_open,
        "person": order.person if is_open else None,
        "under_way": [parcel["number"] for parcel in summary.parcel_details if parcel["state"] == "handed_over"],
        "fates": list(DeliveryOutcome),
        "hold_reasons": list(HoldReason),
        "cancel_reasons": list(CancelReason),
        "refund_reasons": list(RefundReason),
    }
    return Page("order.html", data)


def _line(line: "OrderLine", currency: str) -> dict[str, Any]:
    money = format_money(line.amount, currency)
    return {**structs.asdict(line), "sku": decode_id(line.sku), "money": money}


def _event(event: "OrderEvent") -> dict[str, Any]:
    return {
        "at": event.recorded.recorded_at,
        "type": event.type,
        "words": _words(event),
        "by": event.recorded.meta.actor,
        "stream": event.stream,
        "position": event.recorded.position,
        "data": event.data,
    }


def _words(entry: "OrderEvent") -> str:
    event = entry.recorded.event
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        return f"the customer was written to: {letter(event.part, event.ordinal)}"
    return entry.summary


def _refunds(view: "OrderView", currency: str) -> list[dict[str, Any]]:
    return [
        {
            "number": number,
            "money": format_money(refund.amount(), currency),
            "state": ", ".join(sorted({share.state.replace("_", " ") for share in refund.shares.values()})),
        }
        for number, refund in sorted(view.payment.refunds.items())
    ]


def _letters(visit: RequestContext, inner: str) -> list[Any]:
    wanted = Filter((Term("order", (inner,)), Term("state", (DeadLetterState.OPEN.value,))))
    return list(visit.desk.review.page(wanted, limit=LETTERS_SHOWN, newest=True))
