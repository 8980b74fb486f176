"""What a warehouse has to send: each parcel with its goods, where it goes, and by when. Names and addresses are opened for whoever packs it."""

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from orderwright.application.engine.job_queue_repair import read_views
from orderwright.application.ports.encryption import KeyStore
from orderwright.domain.keys import decode_id
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.values import Address
from orderwright.entrypoints.bootstrap import Runtime

if TYPE_CHECKING:
    from orderwright.domain.personal import Person

PAGE = 100


class PickListEntry(NamedTuple):
    """One parcel. `goods`: article, name and quantity of each line. `to` is None for somebody who was forgotten."""

    order_id: str
    parcel: int
    warehouse: str
    goods: list[tuple[int, str, str, int]]
    to: Address | None
    service: str
    note: str
    tracking: str
    due: datetime | None


def pick_list(
    runtime: Runtime, *, warehouse: str | None = None, limit: int = 50, safe: KeyStore | None = None
) -> Iterator[PickListEntry]:
    """The longest waiting first. What was cancelled or held just now is missing, even if the read model does not know it yet.

    `safe` opens names and addresses; without one, as far as this login may.
    """
    queries, safe, after = runtime.views.queries(), safe or runtime.storage.readers_safe(), (0, 0)
    while limit > 0 and (page := queries.picking(warehouse=warehouse, after=after, limit=min(limit, PAGE))):
        views = {view.order_id: view for view in read_views(runtime.storage.store(), list({row[0] for row in page}))}
        for order_id, number, _ in page:
            view = views[order_id]
            if view.fulfillments[number].picking and not view.order.holds and not view.order.cancelling:
                yield to_pick(view, number, safe)
                limit -= 1
        after = (page[-1][2], page[-1][1])


def to_pick(view: OrderView, number: int, safe: KeyStore) -> PickListEntry:
    """One parcel of an order."""
    parcel, placed = view.fulfillments[number], view.order.placed
    assert placed is not None  # noqa: S101 - it has a parcel
    assert parcel.created is not None  # noqa: S101 - as above
    person: Person | None = safe.person(placed.person)
    texts: dict[int, Any] = dict(person.line_texts) if person else {}
    names = {line.number: " ".join(filter(None, (line.name, texts.get(line.number)))) for line in placed.lines}
    return PickListEntry(
        order_id=decode_id(view.order_id),
        parcel=number,
        warehouse=parcel.created.warehouse,
        goods=[(some.line, decode_id(some.sku), names.get(some.line, ""), some.quantity) for some in parcel.units],
        to=person.ship_to if person else None,
        service=str(placed.service),
        note=" ".join(filter(None, (person.note, person.gift_message))) if person else "",
        tracking=parcel.tracking or "",
        due=parcel.due,
    )
