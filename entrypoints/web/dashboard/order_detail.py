"""The order detail view: status, lines, parcels, payments and history, read from the event store."""

from typing import TYPE_CHECKING, Any

from msgspec import structs

from orderwright.application.commands.parcels import DeliveryOutcome
from orderwright.application.ports.dead_letters import DeadLetterState, Filter, FilterTerm
from orderwright.application.queries.labels import format_money
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.web.dashboard.forms import parse_id
from orderwright.entrypoints.web.dashboard.labels import email_description
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext
from orderwright.entrypoints.web.dashboard.roles import Role

if TYPE_CHECKING:
    from orderwright.application.queries.order_detail import OrderEvent
    from orderwright.domain.process.order_view import OrderView
    from orderwright.domain.values import OrderLine

MAX_DEAD_LETTERS = 10
_AMOUNT_FIELDS = ("total", "authorized", "captured", "voided", "refunded")


def show(context: RequestContext, order_id: str) -> Page:
    """Show an order. Personal data is shown only on request and requires the operate role."""
    encoded_id = parse_id(order_id)
    revealed = context.query_param("reveal") is not None
    if revealed and not context.has_role(Role.OPERATE):
        raise CommandRefused("viewing personal data requires the operate role")
    order = context.services.runtime.queries.order_detail.get(encoded_id, personal_data=revealed)
    summary, view = order.summary, order.view
    if revealed:
        context.services.users.log_data_access(context.user.actor, [f"order {summary.order_id}"])
    data = {
        "order": summary,
        "status": order.status,
        "is_unpaid": bool(order.unpaid),
        "runs": order.runs,
        "money": {name: format_money(getattr(summary, name), summary.currency) for name in _AMOUNT_FIELDS},
        "lines": [_line(line, summary.currency) for line in order.lines],
        "cancelled": {units.line: units.quantity for units in view.order.cancelled},
        "refunds": _refunds(view, summary.currency),
        "dead_letters": _open_dead_letters(context, encoded_id),
        "events": [_event(event) for event in order.events],
        "notes": [_event(event) for event in order.notes if revealed],
        "revealed": revealed,
        "customer": order.person if revealed else None,
        "in_transit": [parcel["number"] for parcel in summary.parcel_details if parcel["state"] == "handed_over"],
        "delivery_outcomes": list(DeliveryOutcome),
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
        "description": _describe(event),
        "by": event.recorded.meta.actor,
        "stream": event.stream,
        "position": event.recorded.position,
        "data": event.data,
    }


def _describe(entry: "OrderEvent") -> str:
    event = entry.recorded.event
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        outcome = f"not sent ({code})" if (code := event.unsent_reason()) else "sent"
        return f"email {outcome}: {email_description(event.part, event.ordinal)}"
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


def _open_dead_letters(context: RequestContext, encoded_id: str) -> list[Any]:
    criteria = Filter((FilterTerm("order", (encoded_id,)), FilterTerm("state", (DeadLetterState.OPEN.value,))))
    return list(context.services.dead_letters.page(criteria, limit=MAX_DEAD_LETTERS, newest=True))
