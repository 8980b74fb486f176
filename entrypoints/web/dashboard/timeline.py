"""The rows of an order's timeline in the dashboard."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from orderwright.application.orders.order_detail import OrderDetail, OrderEvent
from orderwright.application.queries.display_formatting import format_duration
from orderwright.domain import fulfillment as parcels
from orderwright.domain import payment as payments
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.order import HoldPlaced, HoldReleased
from orderwright.domain.payment.surcharge import edit_of
from orderwright.domain.process import CommentAdded, OrderView
from orderwright.domain.process.core.events import StepEvent, StepFailed, StepSucceeded
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.steps.definitions import describe_job
from orderwright.domain.returns import ReturnLabelCallNotDone, ReturnLabelCallStarted
from orderwright.domain.values import format_money
from orderwright.entrypoints.web.dashboard.display_text import email_description, sentence, status

_CALL_EVENTS = (
    *(payments.AuthorizationStarted, payments.CaptureStarted, payments.VoidStarted, payments.RefundStarted),
    *(parcels.LabelStarted, parcels.StandDownStarted, parcels.HandOverStarted, parcels.LabelRefundStarted),
    *(payments.OutcomeUnknown, payments.OperationNotDone, parcels.CallNotDone),
    *(ReturnLabelCallStarted, ReturnLabelCallNotDone),
)
"""The events whose summary quotes an idempotency key."""
_EMAIL_SENT = "Email sent"


class Row(NamedTuple):
    """`duration` is "took ..." if the event ends an external call, and otherwise the time since the previous event."""

    event: OrderEvent
    title: str
    description: str
    duration: str


def timeline(order: OrderDetail) -> Iterator[Row]:
    """Yield one row per event, oldest first. A request and its result share an idempotency key."""
    started: dict[str, datetime] = {}
    emails: set[str] = set()  # the IDs of the commands that sent one
    previous = order.events[0].recorded.recorded_at
    for event in order.events:
        at, key = event.recorded.recorded_at, event.data.get("key", "")
        if key in started:
            duration = f"took {_format(at - started.pop(key))}"
        else:
            duration = f"+{_format(at - previous)}" if at - previous >= timedelta(milliseconds=1) else ""
        if key and event.type.endswith("Started"):
            started[key] = at
        previous = at
        title, description = _describe(order.view, event)
        if title == _EMAIL_SENT:
            if event.recorded.meta.command_id in emails:
                title = "Included in the label's email"
            emails.add(event.recorded.meta.command_id)
        yield Row(event, title, description, duration)


def _format(duration: timedelta) -> str:
    seconds = duration.total_seconds()
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    return f"{seconds:.1f} s" if seconds < 60 else format_duration(seconds)


def _describe(view: OrderView, entry: OrderEvent) -> tuple[str, str]:
    """Return the title and the description, without the keys and internal IDs that the event's data shows."""
    event, title, text = entry.recorded.event, sentence(entry.type), entry.summary
    if isinstance(event, StepEvent):
        return _describe_step(view, event, title)
    if isinstance(event, CommentAdded):
        return title, f"by {event.by}"
    if isinstance(event, HoldPlaced | HoldReleased):
        return title, _describe_hold(event)
    if isinstance(event, _CALL_EVENTS):
        return title, _describe_call(event)
    return title, "" if text == title.lower() else text


def _describe_hold(event: HoldPlaced | HoldReleased) -> str:
    hold = f"{event.name} ({status(event.reason)})" if event.name else status(event.reason)
    if isinstance(event, HoldReleased):
        return f"{hold} released"
    if event.until:
        hold += f" until {format_time(event.until)}"
    return f"{hold}: {event.rule_reason}" if event.rule_reason else hold


def _describe_call(event: object) -> str:
    edit = edit_of(event)
    details = [f"second payment for edit {edit}"] if edit else []
    match event:
        case payments.AuthorizationStarted() | payments.CaptureStarted() | payments.RefundStarted():
            details.append(format_money(event.amount))
        case payments.OutcomeUnknown() | payments.OperationNotDone():
            details.append(event.operation)
        case ReturnLabelCallStarted():
            details.append(f"{event.operation} the label for return {event.number}")
        case _:
            pass
    return ": ".join(details)


def _describe_step(view: OrderView, event: StepEvent, title: str) -> tuple[str, str]:
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        email, code = email_description(event.part, event.ordinal), event.unsent_reason()
        return ("Email not sent", f"{email} ({status(code)})") if code else (_EMAIL_SENT, email)
    if isinstance(event, StepSucceeded) and event.step is Step.DELIVER:
        return "Label not scanned", event.summary()
    job = describe_job(view, JobKey(view.order_id, event.step, event.part, event.ordinal))
    return title, f"could not {job}" if isinstance(event, StepFailed) else job
