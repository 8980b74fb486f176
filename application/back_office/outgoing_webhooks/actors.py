"""Say who caused a webhook's event, without the name of a person."""

from collections.abc import Sequence
from itertools import takewhile

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain import order, payment

_ROLES = {"web": "staff", "cli": "staff", "customer": "customer", "shop": "shop", "import": "shop"}
_REQUESTS: dict[type, type] = {
    order.LinesCancelled: order.CancellationRequested,
    order.OrderEdited: order.EditRequested,
    order.EditRefused: order.EditRequested,
    payment.Refunded: payment.RefundPromised,
    payment.RefundBounced: payment.RefundPromised,
}
"""The events that a worker may store after a request, each with the event that records the request."""


def actor_of(recorded: RecordedEvent, history: Sequence[RecordedEvent]) -> str:
    """Return the value of a payload's `actor`. `history` has the event's stream, oldest first."""
    cause = _request_for(recorded, history) or recorded
    meta = cause.meta
    is_command = meta.command_id == meta.causation_id  # a worker's command ID also has the job's fencing token
    is_by_rule = getattr(cause.event, "by", meta.actor) != meta.actor  # such as a hold that a submission causes
    if is_by_rule or not is_command:
        return "orderwright"
    if meta.actor.startswith("api:"):
        return meta.actor
    return _ROLES.get(meta.actor.partition(":")[0], "program")  # a client's `by` is free text


def is_requested(recorded: RecordedEvent) -> bool:
    """Return whether the event is the result of a request that has an event of its own."""
    return type(recorded.event) in _REQUESTS


def _request_for(result: RecordedEvent, history: Sequence[RecordedEvent]) -> RecordedEvent | None:
    """Return the latest request that is still open. Cancellations have no number, because pending ones are merged."""
    kind = _REQUESTS.get(type(result.event))
    if kind is None:
        return None
    number = getattr(result.event, "number", None)
    request = None
    for past in takewhile(lambda past: past.position != result.position, history):
        if type(past.event) is kind and getattr(past.event, "number", None) == number:
            request = past
        elif number is None and isinstance(past.event, order.LinesCancelled | order.CancellationRefused):
            request = None  # a worker also cancels without a request, as for goods that are out of stock
    return request
