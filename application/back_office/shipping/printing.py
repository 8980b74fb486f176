"""Record which version of a parcel's document leaves the system. Every download of one must call `record_printed`."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from uuid import uuid4

from orderwright.application.pipeline.commands.handler import MAX_ATTEMPTS
from orderwright.application.pipeline.order_views import read_views
from orderwright.application.pipeline.ports.store import AppendRequest, EventStore, Meta
from orderwright.domain.errors import VersionConflict
from orderwright.domain.fulfillment import Document, FulfillmentEvent, Printout, RecordPrint
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.printouts import current_printout, is_printed
from orderwright.domain.streams import fulfillment_number, fulfillment_stream


def record_printed(
    store: EventStore, document: Document, parcels: Sequence[tuple[OrderView, int]], *, actor: str
) -> set[tuple[str, int]]:
    """Record the documents in one commit. Return the encoded order ID and number of each parcel that got an event.

    Each view must be the one from which the document was built, and the caller must not hand out the document before
    this returns. If an order has changed since it was read, the outdated version is recorded, so the packer is warned.
    """
    views = {view.order_id: view for view, _ in parcels}
    pending: dict[str, dict[int, Printout]] = defaultdict(dict)
    for view, number in parcels:
        if not is_printed(view, number, document):
            pending[view.order_id][number] = current_printout(view, number, document)

    recorded: set[tuple[str, int]] = set()
    attempts = 0
    while pending:
        attempts += 1
        requests = [_request(store, views[order_id], printouts, actor) for order_id, printouts in pending.items()]
        requests = [request for request in requests if request.events]
        conflicts = []
        for request, result in zip(requests, store.append(requests) if requests else (), strict=True):
            if result.outcome == "appended":
                recorded.update((request.lock, fulfillment_number(stream)) for stream, _ in request.events)
            elif attempts < MAX_ATTEMPTS:
                conflicts.append(request.lock)
            else:
                raise VersionConflict(result.stream or request.lock, expected=result.expected, current=result.current)
        pending = {order_id: pending[order_id] for order_id in conflicts}
        views = {view.order_id: view for view in read_views(store, conflicts)} if conflicts else {}
    return recorded


def _request(store: EventStore, view: OrderView, printouts: Mapping[int, Printout], actor: str) -> AppendRequest:
    """Build one order's request. No job depends on a print, so only the versions of the parcels' streams matter."""
    events: list[tuple[str, FulfillmentEvent]] = []
    for number, printout in printouts.items():
        command = RecordPrint(printout=printout, by=actor, at=store.now())
        stream = fulfillment_stream(view.order_id, number)
        events += [(stream, event) for event in command.decide(view.fulfillments[number])]
    identity = f"print:{view.order_id}:{uuid4()}"
    return AppendRequest(
        lock=view.order_id,
        expected={stream: view.versions[stream] for stream, _ in events},
        events=events,
        meta=Meta(command_id=identity, causation_id=identity, correlation_id=view.order_id, actor=actor),
    )
