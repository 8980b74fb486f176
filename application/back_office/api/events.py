"""The API operation that reads the event feed."""

from datetime import datetime
from typing import Annotated, Any

from msgspec import Meta, Struct, convert

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.operation import MAX_INTEGER, Id, Operation, stored_id
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.feed.envelope import Envelope, from_recorded
from orderwright.application.pipeline.feed.reader import read_pages, type_names
from orderwright.application.pipeline.feed.tolerant_reader import read_event
from orderwright.application.pipeline.ports.event_feed import EventFilter, FeedPage


class FeedEvent(Struct, frozen=True, kw_only=True):
    """An event as `orderwright events` prints it. The event reference lists the fields of `event` for each `type`."""

    position: int
    type: str
    recorded_at: datetime
    event: dict[str, Any]
    order_id: str | None
    parcel: int | None
    warehouse: str | None
    sku: str | None

    def to_envelope(self) -> Envelope[Any]:
        event = read_event(self.type, self.event)
        return Envelope(self.position, self.recorded_at, event, self.order_id, self.parcel, self.warehouse, self.sku)


class EventPage(Struct, frozen=True, kw_only=True):
    """A page of events. Pass `position` as the next `after`. More events may follow while it is less than `head`."""

    items: tuple[FeedEvent, ...]
    position: int
    head: int


def list_events(
    context: Context,
    *,
    after: Annotated[int, Meta(ge=0, le=MAX_INTEGER)] = 0,
    types: tuple[Annotated[str, Meta(pattern="^[A-Za-z]{1,64}$")], ...] = (),
    order_id: Id | None = None,
) -> EventPage:
    """List up to 500 events that follow the position `after`, oldest first. Pagination never skips an event.

    A page ends before an event that cannot be decoded. The next request fails with the problem `damaged-order`, which
    names the event's order and position. To continue without that event, pass its position as `after`.
    """
    matching = EventFilter(types=type_names(types), order_id=order_id and stored_id(order_id, "order_id"))
    feed = context.backend.open_feed()
    page = next(read_pages(feed, matching, after=after), FeedPage((), after))
    items = convert([from_recorded(recorded).to_dict() for recorded in page.events], tuple[FeedEvent, ...])
    return EventPage(items=items, position=page.position, head=feed.head())


OPERATIONS = (Operation("GET", "/events", Scope.READ, list_events),)
