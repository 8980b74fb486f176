"""Query the pick list: the parcels that a warehouse has to ship, with contents, addresses and due times."""

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from orderwright.application.back_office.shipping.barcodes import find_parcel
from orderwright.application.back_office.stock.products import ProductQuery
from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.order_views import readable_views, view_of
from orderwright.application.pipeline.ports.encryption import REDACTED_PLACEHOLDER, Decryptor, KeyStore
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections.attention_rows import PageRequest
from orderwright.application.pipeline.projections.query_interface import ReadModels
from orderwright.application.pipeline.queries.event_view import REDACTED
from orderwright.application.pipeline.queries.point_in_time import order_events
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.fulfillment import Document
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import PaymentOnDelivery, payment_on_delivery
from orderwright.domain.process.shipping import printouts
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.process.shipping.corrections import change_to_check, correction_steps, reprint_steps
from orderwright.domain.process.shipping.parcel_state import parcel_state
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Address, Units, by_line
from orderwright.domain.variations import as_named, named_sku

PAGE = 100
MAX_RECHECKED = 1_000
_DOCUMENTS: tuple[Document, ...] = ("label", "slip", "address")


class PickItem(NamedTuple):
    """The units of one order line in a parcel.

    A shop's packing slip template may unpack this tuple, `PickBundle` and `LineText`, so a new field would break it.
    """

    line: int
    sku: str
    name: str
    quantity: int


class PickBundle(NamedTuple):
    """The complete bundles of one order line in a parcel."""

    line: int
    sku: str
    name: str
    quantity: int
    components: list[int]
    """The line numbers of its components in `PickListEntry.goods`."""


@redact_repr("text")
class LineText(NamedTuple):
    """A line's personalization. A bundle's text is on the bundle's line."""

    line: int
    sku: str
    text: str


@redact_repr("note", "texts", "gift_message")
class PickListEntry(NamedTuple):
    """One parcel. `to` is None if the address is redacted or erased.

    For `change`, see `change_to_check`. `reprint` says which outdated documents to replace. `printed` names the
    documents whose current version was downloaded, and `unprinted` those that the parcel still needs.
    """

    order_id: str
    parcel: int
    warehouse: str
    goods: list[PickItem]
    to: Address | None
    service: str
    note: str
    tracking: str
    due: datetime | None
    pickup: bool
    bundles: Sequence[PickBundle] = ()
    paper_forms: int = 0
    texts: Sequence[LineText] = ()
    gift_message: str = ""
    change: str = ""
    payment: PaymentOnDelivery | None = None
    reprint: str = ""
    printed: Sequence[Document] = ()
    unprinted: Sequence[Document] = ()
    shop_number: str = ""  # the order's number in a connected shop, if that is not its ID
    is_numbered: bool = True  # if False, `tracking` is empty or the placeholder of a label from a carrier's portal


class ParcelToPull(NamedTuple):
    """A printed parcel that must not ship. `contents` are the units that staff may have picked for it.

    `steps` is the checklist for unpacking it.
    """

    order_id: str
    parcel: int
    warehouse: str
    reason: str
    contents: str
    steps: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class PickListQuery:
    store: EventReader
    models: ReadModels
    keys: Callable[[], KeyStore]
    products: ProductQuery

    def waiting(
        self,
        *,
        warehouse: str | None = None,
        limit: int = 50,
        personal_data: bool = False,
        ready: bool = False,
        unprinted: Document | None = None,
    ) -> Iterator[PickListEntry]:
        """Yield parcels, oldest first. Those that must not ship are skipped even if workers or the read model lag.

        With `ready`, yield the parcels that customers can collect instead of those to pick. With `unprinted`, yield
        only those for which that document is still to be printed.
        """
        keys = self.keys() if personal_data else REDACTED
        after = (0, 0)
        while limit > 0 and (
            page := self.models.picking(
                warehouse=warehouse, after=after, limit=PAGE if unprinted else min(limit, PAGE), ready=ready
            )
        ):
            views = readable_views(self.store, {order_id for order_id, _, _ in page})
            for order_id, number, _ in page:
                view = views.get(order_id)
                if view is None:
                    continue
                is_wanted = unprinted is None or printouts.awaits_printing(view, number, unprinted)
                if limit > 0 and is_wanted and is_listed(view, number, ready=ready):
                    with omitting_damaged_key(order_id):
                        yield pick_list_entry(view, number, keys)
                        limit -= 1
            _, last_number, last_position = page[-1]
            after = (last_position, last_number)

    def to_pull(self, *, warehouse: str | None = None, hidden: Sequence[str] | None = None) -> list[ParcelToPull]:
        """Return the printed parcels that must not ship, oldest first.

        Each has a needs-attention item, unless the projector lags. The pick list already hides such a parcel, so this
        also checks the orders in `hidden`, or by default the oldest orders that the read model lists.
        """
        if hidden is None:
            hidden = [order_id for order_id, _, _ in self.models.picking(warehouse=warehouse, limit=MAX_RECHECKED)]
        items = self.models.attention.order_items().page(PageRequest(Kind.PARCEL_CHECK, sys.maxsize, with_damaged=True))
        order_ids = list(dict.fromkeys([*(item.order_id for item in reversed(items)), *hidden]))
        parcels: list[ParcelToPull] = []
        for start in range(0, len(order_ids), PAGE):
            for view in readable_views(self.store, order_ids[start : start + PAGE]).values():
                parcels += parcels_to_pull(view)
        return [parcel for parcel in parcels if warehouse in {None, parcel.warehouse}]

    def scan(self, barcode: str) -> tuple[str, int] | None:
        """Return the shop's order ID and the parcel number for a packing slip's barcode, or None."""
        return find_parcel(self.store, barcode)

    def order(self, order_id: str) -> OrderView:
        """Return the current state of an order and its parcels, with product names for the lines that have none."""
        [view] = self.products.named([view_of(order_id, order_events(self.store, order_id))])
        return view

    def parcel(self, order_id: str, number: int) -> PickListEntry:
        """Return one parcel in any state, without personal data. Raises `CommandRefused` if it does not exist."""
        view = self.order(order_id)
        parcel = view.fulfillments.get(number)
        if parcel is None or parcel.created is None:
            raise CommandRefused(f"order {decode_id(order_id)} has no parcel {number}", code="not_found")
        return pick_list_entry(view, number, REDACTED)


