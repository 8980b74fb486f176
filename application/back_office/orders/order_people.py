"""Read the personal data of many orders at once, for the names in lists and in the search index."""

from collections.abc import Iterator, Sequence

from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.store import NO_STREAM, EventReader
from orderwright.domain.errors import Poison
from orderwright.domain.order import ContactChanged, OrderPlaced, ShippingAddressChanged
from orderwright.domain.personal import Person
from orderwright.domain.streams import order_stream, require_order_id

_PERSON_EVENTS = (OrderPlaced, ShippingAddressChanged, ContactChanged)


def order_people(
    store: EventReader, keys: KeyStore, order_ids: Sequence[str]
) -> Iterator[tuple[str, str, Person | None]]:
    """Yield the order ID, the key owner and each version of the personal data, oldest first. Erased data is None.

    A damaged order is skipped, so that it does not make a whole list unreadable.
    """
    try:
        events = store.read({order_stream(order_id): NO_STREAM for order_id in order_ids})  # from the first event
        versions = [row for row in events if isinstance(row.event, _PERSON_EVENTS)]
        keys.fetch({row.event.person.owner for row in versions})  # one query fills the cache
        people = [keys.decrypt_person(row.event.person) for row in versions]
    except Poison:
        if len(order_ids) > 1:  # read each order alone, so that only the damaged ones are skipped
            for order_id in order_ids:
                yield from order_people(store, keys, [order_id])
        return
    for row, person in zip(versions, people, strict=True):
        yield require_order_id(row.stream), row.event.person.owner, person
