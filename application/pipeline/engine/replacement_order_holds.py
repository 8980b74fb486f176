"""Put replacement orders on hold after a dispute, a refund at the provider, or the delivery of the lost parcel.

A replacement order sends the customer new goods, for example after a parcel was lost. This module loads the replacement
orders and builds the event store writes that put them on hold. The worker stores the holds in the same transaction as
their cause. In the same way, it tells the original order when a replacement collects its cash on delivery.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from orderwright.application.pipeline.engine.append_requests import build_append_request, with_claims
from orderwright.application.pipeline.engine.batch_part import BatchFeature, LinkedOrders, Part
from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.engine.order_runner import AdvanceResult, Inputs
from orderwright.application.pipeline.order_views import read_originals, read_views
from orderwright.application.pipeline.ports.store import AppendRequest, EventReader
from orderwright.domain.fulfillment import DeliveryWithdrawn
from orderwright.domain.outside import ParcelStatus
from orderwright.domain.process import OrderView, extend, order_stream, payment_stream
from orderwright.domain.process.core.context import at_all_warehouses
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.payments.sync import reverses_payment
from orderwright.domain.process.returns.found_parcels import hold_unneeded_replacements
from orderwright.domain.process.returns.replacement import hold_replacements
from orderwright.domain.process.returns.replacement_cash import report_replacement_cash
from orderwright.domain.process.steps import Context
from orderwright.domain.process.stock.backorders import claimed_stock
from orderwright.domain.streams import process_stream


@dataclass(frozen=True, slots=True)
class ReplacementHolds(BatchFeature):
    """Links an order to its replacements when a response may be a reason to hold them, or to its original."""

    store: EventReader
    warehouses: Sequence[str]

    def needs_own_part(self, view: OrderView, inputs: Inputs) -> bool:
        """The batch may contain one of the replacements, which must not advance before its hold is stored.

        Any response or message can change the cash that a replacement reports.
        """
        if view.returns.link and view.reports_cash():  # the first test saves a call for every ordinary order
            return True
        if not view.returns.by_number or not view.returns.replacement_ids():
            return False
        return any(
            job.key.step is Step.SYNC or (isinstance(response, ParcelStatus) and response.status == "delivered")
            for job, response in inputs.responses
        )

    def prepare(self, part: Part) -> None:
        order_id, inputs = next(iter(part.inputs.items()))
        view = part.orders[order_id].view
        if not self.needs_own_part(view, inputs):
            return
        # The paid order comes first, so that the check of its version covers a replacement's later change.
        originals = read_originals(self.store, view).originals if view.reports_cash() else ()
        replacements = read_replacements(self.store, view)
        for replacement in replacements.values():
            part.stock_streams |= at_all_warehouses(claimed_stock(replacement), self.warehouses)

        def requests(result: AdvanceResult, context: Context) -> list[AppendRequest]:
            cash = _cash_requests(originals, replacements, result, context) if originals else []
            return _hold_requests(view, replacements, result, context) + cash

        part.linked = LinkedOrders(
            order_ids=[*replacements, *(order.order_id for order in originals[-1:])], requests=requests
        )


def read_replacements(store: EventReader, view: OrderView) -> dict[str, OrderView]:
    """Return the order's replacements by ID, including replacements of replacements."""
    found: dict[str, OrderView] = {}
    views = [view]
    while order_ids := [order_id for parent in views for order_id in parent.returns.replacement_ids()]:
        views = read_views(store, order_ids)
        found |= {replacement.order_id: replacement for replacement in views}
    return found


def _cash_requests(
    originals: Sequence[OrderView], replacements: Mapping[str, OrderView], result: AdvanceResult, context: Context
) -> list[AppendRequest]:
    """Return the request that records on the order that was paid for what the result has changed about its cash."""
    view, original, paid = result.order.view, result.append_request, originals[-1]
    changes = report_replacement_cash([view, *replacements.values()], originals, paid, context.now)
    if not (changes and original.events):
        return []
    events: list[tuple[str, Any]] = [(stream, event) for stream, new in changes for event in new]
    updated = extend(paid, process_stream(paid.order_id), [event for _, event in events])
    before, after = LoadedOrder.of(paid, context.policy), LoadedOrder.of(updated, context.policy)
    command_id = f"linked:{paid.order_id}:{view.order_id}:{sum(view.versions.values())}"
    meta = replace(original.meta, command_id=command_id, correlation_id=paid.order_id)
    return [build_append_request(before, after, events, meta, view.versions)]


def _hold_requests(
    previous: OrderView, replacements: Mapping[str, OrderView], result: AdvanceResult, context: Context
) -> list[AppendRequest]:
    """Return the requests to append after the result's own, if it records such a cause since `previous`.

    Each request expects the new version of the stream with the cause, so the store applies all requests or none.
    A replacement that needs no hold still gets a version check, because staff may be releasing or replacing it.
    """
    view, original = result.order.view, result.append_request
    causes = [event.summary() for _, event in original.events if reverses_payment(view.payment, event)]
    found_parcels = [name for name, event in original.events if isinstance(event, DeliveryWithdrawn)]
    if not (causes or found_parcels):
        return []
    changes = hold_unneeded_replacements(previous, view, replacements, "carrier", context.now)
    if causes:
        changes += hold_replacements(replacements.values(), causes[-1], "payment", context.now)
    stream = payment_stream(view.order_id) if causes else found_parcels[0]
    version = view.versions[stream]
    requests = []
    for order_id, replacement in replacements.items():
        events: list[tuple[str, Any]] = [
            (name, event) for name, new in changes if name == order_stream(order_id) for event in new
        ]
        held = extend(replacement, order_stream(order_id), [event for _, event in events])
        before, after = LoadedOrder.of(replacement, context.policy), LoadedOrder.of(held, context.policy)
        meta = replace(original.meta, command_id=f"linked:{order_id}:{stream}:{version}", correlation_id=order_id)
        request = build_append_request(before, after, events, meta, {stream: version})
        requests.append(with_claims(request, replacement, context))
    return requests