def is_listed(view: OrderView, number: int, *, ready: bool = False) -> bool:
    """Return whether a parcel waits to be shipped or, with `ready`, collected."""
    parcel = view.fulfillments[number]
    return parcel.picking and parcel.ready_for_pickup == ready and not reason_not_to_ship(view, number)


def parcels_to_pull(view: OrderView) -> Iterator[ParcelToPull]:
    """Yield the order's printed parcels that must not ship."""
    for number, parcel in view.fulfillments.items():
        if reason := parcel_state(view, number).reason_to_unpack:
            contents = format_units(parcel.packed or parcel.units or parcel.last_units, view.placed.lines)
            steps = correction_steps(view, number)
            yield ParcelToPull(decode_id(view.order_id), number, parcel.warehouse(), reason, contents, steps)


def pick_list_entry(view: OrderView, number: int, keys: Decryptor, goods: Sequence[Units] = ()) -> PickListEntry:
    """Describe a parcel. `goods` defaults to its contents."""
    parcel = view.fulfillments[number]
    placed = view.placed
    assert parcel.created is not None  # noqa: S101 - callers pass only created parcels
    person = keys.decrypt_person(placed.person)
    texts = placed.line_texts(person)
    names = {n.number: " ".join(filter(None, (n.name, texts.get(n.bundle or n.number)))) for n in placed.lines}
    units = as_named(goods or parcel.units, placed.lines_by_number())
    quantities = by_line(units)
    ordered = {line.bundle or line.number for line in placed.lines if quantities[line.number]}
    return PickListEntry(
        order_id=decode_id(view.order_id),
        parcel=number,
        warehouse=parcel.created.warehouse,
        goods=[PickItem(u.line, decode_id(u.sku), names.get(u.line, ""), u.quantity) for u in units],
        to=person.ship_to if person else None,
        service=str(placed.service),
        note=" ".join(filter(None, (person.note, person.gift_message))) if person else "",
        tracking=parcel.tracking or "",
        is_numbered=parcel.is_numbered,
        due=parcel.due,
        pickup=parcel.is_pickup(),
        bundles=[
            PickBundle(
                bundle.line.number, decode_id(named_sku(bundle.line)), bundle.line.name, count, list(bundle.numbers())
            )
            for bundle in placed.bundles
            if (count := bundle.whole_in(quantities))
        ],
        paper_forms=parcel.paper_forms if parcel.tracking else 0,
        texts=[
            LineText(line.number, decode_id(named_sku(line)), texts[line.number])
            for line in placed.ordered_lines()
            if line.number in ordered and texts.get(line.number)
        ],
        gift_message=person.gift_message if person else "",
        change=change_to_check(view, number),
        payment=payment_on_delivery(view, number),
        shop_number=view.shop_number(),
        reprint=" ".join(reprint_steps(view, number)),
        printed=[document for document in _DOCUMENTS if printouts.is_printed(view, number, document)],
        unprinted=[document for document in _DOCUMENTS if printouts.awaits_printing(view, number, document)],
    )


def packing_entry(view: OrderView, number: int, keys: Decryptor, *, reveal: bool) -> PickListEntry:
    """Describe a parcel with its personalization and gift message, but without other personal data.

    Without `reveal`, a placeholder stands for each text, so the entry shows only that there is one.
    """
    full = pick_list_entry(view, number, keys)
    return pick_list_entry(view, number, REDACTED)._replace(
        texts=[item if reveal else item._replace(text=REDACTED_PLACEHOLDER) for item in full.texts],
        gift_message=full.gift_message and (full.gift_message if reveal else REDACTED_PLACEHOLDER),
    )


def order_texts(view: OrderView, keys: Decryptor) -> tuple[dict[int, str], str]:
    """Return an order's personalization by line number, and its gift message. Both are empty after an erasure."""
    placed = view.placed
    person = keys.decrypt_person(placed.person)
    return placed.line_texts(person), person.gift_message if person else ""
