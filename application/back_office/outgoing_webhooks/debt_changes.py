"""Find the changes of what the shop must repay outside the gateway. No single event records that amount."""

from collections.abc import Container, Iterator, Sequence
from itertools import groupby

from orderwright.application.back_office.outgoing_webhooks.actors import is_requested
from orderwright.application.back_office.outgoing_webhooks.events.payments import money_owed_payload
from orderwright.application.pipeline.order_views import empty_view
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView, extend

log = get_logger()


def debt_changes(
    order_id: str, history: Sequence[RecordedEvent], positions: Container[int]
) -> Iterator[tuple[RecordedEvent, OrderView]]:
    """Yield the commits that change the payload of `payment.owed`, each as one event and the order after the commit.

    The order is incomplete between the events of a commit. A commit counts if its event is at one of the `positions`, so
    it counts once even if it spans two pages. `history` has all events of the order, oldest first.
    """
    view = empty_view(order_id)
    for _, group in groupby(history, key=lambda recorded: recorded.meta.command_id):
        commit = list(group)
        before = view
        for recorded in commit:
            view = extend(view, recorded.stream, [recorded.event])
        cause = next(filter(is_requested, commit), commit[0])
        if cause.position in positions and before.order.placed and _has_changed(before, view):
            yield cause, view


def _has_changed(before: OrderView, after: OrderView) -> bool:
    try:
        return money_owed_payload(before) != money_owed_payload(after)
    except Exception:  # one order's data must not stop the endpoint; the order gets an `internal_error` item
        log.exception("the money owed could not be calculated", order_id=decode_id(after.order_id))
        return False
