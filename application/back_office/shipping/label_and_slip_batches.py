"""Build one printable file with the labels, customs forms, packing slips or addresses of the selected parcels.

These documents contain personal data, so this module logs the access. It also records them as printed.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from orderwright.application.back_office.shipping.address_export import address_file, address_row
from orderwright.application.back_office.shipping.barcodes import barcode_number
from orderwright.application.back_office.shipping.batch_types import (
    CSV,
    PrintBatch,
    Selection,
    SkippedParcel,
    check_batch_size,
    parse_parcel,
)
from orderwright.application.back_office.shipping.html_documents import HTML
from orderwright.application.back_office.shipping.label_defaults import LabelDefaults, ShopWeights
from orderwright.application.back_office.shipping.label_documents import LabelDocuments
from orderwright.application.back_office.shipping.label_file import LabelFile
from orderwright.application.back_office.shipping.packing_slips import Slip, render_slips
from orderwright.application.back_office.shipping.pick_list import PickListQuery, order_texts, pick_list_entry
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.application.pipeline.commands.stock_command import check_warehouse
from orderwright.application.pipeline.damaged_orders import DamagedOrder, collect_omitted, naming_order
from orderwright.application.pipeline.order_views import History, read_each, view_of
from orderwright.application.pipeline.ports.store import EventStore, RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import order_events
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.bundles import as_ordered
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import Document
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.amount_due import still_to_pay
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.process.shipping.printouts import is_printed
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.streams import fulfillment_stream
from orderwright.domain.values import Money
from orderwright.domain.variations import named_sku

_ACCESSES: dict[Document, str] = {
    "label": "label of parcel {number} of order {order}",
    "slip": "slip of order {order}",
    "address": "address of parcel {number} of order {order}",
}


class _Parcel(NamedTuple):
    order_id: str
    number: int
    view: OrderView
    events: Sequence[RecordedEvent]


@dataclass(frozen=True, slots=True)
class PrintBatchBuilder:
    """Builds printable files for all entry points. The caller checks that `actor` may read personal data.

    With `all_or_nothing`, a batch with skipped parcels has no content, so that the user can review them first.

    `check_destination` receives a file's content and media type before its parcels count as printed, and raises if the
    caller could not save it. A caller that discards the content, as for a HEAD request, turns `records_printing` off.
    """

    pick_list: PickListQuery
    documents: LabelDocuments
    log_data_access: Callable[[str, Sequence[str]], None]
    settings: Settings
    store: EventStore
    shop_weights: ShopWeights | None = None
    check_destination: Callable[[bytes, str], None] = lambda _content, _media_type: None
    records_printing: bool = True

    def labels(self, selection: Selection, *, actor: str, all_or_nothing: bool = False) -> PrintBatch:
        """Return the current labels of the selected parcels, each followed by its paper customs forms if possible."""
        selected, skipped, has_more = self._select(selection, "label")
        if selection.pick_list:  # the batch is complete without the parcels that need no label
            selected = [parcel for parcel in selected if parcel.view.fulfillments[parcel.number].needs_label()]
        file, included, left_out = self._label_file(selected, skipped)
        content = b""
        if included and not (skipped and all_or_nothing):
            content = file.content()
            self.check_destination(content, file.media_type)
            released = self._release("label", included, selection, actor)
            if len(released) < len(included):
                file, included, left_out = self._label_file(released, skipped)
                content = file.content()
        return PrintBatch(
            content=content,
            media_type=file.media_type,
            parcels=_names(included),
            skipped=tuple(skipped),
            has_more=has_more,
            forms_left_out=_names(left_out),
        )

    def label(self, order_id: str, number: int, *, actor: str) -> LabelDocument:
        """Return one label in the carrier's format, even if its order is on hold. Raises `CommandRefused`."""
        events = order_events(self.store, encode_id(order_id))
        parcel = _Parcel(order_id, number, view_of(encode_id(order_id), events), events)
        label = self.documents.of_parcel(parcel.view, number)
        self._release("label", [parcel], Selection(orders=[order_id]), actor)
        return label

    def forms(self, selection: Selection, *, actor: str, all_or_nothing: bool = False) -> PrintBatch:
        """Return only the paper customs forms of the selected parcels."""
        selected, skipped, has_more = self._select(selection, "label")
        file = LabelFile()
        included = []
        content = b""
        for parcel in selected:
            try:
                if self._add_forms(file, parcel):
                    included.append(parcel)
                elif not selection.pick_list:
                    skipped.append(SkippedParcel(parcel.order_id, parcel.number, "it needs no paper customs form"))
            except CommandRefused as error:
                skipped.append(SkippedParcel(parcel.order_id, parcel.number, str(error)))
        if included and not (skipped and all_or_nothing):
            self.log_data_access(actor, [f"customs forms of parcel {p.number} of order {p.order_id}" for p in included])
            content = file.content()
        return PrintBatch(
            content=content,
            media_type=file.media_type,
            parcels=_names(included),
            skipped=tuple(skipped),
            has_more=has_more,
        )

    def slips(self, selection: Selection, *, actor: str, all_or_nothing: bool = False) -> PrintBatch:
        """Return the packing slips of the selected parcels."""
        selected, skipped, has_more = self._select(selection, "slip")
        content = b""
        if selected and not (skipped and all_or_nothing):
            content = self._slip_file(selected)
            self.check_destination(content, HTML)
            released = self._release("slip", selected, selection, actor)
            if len(released) < len(selected):
                selected = released
                content = self._slip_file(released) if released else b""
        return PrintBatch(
            content=content, media_type=HTML, parcels=_names(selected), skipped=tuple(skipped), has_more=has_more
        )

    def addresses(
        self, selection: Selection, *, actor: str, all_or_nothing: bool = False, media_type: str = CSV
    ) -> PrintBatch:
        """Return the addresses of the selected parcels as a file for a carrier's portal."""
        selected, skipped, has_more = self._select(selection, "address")
        if selection.pick_list:  # the batch is complete without the pickups
            selected = [parcel for parcel in selected if parcel.view.fulfillments[parcel.number].needs_label()]
        defaults = self.label_defaults()
        rows = {}
        included = []
        for parcel in selected:
            try:
                row = address_row(parcel.view, parcel.number, self.documents.key_store, defaults)
                rows[parcel.order_id, parcel.number] = row
                included.append(parcel)
            except CommandRefused as error:
                skipped.append(SkippedParcel(parcel.order_id, parcel.number, str(error)))
        content = b""
        if included and not (skipped and all_or_nothing):
            content = address_file(list(rows.values()), media_type)
            self.check_destination(content, media_type)
            included = self._release("address", included, selection, actor)
            if len(included) < len(rows):
                content = address_file([rows[p.order_id, p.number] for p in included], media_type) if included else b""
        return PrintBatch(
            content=content,
            media_type=media_type,
            parcels=_names(included),
            skipped=tuple(skipped),
            has_more=has_more,
            without_weight=_names([p for p in included if not rows[p.order_id, p.number].weight_g]),
        )

    def label_defaults(self) -> LabelDefaults:
        return LabelDefaults(self.settings, self.shop_weights)

    def return_label(self, order_id: str, number: int, *, actor: str) -> LabelFile:
        """Return the label of a return. Raises `CommandRefused` if it has none."""
        file = LabelFile()
        file.add(self.documents.of_return(validate_id(order_id, "order_id"), number))
        self.log_data_access(actor, [f"label of return {number} of order {order_id}"])
        return file

    def _release(self, document: Document, parcels: list[_Parcel], selection: Selection, actor: str) -> list[_Parcel]:
        """Log the access and record the print. Return the parcels to hand out.

        If two callers ask for the unprinted parcels at once, each parcel goes to only one of them.
        """
        accesses = [_ACCESSES[document].format(number=parcel.number, order=parcel.order_id) for parcel in parcels]
        self.log_data_access(actor, accesses)
        if not self.records_printing:
            return parcels
        usable = [  # the slip of any other parcel says "Do not ship"
            (parcel.view, parcel.number)
            for parcel in parcels
            if document != "slip" or not reason_not_to_ship(parcel.view, parcel.number)
        ]
        recorded = record_printed(self.store, document, usable, actor=actor)
        if selection.unprinted:
            return [parcel for parcel in parcels if (parcel.view.order_id, parcel.number) in recorded]
        return parcels

    def _label_file(
        self, parcels: list[_Parcel], skipped: list[SkippedParcel]
    ) -> tuple[LabelFile, list[_Parcel], list[_Parcel]]:
        """Return the file, its parcels, and those whose forms it lacks. Append the other parcels to `skipped`."""
        file = LabelFile()
        included = []
        left_out = []
        for parcel in parcels:
            try:
                self._add_label(file, parcel)
                included.append(parcel)
            except CommandRefused as error:
                skipped.append(SkippedParcel(parcel.order_id, parcel.number, str(error)))
                continue
            try:
                self._add_forms(file, parcel)
            except CommandRefused:
                left_out.append(parcel)
        return file, included, left_out

    def _add_label(self, file: LabelFile, parcel: _Parcel) -> None:
        label = self.documents.of_parcel(parcel.view, parcel.number)
        if reason := reason_not_to_ship(parcel.view, parcel.number):
            raise CommandRefused(reason)
        file.add(label)

    def _add_forms(self, file: LabelFile, parcel: _Parcel) -> bool:
        """Append the parcel's paper customs forms, and return whether it has any."""
        if not parcel.view.fulfillments[parcel.number].paper_forms:
            return False
        forms = self.documents.forms_of_parcel(parcel.view, parcel.number)
        if reason := reason_not_to_ship(parcel.view, parcel.number):
            raise CommandRefused(reason)
        file.add(*forms)
        return True

    def _slip_file(self, parcels: list[_Parcel]) -> bytes:
        views = self.pick_list.products.named([parcel.view for parcel in parcels])
        slips = [self._slip(parcel._replace(view=view)) for parcel, view in zip(parcels, views, strict=True)]
        return render_slips(slips, self.settings)

    def _slip(self, parcel: _Parcel) -> Slip:
        stream = fulfillment_stream(parcel.view.order_id, parcel.number)
        lines = parcel.view.placed.lines_by_number()
        missing = as_ordered(parcel.view.placed.bundles, [item.units for item in parcel.view.order.backorders])
        entry = pick_list_entry(parcel.view, parcel.number, self.documents.key_store)
        if not parcel.view.fulfillments[parcel.number].is_numbered:  # a manual label has only a placeholder
            entry = entry._replace(tracking="")
        read = parcel.view.process.shop.last_read
        return Slip(
            entry,
            lines,
            barcode_number(next(event for event in parcel.events if event.stream == stream)),
            reason_not_to_ship(parcel.view, parcel.number),
            [
                (decode_id(named_sku(lines[units.line])), lines[units.line].name, units.quantity)
                for units in missing
                if units.quantity
            ],
            parcel.view.placed.language,
            parcel.view.placed.ordered_at or parcel.view.placed.placed_at,
            is_link_emailed=not (read and read.shop_sends_emails),
            open_invoice=self._open_invoice(parcel.view),
        )

    def _open_invoice(self, view: OrderView) -> Money | None:
        """Return what is still to pay. A gift's slip has no amount, and cash on delivery is stated per parcel."""
        awaited = still_to_pay(view)
        if not awaited or view.placed.cash_on_delivery:
            return None
        _, gift_message = order_texts(view, self.pick_list.keys())
        return None if gift_message else view.money(awaited)

    def _select(self, selection: Selection, document: Document) -> tuple[list[_Parcel], list[SkippedParcel], bool]:
        """Return each selected parcel once, those that do not exist, and whether the pick list continues."""
        requested: list[tuple[str, int | None]] = [(validate_id(text, "order_id"), None) for text in selection.orders]
        requested += map(parse_parcel, selection.parcels)
        skipped: list[SkippedParcel] = []
        has_more = False
        if selection.warehouse:
            check_warehouse(selection.warehouse)
        if selection.pick_list:
            unprinted = document if selection.unprinted else None
            with collect_omitted() as omitted:
                limit = selection.limit + 1
                waiting = list(self.pick_list.waiting(warehouse=selection.warehouse, limit=limit, unprinted=unprinted))
            skipped += [SkippedParcel(decode_id(key), None, str(failure)) for key, failure in omitted.items()]
            requested += [(entry.order_id, entry.parcel) for entry in waiting[: selection.limit]]
            has_more = len(waiting) > selection.limit
        histories = read_each(self.store, {encode_id(order_id) for order_id, _ in requested}, History.of)
        views = [history.view for history in histories.values() if isinstance(history, History)]
        self.documents.key_store.fetch(view.placed.person.owner for view in views if view.order.placed)
        found = {}
        for order_id, requested_number in dict.fromkeys(requested):
            history = histories[encode_id(order_id)]
            if isinstance(history, DamagedOrder):
                skipped.append(SkippedParcel(order_id, requested_number, str(history)))
                continue
            view, events = history
            if not events:
                skipped.append(SkippedParcel(order_id, requested_number, f"there is no order {order_id}"))
                continue
            try:
                with naming_order(order_id):  # every document needs the customer's key
                    self.documents.key_store.decrypt(view.placed.person)
                for number in _current_parcels(view) if requested_number is None else [requested_number]:
                    require_parcel(view, number)
                    if not (selection.unprinted and is_printed(view, number, document)):
                        found[order_id, number] = _Parcel(order_id, number, view, events)
            except CommandRefused as error:
                reason = error.reason if error.field == "parcel" else str(error)
                skipped.append(SkippedParcel(order_id, requested_number, reason))
            except DamagedOrder as error:
                skipped.append(SkippedParcel(order_id, requested_number, str(error)))
        check_batch_size(len(found))
        return list(found.values()), skipped, has_more


def _current_parcels(view: OrderView) -> list[int]:
    """Return the unshipped parcels, so that no used label is printed with them. If all have shipped, return all."""
    parcels = {number: parcel for number, parcel in view.fulfillments.items() if parcel.warehouse()}
    if not parcels:
        raise CommandRefused("the order has no parcels, so there is nothing to print")
    return [number for number, parcel in parcels.items() if not (parcel.handed_over or parcel.stood_down)] or [*parcels]


def _names(parcels: Sequence[_Parcel]) -> tuple[str, ...]:
    return tuple(f"{parcel.order_id}/{parcel.number}" for parcel in parcels)
