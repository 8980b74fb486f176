"""Read the personal data of many orders at once, for the names in lists and in the search index."""

from collections.abc import Iterator, Sequence

from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.order_views import readable
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.domain.order import ContactChanged, OrderPlaced, ShippingAddressChanged
from orderwright.domain.personal import Person
from orderwright.domain.streams import order_stream

_PERSON_EVENTS = (OrderPlaced, ShippingAddressChanged, ContactChanged)


def order_people(
    store: EventReader, keys: KeyStore, order_ids: Sequence[str]
) -> Iterator[tuple[str, str, Person | None]]:
    """Yield the order ID, the key owner and each version of the personal data, oldest first. Erased data is None.

    A damaged order is omitted.
    """
    histories = readable(store, sorted(order_ids), lambda _, events: events, streams=map(order_stream, order_ids))
    versions = {
        order_id: [row.event.person for row in events if isinstance(row.event, _PERSON_EVENTS)]
        for order_id, events in histories.items()
    }
    keys.fetch({sealed.owner for people in versions.values() for sealed in people})  # one query fills the cache
    for order_id, people in versions.items():
        with omitting_damaged_key(order_id):
            yield from [(order_id, sealed.owner, keys.decrypt_person(sealed)) for sealed in people]
