"""One order: why it is not moving, and all that is known of it, from the events themselves."""

from typing import TYPE_CHECKING, Any

from msgspec import structs

from orderwright.application.ports.dead_letters import DeadLetterState, Filter, Term
from orderwright.application.queries.order_status import BlockingReason, Standing, found_out
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps.unpaid_parcels import unpaid
from orderwright.entrypoints.web.dashboard import order_actions
from orderwright.entrypoints.web.dashboard.forms import key
from orderwright.entrypoints.web.dashboard.labels import letter
from orderwright.entrypoints.web.dashboard.redaction import closed_data
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext
from orderwright.entrypoints.web.dashboard.roles import Role

if TYPE_CHECKING:
    from collections.abc import Sequence

    from orderwright.application.ports.store import RecordedEvent
    from orderwright.domain.process.order_view import OrderView
    from orderwright.domain.process.runs import RunRow
    from orderwright.domain.values import OrderLine

LETTERS_SHOWN = 10
_MONEY = ("total", "authorized", "captured", "voided", "refunded")


def shown(visit: RequestContext, order_id: str) -> Page:
    """With names and addresses if he may see them and has asked."""
    inner = key(order_id)
    is_open = visit.asked("open") is not None
    if is_open and not visit.may(Role.OPERATE):
        raise CommandRefused("you may not open personal data")
    views = visit.desk.runtime.views
    summary, recorded = views.order(inner)
    if is_open:
        visit.desk.users.note_openings(visit.visitor.by, [f"order {summary.order_id}"])
    events = [_event(visit, event, is_open=is_open) for event in recorded]
    view, runs = visit.desk.handler.known(inner).view, visit.desk.runtime.storage.store().runs(inner)
    is_unpaid = summary.outcome is None and bool(unpaid(view))
    data = {
        "order": summary,
        "why": _why(visit, inner, summary, runs, unpaid=is_unpaid),
        "is_unpaid": is_unpaid,
        "runs": runs,
        "money": {name: views.money(getattr(summary, name), summary.currency) for name in _MONEY},
        "lines": [_line(visit, line, summary.currency) for line in recorded[0].event.lines],
        "cancelled": {units.line: units.quantity for units in view.order.cancelled},
        "refunds": _refunds(visit, view, summary.currency),
        "letters": _letters(visit, inner),
        "events": events,
        "notes": [
            event for event in events if is_open and event["data"].get("note") and event["type"] != "OrderPlaced"
        ],
        "is_open": is_open,
        "person": [event["data"]["person"] for event in events if "person" in event["data"]][-1] if is_open else None,
        "under_way": [parcel["number"] for parcel in summary.parcel_details if parcel["state"] == "handed_over"],
        "fates": list(order_actions.DeliveryOutcome),
        "hold_reasons": list(HoldReason),
        "cancel_reasons": list(CancelReason),
        "refund_reasons": list(RefundReason),
    }
    return Page("order.html", data)


def _line(visit: RequestContext, line: "OrderLine", currency: str) -> dict[str, Any]:
    money = visit.desk.runtime.views.money(line.amount, currency)
    return {**structs.asdict(line), "sku": decode_id(line.sku), "money": money}


def _event(visit: RequestContext, recorded: "RecordedEvent", *, is_open: bool) -> dict[str, Any]:
    views = visit.desk.runtime.views
    return {
        "at": recorded.recorded_at,
        "type": type(recorded.event).__name__,
        "words": _words(visit, recorded.event),
        "by": recorded.meta.actor,
        "stream": decode_id(recorded.stream),
        "position": recorded.position,
        "data": views.data(recorded.event) if is_open else closed_data(recorded.event),
    }


def _words(visit: RequestContext, event: object) -> str:
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        return f"the customer was written to: {letter(event.part, event.ordinal)}"
    return visit.desk.runtime.views.words(event)


def _why(
    visit: RequestContext, inner: str, summary: Standing, runs: "Sequence[RunRow]", *, unpaid: bool
) -> BlockingReason:
    stall = visit.desk.stall() if any(run.key.step == "allocate" for run in runs) else None
    stalled = stall.why if stall and inner in stall.orders else ""
    return found_out(visit.desk.runtime, summary, runs, stalled=stalled, unpaid=unpaid)


def _refunds(visit: RequestContext, view: "OrderView", currency: str) -> list[dict[str, Any]]:
    return [
        {
            "number": number,
            "money": visit.desk.runtime.views.money(refund.amount(), currency),
            "state": ", ".join(sorted({share.state.replace("_", " ") for share in refund.shares.values()})),
        }
        for number, refund in sorted(view.payment.refunds.items())
    ]


def _letters(visit: RequestContext, inner: str) -> list[Any]:
    wanted = Filter((Term("order", (inner,)), Term("state", (DeadLetterState.OPEN.value,))))
    return list(visit.desk.review.page(wanted, limit=LETTERS_SHOWN, newest=True))
