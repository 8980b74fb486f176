"""Find an order's problems, such as a payment dispute, from its events. These problems need an operator's attention.

Most orders have only routine events, such as a successful payment. The projection skips those orders. After an order's
first non-routine event, the projection reads the order's full history on every change and recomputes the order's
problems.
"""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from datetime import datetime
from math import inf
from typing import Any, NamedTuple

from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections.dismissals import ended_dismissals
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.domain import fulfillment as parcels
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain.custom_steps import events as custom_steps
from orderwright.domain.process import CommentAdded, DelayEmailPrepared, OrderView, StepSucceeded
from orderwright.domain.process.attention.dismissals import without_dismissals
from orderwright.domain.process.attention.order_problems import Rule, items_of, items_with_rules
from orderwright.domain.process.core.attention_item import Item
from orderwright.domain.process.core.order_view import with_originals
from orderwright.domain.process.core.shop_connection import ParcelReported, ShopOrderRead
from orderwright.domain.returns import ReplacementLinked, ReturnSettled

ROUTINE_EVENTS = frozenset(
    {
        *(orders.OrderPlaced, orders.RiskAssessed, orders.FulfillmentPlanned, orders.OrderClosed, DelayEmailPrepared),
        *(payments.AuthorizationStarted, payments.Authorized, payments.CaptureStarted, payments.Captured),
        *(payments.VoidStarted, payments.Voided, payments.OutcomeUnknown),
        *(payments.PaymentSyncRequested, payments.PaymentSynced, payments.AuthorizationExpiryEstimated),
        *(parcels.FulfillmentCreated, parcels.LabelStarted, parcels.TrackingNamed),
        *(parcels.ParcelPacked, parcels.ParcelUnpacked, parcels.ReadyForPickup),
        *(parcels.ParcelPrinted, parcels.PrintoutsDiscarded),
        *(orders.StockReserved, orders.ReservationLinked, orders.ContactChanged, ParcelReported, CommentAdded),
        *(custom_steps.CustomStepsPlanned, custom_steps.CustomStepStarted),
        *(parcels.PickStarted, parcels.PickAccepted, parcels.HandOverStarted, parcels.HandedOver, parcels.Delivered),
    }
)
"""An order that has only these events never needs attention."""
ROUTINE_BY_CONTENT = frozenset[type[Any]](
    {
        StepSucceeded,
        parcels.LabelPurchased,
        ShopOrderRead,
        custom_steps.CustomStepReturned,
        custom_steps.CustomStepSignaled,
    }
)
"""The events whose fields `is_routine` reads."""


def is_routine(envelope: EventEnvelope) -> bool:
    """Return whether the event is part of normal processing, so that its order need not be checked for problems."""
    if envelope.kind not in ROUTINE_BY_CONTENT:
        return envelope.kind in ROUTINE_EVENTS
    if envelope.kind is StepSucceeded:
        return not envelope.event.email_rejection()
    if envelope.kind is parcels.LabelPurchased:
        return not envelope.event.lacks_file
    if envelope.kind is ShopOrderRead:
        return not (envelope.event.uncaptured or envelope.event.status == "cancelled")
    return bool(envelope.event.outcome != "refused")


def linked_orders(history: Sequence[RecordedEvent]) -> set[str]:
    """Return the IDs of the order's original and replacements. A replacement's problems depend on its originals."""
    events = [recorded.event for recorded in history]
    originals = {event.order_id for event in events if isinstance(event, ReplacementLinked)}
    replacements = {event.replacement_id for event in events if isinstance(event, ReturnSettled)}
    return originals | (replacements - {""})


class OrderProblems(NamedTuple):
    """An order's items, each with the time of its cause, and the keys of its dismissals that have not ended."""

    items: list[tuple[Item, datetime]]
    dismissed: frozenset[str] = frozenset()


def find_problems(order_id: str, histories: Mapping[str, Sequence[RecordedEvent]]) -> OrderProblems:
    """Return what the read model stores about an order. `histories` includes the order's originals."""

    def view_at(position: float) -> OrderView:
        def load(other: str) -> OrderView:
            return view_of(other, [recorded for recorded in histories[other] if recorded.position <= position])

        return with_originals(load(order_id), load)

    def since(rule: Rule, key: str) -> datetime:
        def is_listed(recorded: RecordedEvent) -> bool:
            past = without_dismissals(view_at(recorded.position), ended)
            return any(item.key == key for item in items_of(rule, past))

        candidates = [recorded for recorded in history if recorded.position >= ended.get(key, 0)]
        return candidates[bisect_left(candidates, x=True, hi=len(candidates) - 1, key=is_listed)].recorded_at

    view = view_at(inf)
    ended = ended_dismissals(view, histories[order_id])
    view = without_dismissals(view, ended)
    history = [recorded for order in (view, *view.originals) for recorded in histories[order.order_id]]
    history.sort(key=lambda recorded: recorded.position)
    items = [(item, since(rule, item.key)) for item, rule in items_with_rules(view)]
    return OrderProblems(items, view.process.dismissed)
